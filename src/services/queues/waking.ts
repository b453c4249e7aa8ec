/** Q11: when a long poll waits in the broker, and who wakes it. A lost wake only costs time (protocol/park.ts). */
import type { Park, Wakes } from '../../protocol/park.ts'
import { stockOf } from './feed.ts'
import { nextChange } from './take.ts'
import { DEAD, type Queue, type Queues } from './types.ts'

/** A broker asks again within a second, so a job that nobody has asked for in this time has no waiter, ms. */
const AWAITED_MS = 2500
const MAX_AWAITED = 20_000

const keyOfTake = ({ name }: Queue): string => `take ${name}`
const keyOfJob = ({ name }: Queue, n: number): string => `job ${n} ${name}`

export type Waking = {
  parkTake(queue: Queue, waitMs: number, now: number): Park
  parkJob(queue: Queue, n: number, waitMs: number, now: number): Park
  /** Call this after a step of the core. @returns null if there is nobody to wake */
  wakes(all: Queues, now: number): Wakes | null
}

/** What one server remembers of a queue. `awaited` has the jobs whose readers it has parked, and when. */
type Seen = { stirredAt: number; ended: number; awaited: Map<number, number> }

const endedIn = ({ done, failed, dropped, dead }: Queue): number => done + failed + dropped + dead

export function createWaking(rank: number): Waking {
  const seen = new WeakMap<Queue, Seen>()
  const seenOf = (queue: Queue): Seen => {
    if (!seen.has(queue)) seen.set(queue, { stirredAt: 0, ended: endedIn(queue), awaited: new Map() })
    return seen.get(queue)!
  }
  return {
    parkTake(queue, waitMs, now) {
      const next = nextChange(queue)
      return { key: keyOfTake(queue), waitMs, againMs: Number.isFinite(next) ? Math.max(0, next - now) : null }
    },
    parkJob(queue, n, waitMs, now) {
      const { awaited } = seenOf(queue)
      awaited.delete(n)
      for (const [other, at] of awaited) {
        if (now - at < AWAITED_MS && awaited.size < MAX_AWAITED) break
        awaited.delete(other)
      }
      awaited.set(n, now)
      return { key: keyOfJob(queue, n), waitMs, againMs: null }
    },
    wakes(all, now) {
      let wakes: Wakes | null = null
      const wake = (key: string, count: number): void => {
        wakes ??= {}
        wakes[key] = count
      }
      for (const queue of all.byName.values()) {
        const before = seenOf(queue)
        if (before.stirredAt === queue.stirredAt) continue
        before.stirredAt = queue.stirredAt
        // Only the maker of the last event wakes workers, or each job would wake one for every server.
        if (queue.stirredBy === rank && isNews(queue, now)) wake(keyOfTake(queue), workersFor(queue))
        if (before.ended === endedIn(queue)) continue
        before.ended = endedIn(queue)
        for (const n of before.awaited.keys()) {
          if (n > queue.loaded || (queue.jobs.get(n)?.place ?? DEAD) !== DEAD) continue
          before.awaited.delete(n)
          wake(keyOfJob(queue, n), MAX_AWAITED)
        }
      }
      return wakes
    },
  }
}

/** How soon a timer must end, so that a broker may not ask again in time by itself, ms. */
const SOON_MS = 1000

/** Whether a job is free now, or so soon that a parked `take` must learn of it. A new lease is no news. */
function isNews(queue: Queue, now: number): boolean {
  const next = nextChange(queue)
  return next <= now || (next < now + SOON_MS && next !== queue.deadlines.first?.until)
}

/** A worker that gets jobs wakes further ones if some are left, so too few are better than too many. */
function workersFor(queue: Queue): number {
  return queue.settings.serial ? 1 : Math.max(1, Math.ceil(stockOf(queue) / queue.appetite))
}
