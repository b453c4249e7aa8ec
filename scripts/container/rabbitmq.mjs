/** Lets a node take the place of `image: rabbitmq`. docs/reference/rabbitmq-image.md has the rules. */
import { chownSync, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { dirname } from 'node:path'
import { mounts } from './data-folder.mjs'
import { entriesOf } from './node.mjs'

const MANAGEMENT_PORT = 15672
const PROMETHEUS_PORT = 15692
const { env } = process

/** Bitnami's chart mounts the first of these as its volume, and the last as a folder that ends with the pod. */
const BITNAMI_VOLUMES = [
  '/opt/bitnami/rabbitmq/.rabbitmq/mnesia',
  '/bitnami/rabbitmq/mnesia',
  '/bitnami/rabbitmq',
  '/bitnami',
  '/opt/bitnami/rabbitmq/var/lib/rabbitmq/mnesia',
  '/opt/bitnami/rabbitmq/var/lib/rabbitmq',
]

/** Some Compose files mount only `mnesia`, and some only the Erlang cookie. @returns {string | undefined} */
export function rabbitVolume() {
  const folders = mounts()
    .sort()
    .filter((path) => path !== '/' && existsSync(`${path}/.`))
  const chosen = env.RABBITMQ_MNESIA_DIR || env.RABBITMQ_MNESIA_BASE
  return (
    folders.find((path) => /^\/var\/lib\/rabbitmq(\/|$)/.test(path)) ??
    folders.findLast((path) => chosen && `${chosen}/`.startsWith(`${path}/`)) ??
    BITNAMI_VOLUMES.find((path) => folders.includes(path))
  )
}

/** The image itself has only an empty `conf.d`. */
export const hasRabbitFiles = () =>
  ['/etc/rabbitmq', '/etc/rabbitmq/conf.d'].flatMap(entriesOf).some((name) => name !== 'conf.d')

/**
 * Every node of RabbitMQ makes one of these in its folder, which is as deep as `rabbitmq/mnesia/rabbit@host`. A folder
 * that cannot be read may be such a one.
 * @param {string} folder
 * @returns {boolean}
 */
export function hasRabbitData(folder, levels = 3) {
  const hasOne = (entry) =>
    /^(msg_stores|msg_store_persistent|quorum|coordination|schema\.DAT)$/.test(entry.name) ||
    (levels > 0 &&
      entry.isDirectory() &&
      !/^(compasso|server-\d+|lost\+found)$/.test(entry.name) &&
      hasRabbitData(`${folder}/${entry.name}`, levels - 1))
  try {
    return readdirSync(folder, { withFileTypes: true }).some(hasOne)
  } catch {
    return true
  }
}

/** The new folder gets the volume's owner, who may be the only one who can reach it. @returns {string[]} notes */
export function prepareVolume() {
  const volume = rabbitVolume()
  if (volume === undefined) return []
  if ([`${volume}/compasso`, `${volume}/mnesia/compasso`].includes(env.DATA_DIR) && !existsSync(env.DATA_DIR))
    try {
      const { uid, gid } = statSync(dirname(env.DATA_DIR))
      mkdirSync(env.DATA_DIR)
      if (process.getuid() === 0) chownSync(env.DATA_DIR, uid, gid)
    } catch {
      // Some shared folders have no owners, and the node reports a folder that it cannot use.
    }
  if (!hasRabbitData(volume)) return []
  return [`RabbitMQ's messages, queues and users in ${volume} are not read; Compasso's data is in ${env.DATA_DIR}`]
}

/**
 * On the host's network, a node with another `AMQP_PORT` may run beside a RabbitMQ, which needs the ports of its
 * management API and its metrics.
 * @returns {Promise<string[]>} notes
 */
export async function openManagement() {
  if (!/^(567[12])?$/.test(env.AMQP_PORT ?? '')) return []
  const offset = Number(env.PORT_OFFSET || 0)
  // The listener itself warns if another process has this one.
  if (PROMETHEUS_PORT + offset <= 65_535 && Number(env.HTTP_PORT) !== PROMETHEUS_PORT)
    env.AMQP_PROMETHEUS_PORT ||= String(PROMETHEUS_PORT)
  if (env.AMQP_MANAGEMENT_PORT) return []
  const port = MANAGEMENT_PORT + offset
  try {
    await new Promise((resolve, reject) => {
      const server = createServer().on('error', reject)
      server.listen(port, env.BIND_HOST, () => server.close(resolve))
    })
  } catch {
    return [`there is no management API, because port ${port} is not free; set AMQP_MANAGEMENT_PORT`]
  }
  env.AMQP_MANAGEMENT_PORT = String(MANAGEMENT_PORT)
  return []
}
