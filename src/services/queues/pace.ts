/**
 * Q15: how many jobs a queue's `rate` and `concurrency` let out. A queue remembers when it has handed out how many.
 * Takes that are close together share the time of the last one, so the list stays short, and errs towards waiting.
 */
import type { Queue } from './types.ts'

/** The parts of a window that the list tells apart. */
const SLOTS = 100
/** The times of takes may differ this much without a wrong clock, ms. */
const LAG_MS = 10_000

/** A clock that is a little behind must not open a window again. One that was far ahead must not stop the queue. */
function inWindow({ recentTakes }: Queue, perMs: number, now: number): { time: number; takes: Queue['recentTakes'] } {
  const last = recentTakes.at(-1)?.[0] ?? now
  if (last - now >= Math.max(perMs, LAG_MS)) return { time: now, takes: [] }
  const time = Math.max(now, last)
  return { time, takes: recentTakes.filter(([at]) => at > time - perMs) }
}

const countOf = (takes: Queue['recentTakes']): number => takes.reduce((sum, [, count]) => sum + count, 0)

/** How many jobs a `take` may get now. It may be negative after a setting was lowered. */
export function allowance(queue: Queue, now: number): number {
  const { rate, concurrency = Number.POSITIVE_INFINITY } = queue.settings
  const free = concurrency - queue.leased
  return rate === undefined ? free : Math.min(free, rate.max - countOf(inWindow(queue, rate.per_ms, now).takes))
}

/** The earliest time at which a `take` may get a job: 0 if it may now, and infinity if a lease must end first. */
export function nextAllowed(queue: Queue, now: number): number {
  const { rate, concurrency = Number.POSITIVE_INFINITY } = queue.settings
  if (queue.leased >= concurrency) return Number.POSITIVE_INFINITY
  if (rate === undefined) return 0
  const { takes } = inWindow(queue, rate.per_ms, now)
  let left = countOf(takes)
  let from = 0
  for (const [at, count] of takes) {
    if (left < rate.max) break
    left -= count
    from = at + rate.per_ms
  }
  return from
}

export function noteTake(queue: Queue, now: number, count: number): void {
  const { rate } = queue.settings
  if (rate === undefined || count === 0) return
  const { time, takes } = inWindow(queue, rate.per_ms, now)
  const slotOf = (at: number): number => Math.floor((at * SLOTS) / rate.per_ms)
  const shared = takes.length > 0 && slotOf(takes.at(-1)![0]) === slotOf(time) ? takes.pop()![1] : 0
  queue.recentTakes = [...takes, [time, shared + count]]
}
