/** Turns readings of all processes into what an operator asks: how much, how fast, who is behind, and why. Pure. */

import { createHistogram, quantile, sumOf } from '../../platform/metrics/histogram.ts'
import type { Readings } from '../../platform/metrics/measure.ts'
import type {
  Latency,
  ListenerSummary,
  ProcessSummary,
  ServerSummary,
  Summary,
} from '../../protocol/console/summary.ts'
import { type ProcessTrouble, TROUBLE_OF_STATE } from '../../protocol/display/troubles.ts'
import type { Measured } from './gather.ts'

/** `at` is a monotonic time, ms. */
export type Sample = { at: number; processes: Measured[] }

/** A server that is behind has its disk to blame if an fsync took this long, or its CPU if it used this much of a core. */
const SLOW_FSYNC_MS = 100
const BUSY_CPU = 0.9

/** A process, with the oldest readings of its current run, and how long ago they were taken. */
type Change = Measured & { before: Readings; seconds: number }

/** @param samples at least two, oldest first  @param at the time of day of the last one */
export function summarise(samples: readonly Sample[], at: number): Summary {
  const first = samples[0]!
  const last = samples.at(-1)!
  const changes = last.processes.map((process) => changeOf(process, samples))
  const servers = changes.filter(({ role }) => role === 'server').sort(byName)
  const others = changes.filter(({ role }) => role !== 'server')
  // The servers are not read at the same instant, so each is compared with what the others had the time before.
  const reached = Math.max(0, ...samples.at(-2)!.processes.map(({ readings }) => readings.position ?? 0))
  const { view, view_members: members = 0, quorum = 0 } = newest(changes)
  const { coordinator } = newest(servers.filter(({ readings }) => readings.coordinator !== undefined))
  const total = (read: Counter): number => sumOf(changes.map((change) => rateOf(change, read) ?? 0))
  const services = [...new Set(servers.flatMap(({ readings }) => Object.keys(readings.requests_total ?? {})))]
  // A server that catches up orders old events, which are not new for the cluster.
  const begun = Math.max(0, ...first.processes.map(({ readings }) => readings.position ?? 0))
  const leaders = servers.filter(({ before }) => (before.position ?? -1) >= begun)
  const ordering = leaders.length > 0 ? leaders : servers.filter(({ before }) => before.ready === 1)
  return {
    at,
    seconds: (last.at - first.at) / 1000,
    view: view === undefined ? null : { number: view, members, quorum },
    coordinator: coordinator === undefined ? null : `server-${coordinator}`,
    requests: total(requestsOf),
    failures: total(failuresOf),
    events: Math.max(0, ...ordering.map((server) => rateOf(server, ({ position }) => position) ?? 0)),
    latency: latencyOf(others, 'broker_request_seconds'),
    services: services
      .map((name) => ({ name, requests: total((readings) => readings.requests_total?.[name]) }))
      .filter(({ requests }) => requests > 0)
      .sort((a, b) => b.requests - a.requests),
    servers: servers.map((server) => summariseServer(server, reached)),
    others: others.map(summariseProcess),
  }
}

const byName = (a: Measured, b: Measured): number => a.name.localeCompare(b.name, 'en', { numeric: true })

/** The readings of the process that knows the newest view. */
const newest = (processes: readonly Measured[]): Readings =>
  processes.map(({ readings }) => readings).sort((a, b) => (b.view ?? 0) - (a.view ?? 0))[0] ?? {}

function changeOf(process: Measured, samples: readonly Sample[]): Change {
  const uptime = process.readings.uptime_seconds ?? 0
  // Counters begin at zero when a process starts, so readings from before its start are of no use.
  const startedAt = samples.at(-1)!.at - uptime * 1000
  const before =
    samples
      .flatMap(({ at, processes }) => (at > startedAt ? processes : []))
      .find(({ name, readings }) => name === process.name && (readings.uptime_seconds ?? uptime) < uptime)?.readings ??
    process.readings
  return { ...process, before, seconds: uptime - (before.uptime_seconds ?? 0) }
}

type Counter = (readings: Readings) => number | undefined

const requestsOf: Counter = (readings) => sumOf(Object.values(readings.requests_total ?? {}))

