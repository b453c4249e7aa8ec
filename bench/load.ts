/** Keeps a number of calls in flight for some time, and measures how long each takes. */
import { Took } from './driver.ts'

export type Measured = {
  perSecond: number
  seconds: number
  calls: number
  failed: number
  /** The message of the first failure. */
  error?: string
  /** Milliseconds, ascending. */
  latencies: Float64Array
}

const MAX_LATENCIES = 5_000_000

/**
 * Keeps `inFlight` calls under way for `seconds`, then waits for the last ones.
 * @param call makes the i-th call; each lane has one in flight at a time
 * @param most ends the load early, after this many calls
 */
export async function measureCalls(
  call: (i: number, lane: number) => Promise<unknown>,
  inFlight: number,
  seconds: number,
  most = Number.POSITIVE_INFINITY,
): Promise<Measured> {
  const latencies = new Float64Array(MAX_LATENCIES)
  let calls = 0
  let failed = 0
  let error: string | null = null
  let next = 0
  const begun = performance.now()
  const end = begun + seconds * 1000
  const runLane = (lane: number): Promise<void> =>
    new Promise((resolve) => {
      const again = (): void => {
        const at = performance.now()
        if (at >= end || next >= most) return resolve()
        const done = (result: unknown): void => {
          if (calls < MAX_LATENCIES) latencies[calls] = result instanceof Took ? result.ms : performance.now() - at
          calls++
          again()
        }
        call(next++, lane).then(done, (reason: unknown) => {
          error ??= reason instanceof Error ? reason.message : String(reason)
          failed++
          // Not immediately: calls that fail at once would block the event loop.
          setImmediate(again)
        })
      }
      again()
    })
  await Promise.all(Array.from({ length: inFlight }, (_, lane) => runLane(lane)))
  const took = (performance.now() - begun) / 1000
  const taken = latencies.subarray(0, Math.min(calls, MAX_LATENCIES)).sort()
  return { perSecond: calls / took, seconds: took, calls, failed, ...(error !== null && { error }), latencies: taken }
}

/** @param sorted ascending  @param part 0.5 for the median */
export const percentile = (sorted: Float64Array, part: number): number =>
  sorted.length === 0 ? Number.NaN : sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))]!
