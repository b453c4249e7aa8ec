/**
 * Runs many seeds on all cores. Each worker thread takes the next seed when it is ready, and the main thread collects the
 * results.
 */
import { availableParallelism } from 'node:os'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { type RunOptions, runSeed } from './cluster/cluster.ts'
import { nameOf } from './weather/weather.ts'

/**
 * Nearly all objects of a simulation live for milliseconds. With a large young generation, few of them are copied before they
 * die.
 */
const YOUNG_MB = 64
/** Node keeps the HTTP parser of each simulated connection that is left open, and with it all memory of its seed. */
const SEEDS_PER_THREAD = 50

/** The result of a seed; it has the trace only if the seed failed. */
export type Result = {
  seed: number
  profile: string
  servers: number
  failures: readonly string[]
  /** Whether the first failure comes from the code under test, and not from a check. */
  crashed: boolean
  trace: readonly string[]
  faults: ReadonlyMap<string, number>
  positions: number
  acknowledged: number
  virtualMs: number
  wholeAfterMs: number
}

export type Plan = RunOptions & {
  from: number
  seeds: number
  /** No seed is started after this many ms of real time. */
  limitMs?: number
  /** The number of threads; by default one per core. */
  jobs?: number
  /** Starts no further seed once one has failed. */
  stopAtFailure?: boolean
}

/** Whether a profile is one of sim/amqp. That folder is loaded only then, because it replaces Node's timers. */
export const isAmqp = (profile: string | undefined): boolean => /^amqp\b/.test(profile ?? '')

export async function runOne(seed: number, options: RunOptions): Promise<Result> {
  if (isAmqp(options.profile)) {
    const outcome = await (await import('./amqp/run.ts')).runAmqpSeed(seed, options.profile, options.rage)
    return { ...outcome, seed, trace: outcome.failures.length > 0 || options.trace ? outcome.trace : [] }
  }
  const { weather, failures, crashed, trace, faults, positions, acknowledged, virtualMs, wholeAfterMs } = runSeed(
    seed,
    options,
  )
  const profile = nameOf(weather)
  const { servers } = weather
  const kept = failures.length > 0 ? trace : []
  return {
    seed,
    profile,
    servers,
    failures,
    crashed,
    trace: kept,
    faults,
    positions,
    acknowledged,
    virtualMs,
    wholeAfterMs,
  }
}

/**
 * Runs the seeds of a plan; resolves when all are done.
 * @param onResult takes each result, in the order in which the seeds end
 */
export async function runSeeds(plan: Plan, onResult: (result: Result) => void): Promise<void> {
  const {
    from,
    seeds,
    limitMs = Number.POSITIVE_INFINITY,
    jobs = availableParallelism(),
    stopAtFailure,
    ...options
  } = plan
  const begun = performance.now()
  let next = from
  const hasNext = (): boolean => next < from + seeds && performance.now() - begun < limitMs
  const runThread = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MB }
      const worker = new Worker(new URL(import.meta.url), { workerData: options, resourceLimits })
      let left = SEEDS_PER_THREAD
      const give = (): void => worker.postMessage(left-- > 0 && hasNext() ? next++ : null)
      worker.on('message', (result: Result) => {
        onResult(result)
        if (stopAtFailure && result.failures.length > 0) next = from + seeds
        give()
      })
      worker.on('error', reject)
      worker.on('exit', () => resolve())
      give()
    })
  const work = async (): Promise<void> => {
    while (hasNext()) await runThread()
  }
  await Promise.all(Array.from({ length: Math.min(jobs, seeds) }, work))
}

if (!isMainThread && parentPort !== null) {
  const port = parentPort
  port.on('message', async (seed: number | null) => {
    if (seed === null) port.close()
    else port.postMessage(await runOne(seed, workerData as RunOptions))
  })
}
