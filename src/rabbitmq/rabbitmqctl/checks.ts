/** The health checks. Scripts search their output, so a success has RabbitMQ's key words. */

import { fullVersionOf } from '../../amqp/listener/queues/versions.ts'
import { version } from '../../platform/base/version.ts'
import { reachable } from '../../platform/config/peers.ts'
import { isListening } from '../../platform/net/listening.ts'
import { quote } from '../../protocol/errors.ts'
import { type Call, misuse, type Result, type Subcommand, unavailable } from './call.ts'
import { alarmsOf, followedVersion, readNodes } from './condition.ts'

type Port = { interface: string; port: number; protocol: string }

const PROTOCOL_ALIASES: readonly [RegExp, string][] = [
  [/^amqp0[-_.]?9[-_.]?1$/, 'amqp'],
  [/^amqp(s|[/+](tls|ssl))$/, 'amqp/ssl'],
  [/^(ui|management(_ui)?|http_api)$/, 'http'],
]

/** A listener serves only once it has loaded all virtual hosts, which leaves many checks nothing to find out. */
export const CHECKS: Readonly<Record<string, Subcommand>> = {
  ping: { run: (call) => passed(call, 'Ping succeeded') },
  check_running: { run: showRunning },
  is_running: { run: showRunning },
  check_virtual_hosts: { run: (call) => passed(call, `Node ${call.nodeName} reported all vhosts as running`) },
  check_if_metadata_store_is_initialized: { run: showRunning },
  check_if_metadata_store_is_initialized_with_data: { run: showRunning },
  await_startup: { run: (call) => passed(call) },
  wait: { operands: [0, 1], run: (call) => passed(call) },
  await_online_nodes: { operands: [1, 1], run: checkOnlineNodes },
  node_health_check: { run: (call) => checkLocalAlarms(call, 'Health check passed') },
  check_local_alarms: { run: (call) => checkLocalAlarms(call, `Node ${call.nodeName} reported no local alarms`) },
  check_alarms: { run: checkAlarms },
  alarms: { run: showAlarms },
  check_port_connectivity: { run: checkConnectivity },
  check_port_listener: { operands: [1, 1], run: checkPort },
  check_protocol_listener: { operands: [1, 1], run: checkProtocol },
  listeners: { run: (call) => ({ lines: portsOf(call).map(showPort), json: { listeners: portsOf(call) } }) },
  status: { run: showStatus },
}

export const passed = ({ flags }: Call, ...lines: string[]): Result => ({ lines: flags.silent ? [] : lines, json: {} })
export const section = (title: string, lines: string[]): string[] => [title, '', lines.join('\n') || '(none)', '']
const showPort = (one: Port): string => `Interface: ${one.interface}, port: ${one.port}, protocol: ${one.protocol}`
const noAlarms = ({ nodeName }: Call): string => `Node ${nodeName} reported no alarms, local or clusterwide`

function showRunning(call: Call): Result {
  return passed(call, `Compasso on node ${call.nodeName} is fully booted and running`)
}

function numberOf({ operands: [text = ''] }: Call): number {
  if (!/^\d+$/.test(text)) throw misuse(`${quote(text)} is not a whole number`)
  return Number(text)
}

async function checkOnlineNodes(call: Call): Promise<Result> {
  const wanted = numberOf(call)
  const running = (await readNodes(call, call.nodeName)).filter(({ isRunning }) => isRunning)
  if (running.length < wanted) throw unavailable(`only ${running.length} of ${wanted} nodes are running`)
  return passed(call)
}

async function checkLocalAlarms(call: Call, success: string): Promise<Result> {
  const alarms = await alarmsOf(call, call.nodeName)
  if (alarms.length > 0) throw unavailable(alarms.join('; '))
  return passed(call, success)
}

const allAlarms = async (call: Call): Promise<string[]> =>
  (await readNodes(call, call.nodeName)).flatMap(({ alarms }) => alarms)

async function checkAlarms(call: Call): Promise<Result> {
  const alarms = await allAlarms(call)
  if (alarms.length > 0) throw unavailable(alarms.join('; '))
  return passed(call, noAlarms(call))
}

async function showAlarms(call: Call): Promise<Result> {
  const alarms = await allAlarms(call)
  return { lines: alarms.length > 0 ? alarms : [noAlarms(call)], json: { alarms } }
}

function portsOf({ config: { bindHost, amqpPort, managementPort, listenerTls } }: Call): Port[] {
  const ports = listenerTls ? { 'amqp/ssl': amqpPort, https: managementPort } : { amqp: amqpPort, http: managementPort }
  return Object.entries(ports).flatMap(([protocol, port]) => (port ? { interface: bindHost, port, protocol } : []))
}

async function checkConnectivity(call: Call): Promise<Result> {
  const ports = portsOf(call).map(({ port }) => port)
  const host = reachable(call.config.bindHost)
  for (const port of ports)
    if (!(await isListening(`tcp://${host}:${port}`))) throw unavailable(`port ${port} accepts no connection`)
  return passed(call, `Successfully connected to ports ${ports.join(', ')} on node ${call.nodeName}`)
}

function checkListener(call: Call, field: 'port' | 'protocol', wanted: number | string): Result {
  const found = portsOf(call).map((one) => one[field])
  if (!found.includes(wanted)) throw unavailable(`no listener has the ${field} ${wanted}; found ${found.join(', ')}`)
  return listens(call, field, wanted)
}

const listens = (call: Call, field: string, value: number | string): Result =>
  passed(call, `A listener for ${field} ${value} is running on node ${call.nodeName}.`)

async function checkPort(call: Call): Promise<Result> {
  const { amqpDefaults, bindHost } = call.config
  const port = numberOf(call)
  const isFurther = amqpDefaults.conf?.ports?.some(([, one]) => one === port)
  if (isFurther && (await isListening(`tcp://${reachable(bindHost)}:${port}`))) return listens(call, 'port', port)
  return checkListener(call, 'port', port)
}

function checkProtocol(call: Call): Result {
  const name = call.operands[0]!.toLowerCase()
  return checkListener(call, 'protocol', PROTOCOL_ALIASES.find(([alias]) => alias.test(name))?.[1] ?? name)
}

async function showStatus(call: Call): Promise<Result> {
  const { pid } = process
  const uptime = Math.floor(process.uptime())
  const alarms = await alarmsOf(call, call.nodeName)
  const listeners = portsOf(call)
  // Ansible's modules choose their commands by this.
  const rabbitVersion = fullVersionOf(await followedVersion(call.config))
  const runtime = [
    `OS PID: ${pid}`,
    `Uptime (seconds): ${uptime}`,
    `Product: Compasso ${version()}, running in place of RabbitMQ`,
    `RabbitMQ version: ${rabbitVersion}`,
    `Node name: ${call.nodeName}`,
  ]
  return {
    banner: `Status of node ${call.nodeName} ...`,
    lines: [
      ...section('Runtime', runtime),
      ...section('Alarms', alarms),
      ...section('Listeners', listeners.map(showPort)),
    ],
    json: {
      pid,
      uptime,
      product_name: 'Compasso',
      product_version: version(),
      rabbitmq_version: rabbitVersion,
      alarms,
      listeners,
    },
  }
}
