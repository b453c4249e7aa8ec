/**
 * Teams give a broker the `env_file` of their application, and Kubernetes gives a pod variables for every service. Some of
 * them have the names of Compasso's. A value with which a node works keeps its meaning, and any other is dropped.
 */
import { existsSync, readFileSync } from 'node:fs'
import { isOnMount } from './data-folder.mjs'
import { entriesOf } from './node.mjs'
import { hasRabbitFiles, rabbitVolume } from './rabbitmq.mjs'

/** Applications use these names. None of them decides who has access, or what is kept, so a default does no harm. */
const COMMON_NAMES =
  `AMQP_URL AMQP_PORT AMQP_MANAGEMENT_PORT BROKER_URL BROKER_PORT HTTP_PORT HEALTH_PORT PEER_PORT REF_PORT
  HTTP_HOSTS HTTP_CORS_ORIGIN CONSOLE_HOST KEY_FILE LOG_LEVEL LOG_FORMAT MEMORY_LIMIT REQUEST_TIMEOUT_MS SERVER_NAME REPLICAS
  BOTS LAB`.split(/\s+/)
/** With one of these, a container without a command runs separate processes. */
const OF_CLUSTER = ['AMQP_URL', 'REPLICAS', 'BOTS']
const SERVICE_LINK = /^tcp:\/\/[\w.:[\]]+:\d+$/
const USUAL_PORTS = { AMQP_PORT: 5672, AMQP_MANAGEMENT_PORT: 15672, BROKER_PORT: 5555 }

const { env } = process

const portOf = (/** @type {keyof typeof USUAL_PORTS} */ name) => Number(env[name] || USUAL_PORTS[name])

function readProc(/** @type {string} */ path) {
  try {
    return readFileSync(`/proc/${path}`, 'latin1')
  } catch {
    return ''
  }
}

const runsNode = () =>
  entriesOf('/proc').some(
    (id) => /^\d+$/.test(id) && readProc(`${id}/cmdline`).startsWith('/opt/compasso/dist/src/run/node/'),
  )

const isInPlaceOfRabbit = () =>
  Boolean(rabbitVolume()) ||
  hasRabbitFiles() ||
  Object.entries(env).some(
    ([name, value]) => value && (name.startsWith('RABBITMQ_') || /^(py)?amqps?:\/\//i.test(value)),
  )

/** Otherwise separate processes could not write their data, or nobody could reach them. */
const canRunCluster = () =>
  Boolean(env.BIND_HOST) ||
  (env.DATA_DIR ? existsSync(env.DATA_DIR) || isOnMount(env.DATA_DIR) : existsSync('/app/data'))

/**
 * @param {boolean} isCommand whether this is a command, which may also be meant for a cluster elsewhere
 * @returns {Promise<string[]>} notes
 */
export async function dropForeignVariables(isCommand) {
  /** @type {string[]} */
  const notes = []
  const drop = (/** @type {string} */ name, /** @type {string} */ why) => {
    if (env[name]) notes.push(`${name} is ignored, because ${why}`)
    delete env[name]
  }
  for (const name of COMMON_NAMES)
    if (name.endsWith('_PORT') && SERVICE_LINK.test(env[name] ?? '')) drop(name, 'Kubernetes has set it for a service')
  if (![...COMMON_NAMES, 'DATA_DIR'].some((name) => env[name]) || !isInPlaceOfRabbit()) return notes
  if (isCommand && !rabbitVolume() && !runsNode()) return notes

  if (rabbitVolume() && env.DATA_DIR && !existsSync(env.DATA_DIR) && !isOnMount(env.DATA_DIR))
    drop('DATA_DIR', `it is on no volume, unlike ${rabbitVolume()}`)
  if (!env.PEERS && !canRunCluster())
    for (const name of OF_CLUSTER) drop(name, "this container takes RabbitMQ's place, as one node")

  const { ConfigError, loadConfig } = await import('../../dist/src/platform/config/config.js')
  for (const name of COMMON_NAMES.filter((one) => env[one]))
    try {
      loadConfig({ [name]: env[name] })
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error
      // The value may have a password.
      const takes = /^\w+ must be (.*?)(, got |; |$)/.exec(error.message)?.[1]
      drop(name, takes ? `for Compasso it would have to be ${takes}` : 'Compasso cannot use its value')
    }

  const offset = Number(env.PORT_OFFSET || 0)
  const lowest = Number(readProc('sys/net/ipv4/ip_unprivileged_port_start') || 1024)
  for (const name of ['BROKER_PORT', 'HTTP_PORT']) {
    const port = Number(env[name])
    const isOfListener = port === portOf('AMQP_PORT') || port === portOf('AMQP_MANAGEMENT_PORT')
    if (isOfListener) drop(name, `the AMQP listener has port ${port}`)
    else if (port + offset < lowest) drop(name, `only root may open port ${port + offset}`)
  }
  const isLone = !env.PEERS && !OF_CLUSTER.some((name) => env[name])
  if (isLone && !new RegExp(`:${portOf('BROKER_PORT') + offset}\\b`).test(env.BROKER_URL ?? ''))
    drop('BROKER_URL', "it does not name this node's own broker")
  if (rabbitVolume() && /^(?!567[12]$)\d+$/.test(env.AMQP_PORT ?? ''))
    notes.push(
      `clients must connect to port ${env.AMQP_PORT} of this container, and not to 5672, because AMQP_PORT says so`,
    )
  return notes
}
