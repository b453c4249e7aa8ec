/**
 * Enforces two settings of a queue (invariant Q15 in README.md): `concurrency`, the maximum number of leased jobs, and
 * `rate`, which lets at most `max` jobs be handed out in any sliding window of `per_ms`. For the rate,
 * `queue.recentTakes` records when workers have taken how many jobs. Takes that are close together are merged under the
 * time of the last one, so the list stays short, and any error makes a worker wait longer rather than exceed the rate.
 *
 * A job may wait up to 1 % of the window longer than necessary. If a clock steps back by `per_ms` or 10 s, whichever is
 * longer, the count starts again. A worker that runs the jobs of a lease one after another could start them later than
 * the rate assumes, so under a rate a serial queue and a `sequential` take get one job in each lease.
 */
import type { Queue } from './types.ts'

/** A window is divided into this many slots, and the takes of one slot are merged. */
const SLOTS_PER_WINDOW = 100
/** Takes come from different servers, so their times may be out of order by this much without a wrong clock. */
const MAX_LAG_MS = 10_000

/**
 * The takes in the current window, and the `time` at which that ends. A clock that is a little behind must not open a
 * window again, so the time does not go back. But a clock that was far ahead must not stop the queue, so takes from the
 * distant future are forgotten.
 */
function inWindow({ recentTakes }: Queue, perMs: number, now: number): { time: number; takes: Queue['recentTakes'] } {
  const last = recentTakes.at(-1)?.[0] ?? now
  if (last - now >= Math.max(perMs, MAX_LAG_MS)) return { time: now, takes: [] }
  const time = Math.max(now, last)
  return { time, takes: recentTakes.filter(([at]) => at > time - perMs) }
}

const countJobs = (takes: Queue['recentTakes']): number => takes.reduce((sum, [, count]) => sum + count, 0)

/** How many jobs a `take` may get now. It may be negative after a setting was lowered. */
export function allowance(queue: Queue, now: number): number {
  const { rate, concurrency = Number.POSITIVE_INFINITY } = queue.settings
  const free = concurrency - queue.leased
  return rate === undefined ? free : Math.min(free, rate.max - countJobs(inWindow(queue, rate.per_ms, now).takes))
}

/** The earliest time at which a `take` may get a job: 0 if it may now, and infinity if a lease must end first. */
export function nextAllowed(queue: Queue, now: number): number {
  const { rate, concurrency = Number.POSITIVE_INFINITY } = queue.settings
  if (queue.leased >= concurrency) return Number.POSITIVE_INFINITY
  if (rate === undefined) return 0
  const { takes } = inWindow(queue, rate.per_ms, now)
  let left = countJobs(takes)
  let allowedAt = 0
  for (const [at, count] of takes) {
    if (left < rate.max) break
    left -= count
    allowedAt = at + rate.per_ms
  }
  return allowedAt
}

/** Records that a take has got `count` jobs. */
export function noteTake(queue: Queue, now: number, count: number): void {
  const { rate } = queue.settings
  if (rate === undefined || count === 0) return
  const { time, takes } = inWindow(queue, rate.per_ms, now)
  const slotOf = (at: number): number => Math.floor((at * SLOTS_PER_WINDOW) / rate.per_ms)
  const shared = takes.length > 0 && slotOf(takes.at(-1)![0]) === slotOf(time) ? takes.pop()![1] : 0
  queue.recentTakes = [...takes, [time, shared + count]]
}