/** The error codes for which the cluster is to blame, not the request. */
const FAILURES = ['unavailable', 'timeout', 'expelled', 'internal']

const failuresOf: Counter = (readings) =>
  sumOf(FAILURES.map((code) => readings.refusals_total?.[code] ?? 0)) + (readings.broker_messages_total?.refused ?? 0)

const rateOf = ({ readings, before, seconds }: Change, read: Counter): number | null =>
  seconds === 0 ? null : ((read(readings) ?? 0) - (read(before) ?? 0)) / seconds

function latencyOf(
  changes: readonly Change[],
  name: 'broker_request_seconds' | 'request_seconds' | 'fsync_seconds',
): Latency | null {
  const counts = createHistogram().counts.map((_, bucket) => {
    const countIn = (readings: Readings): number => readings[name]?.counts[bucket] ?? 0
    return sumOf(changes.map(({ readings, before }) => countIn(readings) - countIn(before)))
  })
  const p50 = quantile(counts, 0.5)
  return p50 === null ? null : { p50, p99: quantile(counts, 0.99)! }
}

function summariseProcess(change: Change): ProcessSummary {
  const { name, role, readings } = change
  return {
    name,
    role,
    trouble: troubleOfProcess(change),
    uptimeSeconds: readings.uptime_seconds ?? null,
    cpu: readings.cpu_seconds_total === undefined ? null : rateOf(change, (one) => one.cpu_seconds_total),
    memoryBytes: readings.memory_bytes ?? null,
    connections: readings.connections ?? {},
    queues: Object.entries(readings.queue_limit ?? {}).map(([name, limit]) => ({
      name,
      length: readings.queue_length?.[name] ?? 0,
      limit,
    })),
    ...(role === 'listener' && readings.ready === 1 && { listener: summariseListener(change) }),
  }
}

function summariseListener(change: Change): ListenerSummary {
  const { readings } = change
  if (readings.listener_active !== 1) return { standing: 'standby' }
  const rate = (kind: string): number | null => rateOf(change, (one) => one.listener_messages_total?.[kind])
  return {
    standing: 'active',
    consumers: readings.listener_consumers ?? 0,
    replicatedQueues: readings.listener_queues?.replicated ?? 0,
    memoryQueues: readings.listener_queues?.memory ?? 0,
    blocked: readings.listener_blocked_publishers ?? 0,
    published: rate('published'),
    delivered: rate('delivered'),
    acked: rate('acked'),
  }
}

function troubleOfProcess({ role, state, readings }: Measured): ProcessTrouble | null {
  if (readings.up === 0) return state === 'down' ? 'down' : 'silent'
  if (readings.ready === 0) return role === 'listener' ? 'no_clients' : 'waiting'
  return readings.listener_blocked_publishers ? 'blocking' : null
}

function summariseServer(change: Change, reached: number): ServerSummary {
  const { position = null, files_bytes: filesBytes = null, disk_free_bytes: diskFreeBytes = null } = change.readings
  const server: ServerSummary = {
    ...summariseProcess(change),
    requests: rateOf(change, requestsOf),
    latency: latencyOf([change], 'request_seconds'),
    fsync: latencyOf([change], 'fsync_seconds'),
    position,
    behind: position === null ? null : Math.max(0, reached - position),
    filesBytes,
    diskFreeBytes,
  }
  return { ...server, trouble: troubleOfServer(server, change.readings) }
}

function troubleOfServer({ trouble, behind, fsync, cpu }: ServerSummary, readings: Readings): ProcessTrouble | null {
  const [state = ''] = Object.keys(readings.state ?? {})
  if (readings.disk_full === 1) return 'disk_full'
  if (readings.hears_quorum === 0) return 'no_majority'
  if ((readings.order_stalled_seconds ?? 0) > 0 && state !== 'cut-off') return 'stalled'
  if (trouble !== null || !behind) return TROUBLE_OF_STATE[state] ?? trouble
  if ((fsync?.p99 ?? 0) >= SLOW_FSYNC_MS) return 'slow_disk'
  return (cpu ?? 0) >= BUSY_CPU ? 'busy' : 'late'
}
