/**
 * Lets a node take the place of `image: bitnami/rabbitmq`: its folders, and what it does once for a new volume.
 * src/rabbitmq/settings/bitnami.ts has its variables.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { hasData, mounts } from './data-folder.mjs'
import { entriesOf } from './node.mjs'

const MOUNTED_SETTINGS = '/bitnami/rabbitmq/conf'
const SETTINGS = '/opt/bitnami/rabbitmq/etc/rabbitmq'
const INIT_SCRIPTS = '/docker-entrypoint-initdb.d'
/** It is in the data folder until `first-start` has succeeded. Every release restores a backup beside a name with `._`. */
const PENDING = '._first-start'
/** RABBITMQ_USERNAME and RABBITMQ_PASSWORD are no such sign, because applications have them too. */
const OWN_VARIABLE =
  /^(BITNAMI_\w+|RABBITMQ_(SECURE_PASSWORD|ERL_COOKIE(_FILE)?|FORCE_BOOT|VHOSTS|MANAGEMENT_ALLOW_WEB_ACCESS|(NODE|MANAGEMENT|MANAGER)_PORT_NUMBER))$/

const { env } = process

/** Whether the service was evidently written for that image. */
export const isForBitnami = () =>
  mounts().some((path) => /^(\/opt)?\/bitnami(\/|$)/.test(path)) ||
  [MOUNTED_SETTINGS, SETTINGS].some((folder) => entriesOf(folder).length > 0) ||
  (!isForOfficialImage() && Object.keys(env).some((name) => OWN_VARIABLE.test(name) && env[name]))

/** Its variables are often copied to RabbitMQ's own image, which ignores them. */
const isForOfficialImage = () =>
  Boolean(env.COMPASSO_STARTED_BY_SCRIPT && !env.BITNAMI_APP_NAME) || hasOfficialSettings()

/** `rabbitmq-plugins` may have written the list of plug-ins. */
const hasOfficialSettings = () =>
  ['/etc/rabbitmq', '/etc/rabbitmq/conf.d'].flatMap(entriesOf).some((name) => !/^(conf\.d|enabled_plugins)$/.test(name))

/**
 * @param {(line: string) => void} warn
 * @returns {string | undefined} the folder to read in place of /etc/rabbitmq
 */
export function settingsOfBitnami(warn) {
  if (env.RABBITMQ_CONF_FILE) env.RABBITMQ_CONFIG_FILE ||= env.RABBITMQ_CONF_FILE
  const folder = gatherSettings()
  if (folder === undefined || !hasOfficialSettings()) return folder
  warn(`the settings in ${MOUNTED_SETTINGS} and ${SETTINGS} have no effect, because /etc/rabbitmq has some`)
  return undefined
}

/**
 * Bitnami's image copies the mounted files into its own folder, so they may name each other by either path. Links do the
 * same, and copy no secret.
 * @returns {string | undefined} the folder with the settings, if there are any
 * @throws if `custom.conf` would be ignored
 */
export function gatherSettings(mounted = MOUNTED_SETTINGS, folder = SETTINGS) {
  let isLinked = true
  const link = (/** @type {string} */ target, /** @type {string} */ name) => {
    try {
      if (name.includes('/')) mkdirSync(join(folder, 'conf.d'), { recursive: true })
      symlinkSync(target, join(folder, name))
    } catch (error) {
      if (error.code !== 'EEXIST') isLinked = false
    }
  }
  // Kubernetes keeps a volume's versions under names with two dots.
  const names = [...entriesOf(mounted), ...entriesOf(join(mounted, 'conf.d')).map((name) => `conf.d/${name}`)]
  for (const name of names) if (name !== 'conf.d' && !/(^|\/)\.\./.test(name)) link(join(mounted, name), name)
  // Its keys replace those of all other files.
  if (existsSync(join(folder, 'custom.conf'))) link(join(folder, 'custom.conf'), 'conf.d/zz-custom.conf')
  if (!isLinked && names.includes('custom.conf'))
    throw new Error(`${mounted}/custom.conf needs to write to ${folder}; mount a tmpfs there`)
  if (!isLinked && names.length > 0) return mounted
  return entriesOf(folder).length > 0 ? folder : undefined
}

/** @param {string} folder @returns {string[]} in the order of their paths */
const scriptsIn = (folder) =>
  entriesOf(folder)
    .filter((name) => !name.startsWith('..'))
    .map((name) => join(folder, name))
    .sort()
    .flatMap((path) => {
      const found = statSync(path, { throwIfNoEntry: false })
      return found?.isDirectory() ? scriptsIn(path) : found && path.endsWith('.sh') ? path : []
    })

/**
 * Runs `first-start` beside the node, for a new data folder. Call it as the node's user.
 * @param {(line: string) => void} warn
 */
export function runFirstStart(warn) {
  const mark = join(env.DATA_DIR, PENDING)
  const scripts = scriptsIn(INIT_SCRIPTS)
  const hasUsers = env.RABBITMQ_DEFAULT_USER || env.RABBITMQ_DEFAULT_PASS || env.AMQP_DEFINITIONS
  const hasWork = !hasUsers || env.RABBITMQ_VHOSTS || scripts.length > 0
  try {
    if (hasWork && !hasData(env.DATA_DIR)) writeFileSync(mark, '', { flush: true })
    // A later start that has lost its variables must not add the default user.
    if (!hasWork) rmSync(mark, { force: true })
  } catch {
    // The node reports a folder that it cannot use.
  }
  if (!existsSync(mark)) return
  const child = spawn(join(import.meta.dirname, 'first-start'), scripts, { stdio: ['ignore', 'inherit', 'inherit'] })
  child
    .on('error', () => {})
    .on('close', (code) => {
      if (code === 0) return rmSync(mark, { force: true })
      warn(
        `RABBITMQ_VHOSTS, the default user or a script in ${INIT_SCRIPTS} has failed; the next start tries all again`,
      )
    })
}
