/** Runs one seed: a whole cluster with its faults, then a calm period in which it must become whole. */

import type { Recording } from '../../src/protocol/console/recording.ts'
import { makeMistakes } from '../careless/operator.ts'
import { countCopies } from '../checks/copies.ts'
import { checkNoDuel, newestView } from '../checks/duels.ts'
import { checkOperations } from '../checks/operations.ts'
import { checkReusedIds, withUniqueIds } from '../checks/reused-ids.ts'
import { Violation } from '../checks/violation.ts'
import { checkWhole, describe, isWhole } from '../checks/whole.ts'
import { startCuts } from '../cuts/cuts.ts'
import { startQueues } from '../queues/queues.ts'
import { createRandom } from '../random.ts'
import { createRecorder } from '../recorder.ts'
import { createSchedule } from '../schedule.ts'
import { checkLatency } from '../weather/alone.ts'
import { restoreBackup } from '../weather/backups.ts'
import { crowd } from '../weather/crowd.ts'
import { calm, unleash } from '../weather/faults.ts'
import { byOperations } from '../weather/keys.ts'
import { planLoss } from '../weather/losses.ts'
import { MOODY_SERVICES } from '../weather/moods.ts'
import { replaceAndRestore } from '../weather/restores.ts'
import { planRot } from '../weather/rot.ts'
import { scale } from '../weather/scale.ts'
import { issueStale } from '../weather/stale-issuer.ts'
import { starve } from '../weather/starved.ts'
import { installEarlierRelease, isUpgraded, mixVersions } from '../weather/versions.ts'
import { CARELESS_PROFILE, drawWeather, nameOf, RESTORES_PROFILE, type Weather } from '../weather/weather.ts'
import { countFault, createWorld } from '../world.ts'
import { createCluster, type Whole } from './create.ts'
import { startServer } from './server.ts'
import { CLOCKS_PROFILE } from './timekeeping.ts'

/** The cluster must become whole within this many virtual ms of calm, and stay whole for REST_MS. */
const CALM_MS = 60_000
const REST_MS = 2000
/** In the profile `clocks`, clocks that were seconds apart must have come together after another rest of this length. */
const SLEW_MS = 20_000
const LOOK_MS = 250

export type Outcome = {
  seed: number
  weather: Weather
  failures: readonly string[]
  /** Whether the first failure is an error that was thrown, and not the finding of a check. */
  crashed: boolean
  /** The last lines of the trace. */
  trace: readonly string[]
  /** The whole trace for ShiViz; empty unless `trace` was set. */
  shiviz: readonly string[]
  /** The run for the console's Lab; empty unless `trace` was set. */
  recording: Recording
  faults: ReadonlyMap<string, number>
  positions: number
  acknowledged: number
  virtualMs: number
  /** Virtual ms from the end of the faults until the cluster was whole. */
  wholeAfterMs: number
}

export type RunOptions = {
  /** Sets the weather's profile instead of drawing it; kept seeds need this. */
  profile?: string | undefined
  /** Gives the seed queues, whatever its profile. */
  queues?: boolean | undefined
  /** Gives the seed retention policies and erasures, whatever its profile. */
  cuts?: boolean | undefined
  /** Gives the seed an upgrade, whatever its profile. */
  mixed?: boolean | undefined
  priorities?: boolean | undefined
  terms?: boolean | undefined
  large?: boolean | undefined
  /** How long the faults last, virtual ms, instead of the profile's own value. */
  rage?: number
  /** Keep the whole trace. */
  trace?: boolean
  /** Receives the cluster before it runs, for a check that a test adds. */
  watch?: (cluster: Whole) => void
}

