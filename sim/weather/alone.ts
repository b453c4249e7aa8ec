/**
 * Weather in which only one thing is broken at a time, so that a quorum of servers is always healthy. Clients should then
 * notice little: no publication waits long, and if a server is cut off from `ref` only, publishing is soon as fast as before.
 * While only `ref` itself is at fault, it must not issue a view, because every healthy server stays a member.
 */
import { type ParsedLine, REFUSALS } from '../../src/core/records/lines.ts'
import { checkNoDuel } from '../checks/duels.ts'
import type { Operation } from '../checks/operation.ts'
import type { Cluster } from '../cluster/types.ts'
import type { Planned } from './weather.ts'

/**
 * The longest that a publication may take while a quorum is healthy, virtual ms. It is long because the broker may give the
 * request to a paused server several times.
 */
const SLOWEST_MS = 5000
/** This long after a server has lost its link to `ref`, publishing takes at most SLOWER times as long as usual, ms. */
const SETTLED_MS = 5000
const SLOWER = 2
/** The fewest batches from which a time is calculated. A single publication counts as a batch. */
const ENOUGH = 10
/** The batches during a cut are divided into this many stretches of time, of which most must be slow. */
const STRETCHES = 5
const LOOK_MS = 100
/** How long everything is healthy between two faults, ms. */
const REST_MS = [1000, 4000] as const

export type Trouble = { kind: Planned; from: number; until: number; well: number }

/** Breaks one thing after the other. @returns the faults, with their times */
export function troubleAlone(cluster: Cluster, kinds: readonly Planned[], begin: (kind: Planned) => void): Trouble[] {
  const { world, ref, check } = cluster
  const troubles: Trouble[] = []
  let next = 0
  let view = 0
  const look = (): void => {
    if (!world.raging) return
    const { now } = world.schedule
    world.schedule.after(LOOK_MS, look)
    const last = troubles.at(-1)
    if (last !== undefined && last.until === 0 && !isBroken(cluster)) last.until = now
    const issued = ref.state?.view?.number ?? view
    // An upgrade needs views of its own.
    if (last?.kind.startsWith('ref ') && issued !== view && !world.weather.mixed) {
      check.fail(`ref issues view ${issued} although only ref itself was at fault (${last.kind})`)
      view = issued
    }
    if (!isWell(cluster)) return
    if (last !== undefined && last.well === 0) {
      last.well = now
      if ((last.kind === 'kill' || last.kind === 'pause') && !world.weather.mixed) checkNoDuel(cluster, view, 1)
    }
    if (next === 0) next = now + world.random.between(...REST_MS)
    if (now < next) return
    next = 0
    view = issued
    const kind = world.random.pick(kinds)
    troubles.push({ kind, from: now, until: 0, well: 0 })
    begin(kind)
  }
  look()
  return troubles
}

const isBroken = ({ world, ref, servers }: Cluster): boolean =>
  world.cuts.size > 0 ||
  ref.state === null ||
  Math.max(ref.pausedUntil, ...servers.map((server) => server.pausedUntil)) > world.schedule.now ||
  servers.some((server) => server.wanted && server.replica === null)

/** Nothing is broken, and all servers are in the newest view. */
const isWell = (cluster: Cluster): boolean =>
  !isBroken(cluster) &&
  cluster.servers.every(({ wanted, replica }) => {
    const view = cluster.ref.state?.view
    return !wanted || (replica?.active === true && replica.installed?.view.nonce === view?.nonce)
  })

/** Checks how long publications took. @returns how many cuts from `ref` had enough batches to be judged */
export function checkLatency(
  operations: readonly Operation[],
  troubles: readonly Trouble[],
  lines: ReadonlyMap<number, ParsedLine>,
  fail: (what: string) => void,
): number {
  // A refusal is answered only after it is ordered, so it waits for the broken server, and its batch with it.
  const refused = new Set([...lines.values()].filter(({ log }) => log === REFUSALS).map(({ id }) => id))
  const published = operations.filter(({ id, batch = [id], service, answeredAt }) => {
    return service === 'publish' && !batch.some((one) => refused.has(one)) && answeredAt > 0
  })
  for (const one of published)
    if (latency(one) > SLOWEST_MS) fail(`${one.id} waited ${latency(one)} ms although a quorum was always healthy`)
  const isUsual = ({ invokedAt, answeredAt }: Operation): boolean =>
    troubles.every(({ from, well }) => answeredAt < from || (well > 0 && invokedAt > well))
  const batches = lastOfEachBatch(published)
  const usual = batches.filter(isUsual).map(latency)
  let judged = 0
  for (const { kind, from, until } of troubles) {
    const lasts = ({ invokedAt, answeredAt }: Operation): boolean =>
      invokedAt > from + SETTLED_MS && (until === 0 || answeredAt < until)
    const settled = batches.filter(lasts).map(latency)
    if (kind !== 'cut from ref' || usual.length < ENOUGH || settled.length < ENOUGH) continue
    judged++
    const [now, before] = [medianOfMeans(settled), median(usual)]
    if (now > SLOWER * before)
      fail(`while a server is cut off from ref, publishing takes ${now.toFixed()} ms instead of ${before.toFixed()}`)
  }
  return judged
}

const latency = ({ invokedAt, answeredAt }: Operation): number => answeredAt - invokedAt

/** The publications of a batch wait together, so only the one that was answered last is a sample. */
function lastOfEachBatch(operations: readonly Operation[]): Operation[] {
  const lasts = new Map<string, Operation>()
  for (const one of operations) {
    const key = one.batch?.[0] ?? one.id
    if (one.answeredAt > (lasts.get(key)?.answeredAt ?? 0)) lasts.set(key, one)
  }
  return [...lasts.values()]
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!

/**
 * One or two slow batches do not move this value, but a slow server does. A plain median would miss that server, because it
 * gets only a minority of the batches.
 */
function medianOfMeans(values: readonly number[]): number {
  const startOf = (stretch: number): number => Math.floor((stretch * values.length) / STRETCHES)
  const stretches = Array.from({ length: STRETCHES }, (_, i) => values.slice(startOf(i), startOf(i + 1)))
  return median(stretches.map((some) => some.reduce((sum, value) => sum + value, 0) / some.length))
}
