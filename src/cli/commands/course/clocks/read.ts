/**
 * Reads the clocks of all processes. Servers report theirs on their peer socket, all other processes under `/healthz`.
 * With `npm start`, each process has its own health port; in containers, the port is the same on every host.
 */

import type { Config } from '../../../../platform/config/config.ts'
import { healthOfPeers, reachable } from '../../../../platform/config/peers.ts'
import { ownClock } from '../../../../platform/net/ask.ts'
import { getJson } from '../../../../platform/net/http.ts'
import { healthUrlsOf } from '../../../../platform/net/roster.ts'
import type { ClockStatus } from '../../../../protocol/clock-status.ts'
import type { LiveProcess } from '../../../../protocol/console/live.ts'
import { readClock } from '../../../../protocol/envelope.ts'
import { HEALTH_OFFSETS } from '../../../../protocol/ports.ts'
import { type ProcessPlan, planCluster } from '../../../../run/launcher/plan.ts'
import { callConsole } from '../../../cluster/console.ts'
import { usesLogin } from '../../../cluster/login.ts'
import { hostOf, isLocal } from '../../../cluster/probe.ts'
import { type Row, readStatus, stateOf } from '../../../cluster/status.ts'

export type ProcessClocks = {
  name: string
  role: ProcessPlan['role'] | 'tool'
  /** The Lamport clock; null if the process does not answer. */
  clock: number | null
  /** Servers only: rank, state, and the state of the physical clock. */
  rank?: number
  state?: string
  time?: ClockStatus | null
}
export type Clocks = {
  /** The rank of the coordinator, which sets the agreed time. */
  coordinator: number | null
  term: number
  round: number
  /** The largest difference between two servers' clocks in ms, before and after correction; null while not known. */
  apartBeforeMs: number | null
  apartMs: number | null
  processes: ProcessClocks[]
}

/** Asks all processes. @throws {Failure} if neither ref nor a server answers */
export async function readClocks(config: Config): Promise<Clocks> {
  const { ref, rows, isRefAway } = await readStatus(config)
  const others = await readOthers({ ...config, replicas: Math.min(99, Math.max(config.replicas, ref.total)) })
  const refClock: ProcessClocks = { name: 'ref', role: 'ref', clock: isRefAway ? null : readClock(ref.clock) }
  const own: ProcessClocks = { name: 'this command', role: 'tool', clock: ownClock.now }
  return summarise([refClock, ...others, ...rows.map(serverClocks), own])
}

function serverClocks(row: Row): ProcessClocks {
  const { name, rank, status } = row
  return { name, role: 'server', clock: status?.clock ?? null, rank, state: stateOf(row), time: status?.time ?? null }
}

/** Sums up the servers' clocks: coordinator, term and round as the server with the newest round knows them, and the differences. */
export function summarise(processes: ProcessClocks[]): Clocks {
  const times = processes.flatMap(({ time }) => time ?? [])
  const [newest] = times.toSorted((a, b) => b.term - a.term || b.round - a.round)
  const known = times.filter(({ errorMs }) => errorMs !== null)
  return {
    coordinator: newest?.coordinator ?? null,
    term: newest?.term ?? 0,
    round: newest?.round ?? 0,
    apartBeforeMs: apart(known.map(({ rawOffsetMs }) => rawOffsetMs)),
    apartMs: apart(known.map(({ offsetMs }) => offsetMs)),
    processes,
  }
}

const apart = (offsets: readonly number[]): number | null =>
  offsets.length < 2 ? null : Math.max(...offsets) - Math.min(...offsets)

/** A listener in a container has no `name` here, because only its answer says which one it is. */
type ProcessAddress = { name?: string; role: ProcessPlan['role']; url: string }

/**
 * Asks broker, proxy, gateways, listeners and bots. A process that does not answer is left out unless the cluster is
 * known to have it: nobody knows how many bots there are, or how many listeners in containers.
 */
