/** Determines the processes of a cluster on one machine, with their ports and environment variables. */

import type { Config, Environment } from '../../platform/config/config.ts'
import { reachable } from '../../platform/config/peers.ts'
import { portsOfRole, type Role } from '../../platform/process/open-ports.ts'
import { HEALTH_OFFSETS, PORTS } from '../../protocol/ports.ts'

export type ProcessPlan = {
  /** ref, broker, proxy, console, amqp, listener, server-1 …, bot-1 … */
  name: string
  /** Also the name of the folder with the process's main program. */
  role: Role
  healthPort: number
  env: Environment
}

export type MovedPorts = ReadonlyMap<string, number>

/** The order in which the groups stop, so that no process loses another one that it still needs. */
export const STOP_ORDER: readonly (readonly ProcessPlan['role'][])[] = [
  ['client', 'console', 'amqp', 'listener'],
  ['server'],
  ['broker', 'proxy'],
  ['ref'],
]

const FIRST_SERVER = HEALTH_OFFSETS.server
/** The health ports of bots leave room for this many servers, or for all. */
const SERVERS_LEFT_ROOM = 20

/**
 * @param config the configuration that was read from `env`
 * @param env the environment of the launcher; the processes get all variables that the launcher does not set itself
 * @param moved for each process whose usual health port is taken, the port that it gets
 */
export function planCluster(config: Config, env: Environment, moved: MovedPorts = new Map()): ProcessPlan[] {
  const shared: Environment = {
    ...env,
    PORT_OFFSET: String(config.portOffset),
    REPLICAS: String(config.replicas),
    DATA_DIR: config.dataDir,
    ...(config.servicesDir === null ? {} : { SERVICES_DIR: config.servicesDir }),
    LOG_LEVEL: config.logLevel,
    // The processes always log JSON. The launcher formats it.
    LOG_FORMAT: 'json',
  }
  const plan = (name: string, role: ProcessPlan['role'], healthIndex: number, more: Environment = {}): ProcessPlan => {
    const healthPort = moved.get(name) ?? PORTS.health + healthIndex + config.portOffset
    return { name, role, healthPort, env: { ...shared, HEALTH_PORT: String(healthPort - config.portOffset), ...more } }
  }
  const firstBot = FIRST_SERVER + Math.max(SERVERS_LEFT_ROOM, config.replicas)
  const server = (index: number): ProcessPlan => {
    const name = `server-${index + 1}`
    return plan(name, 'server', FIRST_SERVER + index, { SERVER_NAME: name, PEER_PORT: '0' })
  }
  const bot = (index: number): ProcessPlan =>
    plan(`bot-${index + 1}`, 'client', firstBot + index, { BOT_NUMBER: String(index + 1) })
  const plans = [
    plan('ref', 'ref', HEALTH_OFFSETS.ref),
    plan('broker', 'broker', HEALTH_OFFSETS.broker),
    plan('proxy', 'proxy', HEALTH_OFFSETS.proxy),
    plan('console', 'console', HEALTH_OFFSETS.console),
    ...(config.amqpUrl === null ? [] : [plan('amqp', 'amqp', HEALTH_OFFSETS.amqp)]),
    ...(config.amqpPort === null ? [] : [plan('listener', 'listener', HEALTH_OFFSETS.listener)]),
    ...Array.from({ length: config.replicas }, (_, index) => server(index)),
    ...Array.from({ length: config.bots }, (_, index) => bot(index)),
  ]
  const addresses = plans.map(({ healthPort }) => `${reachable(config.bindHost)}:${healthPort}`)
  for (const { role, env } of plans) if (role === 'console') env.HEALTH_ADDRESSES = addresses.join(',')
  return plans
}

/** Every port that the cluster will bind, and its owner. The servers' own ports are missing: they use any free ones. */
export function portsOf(config: Config, plans: readonly ProcessPlan[]): { port: number; owner: string }[] {
  return [
    ...(['broker', 'proxy', 'ref', 'console', 'listener'] as const).flatMap((role) => portsOfRole(role, config)),
    ...plans.map(({ healthPort, name }) => ({ port: healthPort, owner: `health of ${name}` })),
  ]
}
