/**
 * Slows the thread of builds and surveys while the server is busy and the machine has no CPU time to spare. A low
 * priority would not do that: Linux shares the CPU among sessions and containers first, and each server has its own.
 */
import { cpus } from 'node:os'
import { sumOf } from '../../platform/metrics/histogram.ts'
import { hasLimits, type Storage } from '../../protocol/storage.ts'
import type { SchedulerInputs } from '../../store/compaction/scheduler.ts'
import { PACES } from '../../store/compaction/timing.ts'

const LOOK_MS = 200
/** The server is busy if its event loop works for this share of the time. */
const BUSY_SHARE = 0.2
const SPARE_CORES = 0.5
const LONGEST_REST_MS = 1000
const BUILD_REST = 19
/** For lines that have gathered because nothing could go. They are many, and the servers' patience is limited. */
const LONG_BUILD_REST = 3
const BACKLOG_BYTES = 2 * PACES.piece

/**
 * How long a build rests for each ms of work while CPU time is short. It does not rest if the disk is full, an erasure
 * is open, the last compaction took too long, another server waits for this one, or builds fall behind the writes.
 * @param begun what the server saw when the build began
 * @param grown the bytes that the live files have after the snapshot now
 */
export function restOfBuild(
  storage: Storage,
  begun: Pick<SchedulerInputs, 'snapshot' | 'grown' | 'exceedsLimit'>,
  grown: number,
  isFull: boolean,
): number {
  // What was written without the present policies says nothing about the speed of builds.
  const isRuledAsBefore = storage.ruledAt === 0 || storage.ruledAt < (begun.snapshot?.manifest.position ?? 0)
  const isRoutine = hasLimits(storage.policies) && isRuledAsBefore
  const isLong = isRoutine && begun.grown > BACKLOG_BYTES
  const hasLagged = isLong && (begun.exceedsLimit?.(storage.policies) ?? true)
  // The switch must copy what is written meanwhile.
  const mostMeanwhile = isRoutine ? Math.min(BACKLOG_BYTES, begun.grown) / 4 : Math.max(BACKLOG_BYTES, begun.grown)
  const isLagging = grown - begun.grown > mostMeanwhile
  const isAwaited = storage.open.length > 0 || storage.misses > 0 || storage.pending?.built.length !== 0
  if (isFull || isAwaited || hasLagged || isLagging) return 0
  return isLong ? LONG_BUILD_REST : BUILD_REST
}

/** Its one number is how long the thread rests for each ms of work. Both threads see the same memory. */
export type Pace = Int32Array

export const createPace = (): Pace => new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

/** The share of the time in which the event loop has worked, and how many cores were idle. */
export type Load = { busy: number; idleCores: number }

/** @returns a function that gives the load since its last call */
function watchLoad(): () => Load {
  const look = () => ({
    at: performance.now(),
    active: performance.eventLoopUtilization().active,
    idle: sumOf(cpus().map(({ times }) => times.idle)),
  })
  let last = look()
  return () => {
    const before = last
    last = look()
    const ms = last.at - before.at
    return { busy: (last.active - before.active) / ms, idleCores: (last.idle - before.idle) / ms }
  }
}

/**
 * Sets the pace from the main thread, until the returned function is called.
 * @param rest the pace while CPU time is short
 */
export function keepPace(pace: Pace, rest: () => number, load: () => Load = watchLoad()): () => void {
  const timer = setInterval(() => {
    const { busy, idleCores } = load()
    Atomics.store(pace, 0, busy >= BUSY_SHARE && idleCores < SPARE_CORES ? rest() : 0)
    if (Atomics.load(pace, 0) === 0) Atomics.notify(pace, 0)
  }, LOOK_MS).unref()
  return () => clearInterval(timer)
}

/** @returns a function for the worker thread, which blocks it in proportion to its work since the last call */
export function followPace(pace: Pace): () => void {
  let workedFrom = performance.now()
  return () => {
    const rest = Atomics.load(pace, 0)
    if (rest > 0) Atomics.wait(pace, 0, rest, Math.min(rest * (performance.now() - workedFrom), LONGEST_REST_MS))
    workedFrom = performance.now()
  }
}
