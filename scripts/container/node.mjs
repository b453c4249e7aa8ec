/** What a container prepares for a node, and for the commands that run beside one. */
import { spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync, readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const DATA = '/data'
/** User `node` of the base image. */
export const IMAGE_USER = { uid: 1000, gid: 1000 }
/** What Compasso keeps in a data folder, which may have other things too. */
const OWN_ENTRY = /^(server-\d+|ref|keys|console|restored|restoring|salvaged|new-log\.json|\.peers|\.cluster)$/

const { env } = process
const isRoots = (path) => statSync(path, { throwIfNoEntry: false })?.uid === 0

/** A folder that cannot be read counts as empty. The program reports it. */
export function entriesOf(folder) {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}

export function isReadOnly(folder) {
  try {
    accessSync(folder, constants.W_OK)
    return false
  } catch (error) {
    return error.code === 'EROFS'
  }
}

/** Whether variables or data are those of the command `cluster`, which runs separate processes as `npm start` does. */
export function isSetUpForCluster() {
  if (env.PEERS) return false
  // A script may run in `/`, where that folder is the node's.
  const hasOwnData = !env.DATA_DIR && existsSync('data') && resolve('data') !== DATA
  if (env.REPLICAS || env.BOTS || env.AMQP_URL || hasOwnData) return true
  return Boolean(env.DATA_DIR) && entriesOf(env.DATA_DIR).filter((name) => /^server-\d+$/.test(name)).length > 1
}

/** Whether a command belongs to a node, and not to separate processes or to a cluster elsewhere. */
export function isBesideNode() {
  if (env.PEERS) return true
  const hasRootsKeys = env.KEYS_DIR && (!existsSync(env.KEYS_DIR) || isRoots(env.KEYS_DIR))
  return !(hasRootsKeys || env.BROKER_URL || env.REF_URL || isSetUpForCluster())
}

/** @param {string[]} words the node's arguments */
export const isLoneNode = (words) => !env.PEERS && !words.some((word) => /^(--peers|--help|-h$)/.test(word))

/** Gives a node without peers the defaults that make published ports work. */
export async function openLoneNode() {
  env.BIND_HOST ||= '0.0.0.0'
  // The log and key files would otherwise name the container's id, which its host cannot resolve.
  if (env.BIND_HOST === '0.0.0.0') env.ADVERTISE_HOST ||= '127.0.0.1'
  if (env.ACCESS) return
  const { loadConfig } = await import('../../dist/src/platform/config/config.js')
  const { startsClosed } = await import('../../dist/src/run/node/closed.js')
  env.ACCESS = loadConfig().access ?? 'passwords'
  if (env.ACCESS !== 'passwords' || startsClosed(loadConfig())) return
  process.stderr.write(
    'compasso: warning: everybody who reaches a port of this container can read and write; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS, or publish ports as in -p 127.0.0.1:5672:5672\n',
  )
}

/**
 * The user of a node: the owner of its data folder, but never root.
 * @returns {{ uid: number, gid: number }}
 */
export const userOfNode = () =>
  existsSync(env.DATA_DIR) && !isRoots(env.DATA_DIR) ? statSync(env.DATA_DIR) : IMAGE_USER

/**
 * Gives the node's user what root owns of its files. Docker makes missing folders as root. Failures are ignored,
 * because some shared folders have no owners, and the node reports a folder that it cannot use.
 */
export function handOverData() {
  const { uid, gid } = userOfNode()
  const data = resolve(env.DATA_DIR)
  const keys = env.KEYS_DIR ? [resolve(env.KEYS_DIR)] : []
  const chown = (...words) => spawnSync('chown', ['--from=0', '--no-dereference', `${uid}:${gid}`, ...words])
  const own = entriesOf(data).flatMap((name) => (OWN_ENTRY.test(name) ? join(data, name) : []))
  spawnSync('mkdir', ['-p', data, ...keys])
  chown('--recursive', ...own, ...keys)
  chown(data)
}
