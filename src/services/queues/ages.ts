/**
 * A short list that gives a lower bound for the age of an event from its position, which is its number in the cluster's
 * order of events. dead-expiry.ts uses it to decide whether a dead job is old enough to be dropped (invariant Q60 in
 * README.md).
 *
 * From time to time, a server reports in an event how much time it has measured since the previous report; such a
 * report is a *count*. Only measured time adds to the ages, so a wall clock that jumps ahead cannot expire jobs early.
 */

/** Each entry says that the events up to position `n` are at least `ms` old. The last entry is the newest count. */
export type Ages = readonly (readonly [n: number, ms: number])[]

/** An entry is left out if its neighbours differ by at most this fraction of their age. That only delays an expiry. */
const AGE_RESOLUTION = 1 / 100

/** The position of the newest count, or 0. */
export const lastCountOf = (ages: Ages): number => ages.at(-1)?.[0] ?? 0

/**
 * Adds the count at position `n`, makes all earlier entries older, and thins out the list so that it stays short.
 * @param elapsedMs the time that a server has measured since it saw the previous count
 */
export function withCount(ages: Ages, n: number, elapsedMs: number): Ages {
  const aged: Ages = [...ages.map(([position, ms]) => [position, ms + elapsedMs] as const), [n, 0]]
  const kept = aged.slice(0, 1)
  for (let at = 1; at < aged.length; at++) {
    const next = aged[at + 1]
    if (next === undefined || kept.at(-1)![1] - next[1] > next[1] * AGE_RESOLUTION) kept.push(aged[at]!)
  }
  return kept
}
