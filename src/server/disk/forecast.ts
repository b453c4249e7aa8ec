/**
 * Says when a disk will be full. Compactions make its room a saw-tooth, so only the peaks of periods are compared.
 * One burst lowers at most two peaks, so the rate is the third largest fall.
 *
 * It needs four hours of steady growth to look 36 hours ahead, and a day for a week. It does not foresee that a policy
 * will begin to remove data.
 */

export const HOUR_MS = 3_600_000

/** An hour since 1970, and the most bytes that producers had left in it. */
export type Sample = [hour: number, headroom: number]

/** Short periods notice a new backlog soon, but say nothing about the far future. All times are in hours. */
const SCALES = [
  { hours: 24, periods: 8, reach: Number.POSITIVE_INFINITY },
  { hours: 6, periods: 4, reach: 8 * 24 },
  { hours: 1, periods: 4, reach: 36 },
]
const KEPT_HOURS = 8 * 24

/** Samples from the future go, because the clock was wrong. */
export function withSample(samples: readonly Sample[], hour: number, headroom: number): Sample[] {
  const peak = Math.max(headroom, samples.find(([at]) => at === hour)?.[1] ?? headroom)
  return [...samples.filter(([at]) => at < hour && at > hour - KEPT_HOURS), [hour, peak]]
}

/** @returns the ms from the last sample until no headroom is left, or null if the disk does not keep filling */
export function forecast(samples: readonly Sample[]): number | null {
  const hours = Math.min(...SCALES.map((scale) => hoursLeft(samples, scale) ?? Number.POSITIVE_INFINITY))
  return Number.isFinite(hours) ? Math.round(hours * HOUR_MS) : null
}

function hoursLeft(samples: readonly Sample[], { hours, periods, reach }: (typeof SCALES)[number]): number | null {
  const [now = 0, latest = 0] = samples.at(-1) ?? []
  const within = (fromAge: number, length: number): number[] =>
    samples.flatMap(([at, headroom]) => (now - at >= fromAge && now - at < fromAge + length ? headroom : []))
  // The newest come first. A period counts if the samples began before it, and a server ran in it.
  const peaks = Array.from({ length: periods }, (_, index) => index * hours)
    .map((age) => ({ age, peak: Math.max(...within(age, hours)) }))
    .filter(({ age, peak }) => Number.isFinite(peak) && now - samples[0]![0] >= age + hours - 1)
  if (peaks.length < 4) return null
  // A fall within the range of the two days before is a tooth of the saw.
  if (hours < 24 && latest >= Math.min(...within(periods * hours, 48))) return null
  const fall = (newer: number, older: number): number =>
    (peaks[older]!.peak - peaks[newer]!.peak) / (peaks[older]!.age - peaks[newer]!.age)
  const falls = peaks.slice(1).map((_, index) => fall(index, index + 1))
  // It must also fall overall, and must not have stopped for longer than a weekend.
  const rate = Math.min(falls.toSorted((a, b) => b - a)[2]!, fall(0, falls.length), Math.max(...falls.slice(0, 3)))
  const left = Math.max(0, Math.min(...within(0, hours))) / rate
  return rate > 0 && fall(0, 3) > 0 && left <= reach ? left : null
}
