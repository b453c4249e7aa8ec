/**
 * Q60: how long ago the events up to some positions happened, at least. As in retention's calendar (K14), only time
 * counts that a running server has measured, so no wall clock can add to it.
 */

/** The oldest comes first. The last is the event that has counted time last, and its age is 0. */
export type Ages = readonly (readonly [n: number, ms: number])[]

/** Two entries are merged if they are closer than this share of their age. That only delays. */
const SHARE = 1 / 100

export const lastCountOf = (ages: Ages): number => ages.at(-1)?.[0] ?? 0

/** @param elapsed the ms that a server has measured since it saw the last count */
export function withCount(ages: Ages, n: number, elapsed: number): Ages {
  const all: Ages = [...ages.map(([at, ms]) => [at, ms + elapsed] as const), [n, 0]]
  const kept = all.slice(0, 1)
  for (let at = 1; at < all.length; at++) {
    const next = all[at + 1]
    if (next === undefined || kept.at(-1)![1] - next[1] > next[1] * SHARE) kept.push(all[at]!)
  }
  return kept
}