async function readOthers(config: Config): Promise<ProcessClocks[]> {
  if (usesLogin(config)) {
    const all = await callConsole<LiveProcess[]>(config, 'processes')
    return all.flatMap(({ name, role, state, clock }) => {
      const isSilent = state === 'down' || state === 'silent'
      const isListed = role !== 'ref' && role !== 'server' && role !== 'node'
      return isListed ? { name, role: role as ProcessClocks['role'], clock: isSilent ? null : clock } : []
    })
  }
  if (config.peers.length > 0) return Promise.all(nodePlaces(config).map(readHealth))
  const isHere = isLocal(config.brokerUrls[0]!)
  const places = isHere ? localPlaces(config) : await containerPlaces(config)
  const found = await Promise.all(places.map(readHealth))
  const mayBeAbsent = (role: ProcessClocks['role']): boolean =>
    role === 'client' ||
    (role === 'amqp' && config.amqpUrl === null) ||
    (role === 'listener' && (!isHere || config.amqpPort === null))
  return found.filter(({ role, clock }) => clock !== null || !mayBeAbsent(role))
}

/** The names are those of the console: `broker`, `broker-2` … */
function nodePlaces({ peers, healthPort, portOffset, amqpPort, healthAddresses }: Config): ProcessAddress[] {
  const usual = healthOfPeers(peers, healthPort - portOffset, amqpPort !== null)
  // A node lists a health port that it had to move in the place of the usual one.
  const actual = (address: string): string =>
    healthAddresses.includes(address) || healthAddresses.length !== usual.length
      ? address
      : healthAddresses[usual.indexOf(address)]!
  const roles = ['broker', 'proxy', 'console', ...(amqpPort === null ? [] : (['listener'] as const))] as const
  return peers.flatMap(({ host, offset }, index) =>
    roles.map((role) => ({
      name: index === 0 ? role : `${role}-${index + 1}`,
      role,
      url: `http://${actual(`${host}:${healthPort - portOffset + offset + HEALTH_OFFSETS[role]}`)}`,
    })),
  )
}

/** The command looks for up to this many bots more than the configuration has. */
const MORE_BOTS = 8

function localPlaces(config: Config): ProcessAddress[] {
  const bots = Math.min(99, config.bots + MORE_BOTS)
  // The cluster may have been started with an AMQP_URL or an AMQP_PORT that this command does not have.
  return planCluster({ ...config, bots, amqpUrl: config.amqpUrl ?? '', amqpPort: config.amqpPort ?? 0 }, {})
    .filter(({ role }) => role !== 'server' && role !== 'ref')
    .map(({ name, role, healthPort }) => ({ name, role, url: `http://${reachable(config.bindHost)}:${healthPort}` }))
}

/** Uses the host names of docker-compose.yml. `client_auto` and `gateways` stand for several containers each. */
async function containerPlaces({ brokerUrls, proxyOutUrls, healthPort }: Config): Promise<ProcessAddress[]> {
  const onHost = (name: string, role: ProcessAddress['role']) => ({ name, role, url: `http://${name}:${healthPort}` })
  const [bots, gateways] = await Promise.all([
    healthUrlsOf(`client_auto:${healthPort}`),
    healthUrlsOf(`gateways:${healthPort}`),
  ])
  return [
    ...brokerUrls.map((url) => onHost(hostOf(url), 'broker')),
    ...proxyOutUrls.map((url) => onHost(hostOf(url), 'proxy')),
    onHost('console', 'console'),
    ...gateways.map((url): ProcessAddress => ({ role: 'listener', url })),
    ...bots.map((url, index): ProcessAddress => ({ name: `bot-${index + 1}`, role: 'client', url })),
  ]
}

async function readHealth({ name: given, role, url }: ProcessAddress): Promise<ProcessClocks> {
  const name = given ?? role
  try {
    const body = (await getJson(`${url}/healthz`)) as { role?: unknown; clock?: unknown; listener?: unknown }
    // Another program may use the port of a bot that does not run.
    if (body.role !== role) return { name, role, clock: null }
    // A listener that is starting does not say its name yet.
    const own = typeof body.listener === 'string' ? body.listener : role
    return { name: given ?? own, role, clock: readClock(body.clock) }
  } catch {
    return { name, role, clock: null }
  }
}