export function runSeed(seed: number, options: RunOptions = {}): Outcome {
  const random = createRandom(seed)
  const weather = drawWeather(seed, random, options.profile, options)
  if (options.rage !== undefined) weather.rage = options.rage
  const world = createWorld(createSchedule(), random, weather, options.trace ?? false)
  const cluster = createCluster(world, seed)
  const { check, clients } = cluster
  const isDead = (who: string): boolean =>
    cluster.servers.some(({ name, replica, repairing }) => name === who && replica === null && !repairing)
  const recorder = createRecorder(() => world.schedule.now, isDead)
  if (options.trace) world.recorder = recorder
  const { records, moments } = recorder
  let wholeAfterMs = -1
  let crashed = false
  options.watch?.(cluster)
  try {
    wholeAfterMs = play(cluster, seed)
  } catch (error) {
    crashed = check.failures.length === 0 && !(error instanceof Violation)
    check.fail(error instanceof Error ? (error.stack ?? error.message) : String(error))
  }
  return {
    seed,
    weather,
    failures: check.failures,
    crashed,
    trace: world.trace.lines,
    shiviz: world.trace.full,
    recording: { format: 'compasso-simulation-1', seed, profile: nameOf(weather), records, moments },
    faults: world.faults,
    positions: check.lines.size,
    virtualMs: world.schedule.now,
    wholeAfterMs,
    acknowledged: clients.operations.filter((operation) => operation.result === 'ok').length,
  }
}

/** @returns after how many virtual ms of calm the cluster was whole; -1 if it never was */
function play(cluster: Whole, seed: number): number {
  const { world, check, clients, servers } = cluster
  const { schedule, random, weather } = world
  const survivesUntil = (time: number): boolean => {
    schedule.runUntil(time)
    return check.failures.length === 0
  }
  cluster.ref.start()
  cluster.broker.start()
  if (weather.mixed) installEarlierRelease(cluster)
  for (const server of servers) schedule.after(random.between(0, 300), () => startServer(cluster, server))
  clients.start(weather.clients)
  const queues = weather.queues === null ? null : startQueues(cluster)
  cluster.queues = queues
  const cuts = weather.cuts === null ? null : startCuts(cluster)
  cluster.cuts = cuts
  const scaled =
    weather.scaling > 0
      ? scale(
          cluster,
          servers.filter((server) => !server.wanted),
        )
      : () => true
  crowd(cluster)
  planLoss(cluster)
  starve(cluster)
  issueStale(cluster)
  planRot(cluster, seed)
  if (weather.mixed) mixVersions(cluster)
  const troubles = unleash(cluster)
  if (weather.profile === CARELESS_PROFILE) weather.rage = makeMistakes(cluster)
  if (!survivesUntil(weather.rage)) return -1
  calm(cluster)
  const viewAtCalm = newestView(cluster)
  clients.stop()
  for (let now = weather.rage; now < weather.rage + CALM_MS; now += LOOK_MS) {
    if (!survivesUntil(now)) return -1
    // A late copy of a request still causes work, even if the request was answered long ago.
    const isBusy = clients.busy > 0 || world.underway > 0 || cluster.broker.unanswered > 0
    if (isBusy || !scaled() || !isWhole(cluster) || queues?.isOver() === false || cuts?.isOver() === false) continue
    if (!survivesUntil(now + REST_MS)) return -1
    checkWhole(cluster)
    if (!isUpgraded(cluster)) check.fail('U5: all servers have the newest version, but not its level')
    // Servers that are added and taken away need views of their own.
    if (weather.scaling === 0) checkNoDuel(cluster, viewAtCalm, servers.length)
    if (weather.profile === CLOCKS_PROFILE) {
      if (!survivesUntil(now + REST_MS + SLEW_MS)) return -1
      cluster.times.checkTogether()
    }
    cluster.times.checkEvents(check.lines)
    check.finish()
    queues?.finish()
    cuts?.finish()
    checkReusedIds(clients.rivals, check.lines, cluster.world, check.fail)
    checkOperations(
      clients.operations,
      weather.keys ? byOperations(check.lines) : withUniqueIds(clients.rivals, check.lines),
      cluster.proxy.heard,
      check.fail,
      weather.moods > 0 ? MOODY_SERVICES : [],
    )
    // During an upgrade, no fault comes alone.
    if (
      weather.alone.length > 0 &&
      !weather.mixed &&
      checkLatency(clients.operations, troubles, check.lines, check.fail) > 0
    )
      countFault(world, 'latency judged')
    countCopies(world, check.lines)
    if (weather.profile === RESTORES_PROFILE) {
      replaceAndRestore(cluster)
      restoreBackup(cluster, clients)
    }
    return now - weather.rage
  }
  const open = (queues?.describe() ?? '') + (cuts?.describe() ?? '')
  check.fail(`not whole ${CALM_MS} ms after the faults stopped: ${describe(cluster)}${open}`)
  return -1
}
