/** Counts durations in fixed buckets. An observation is a few comparisons and two additions, and allocates nothing. */

/** The upper bounds of the buckets. One more bucket takes everything above. */
export const BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2, 3, 5, 7.5, 10, 15, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
]

export type Histogram = { counts: number[]; sumMs: number }

export const createHistogram = (): Histogram => ({ counts: [...BOUNDS_MS.map(() => 0), 0], sumMs: 0 })

/** @param times how many things took this long: the requests of a batch, for example */
export function observe(histogram: Histogram, ms: number, times = 1): void {
  let bucket = 0
  while (bucket < BOUNDS_MS.length && ms > BOUNDS_MS[bucket]!) bucket++
  histogram.counts[bucket]! += times
  histogram.sumMs += ms * times
}

export const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, number) => sum + number, 0)

/**
 * Estimates a quantile as Prometheus does: the durations in a bucket are taken to be evenly spread.
 * @param share above 0 and at most 1
 * @returns ms; null if nothing was counted
 */
export function quantile(counts: readonly number[], share: number): number | null {
  let rest = sumOf(counts) * share
  if (rest === 0) return null
  for (const [bucket, upper] of BOUNDS_MS.entries()) {
    const lower = BOUNDS_MS[bucket - 1] ?? 0
    if (rest <= counts[bucket]!) return lower + ((upper - lower) * rest) / counts[bucket]!
    rest -= counts[bucket]!
  }
  return BOUNDS_MS.at(-1)!
}
