/** Decides when a server reads its clock, fires or rewinds a schedule, and warns of one. */
import type { Data } from '../../../protocol/envelope.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import type { QueueState } from '../types.ts'
import { fire, isFor, isHeld, majorityFor, readClock } from './fire.ts'
import { type Problem, problemOf } from './problems.ts'
import { confirms, isInFuture, mayRewind, rewind } from './rewind.ts'
import { idOf, type Schedule, UNPLANNED } from './state.ts'
import { whyUnreadable } from './times.ts'

/** Each server leaves a `fire` to those before it, until they have fired nothing for this long each, ms. */
const TURN_MS = 700
const LONGEST_TURN_MS = 30_000
/** The most schedules that one server fires at a time. */
const AT_ONCE = 200
/** Counting the times that an expression has missed takes long, so a schedule that is this late counts as many. */
const LATE = { ms: 10_000, weight: 50 }
/** All schedules are examined in turn: so many, so often. */
const REVIEW = { schedules: 100, ms: 500 }
/** After a start, schedules are late and keys are unknown for a moment. Only wrong clocks are reported that early. */
const SETTLING_MS = 3000
const WARN_AGAIN_MS = 3_600_000

export type FiringHost = {
  rank: number
  state: QueueState
  /** The ranks that count for a majority. */
  ranks(): readonly number[]
  /** Makes a request to this server's engine. It calls `then` later, whatever the outcome. */
  ask(service: string, data: Data, then: () => void): void
  warn(schedule: Schedule, problem: Problem): void
}

/**
 * @returns a function to call after each step of the core, every second, and more often while a schedule is due. It
 * takes the agreed time and a monotonic one.
 */
export function createFiring({ rank, state, ranks, ask, warn }: FiringHost): (now: number, monotonic: number) => void {
  let isReading = false
  const firing = new Set<string>()
  let weight = 0
  /** When this server first saw a majority for a schedule. Each change makes a new object. */
  const seenAt = new WeakMap<Schedule, number>()
  /** When each rank's number of fires was last seen to change. */
  const activity = new Map<number, { count: number; at: number }>()
  const inFuture = new Set<Schedule>()
  let unreviewed: string[] = []
  let reviewAt = 0
  let settledAt: number | undefined
  let warned = { of: new Set<string>(), until: 0 }

  const isOwnTurn = (schedule: Schedule, turns: readonly number[], monotonic: number): boolean => {
    if (!seenAt.has(schedule)) seenAt.set(schedule, monotonic)
    const since = seenAt.get(schedule)!
    const before = turns.slice(0, turns.indexOf(rank))
    const quietSince = Math.max(since, ...before.map((other) => activity.get(other)?.at ?? since))
    return monotonic - quietSince >= TURN_MS * before.length || monotonic - since >= LONGEST_TURN_MS
  }
  const readOwnClock = ({ channel }: Schedule): void => {
    isReading = true
    ask(readClock.name, { channel }, () => {
      isReading = false
    })
  }
  const order = (service: string, schedule: Schedule, counted: readonly number[], now: number): void => {
    const { name, channel, timing, next } = schedule
    const own = 'cron' in timing && next !== UNPLANNED && now - next! > LATE.ms ? LATE.weight : 1
    firing.add(idOf(schedule))
    weight += own
    ask(service, { schedule: name, channel, ranks: counted }, () => {
      firing.delete(idOf(schedule))
      weight -= own
    })
  }
  const review = (now: number, monotonic: number): void => {
    const { byId } = state.queues.schedules
    settledAt ??= monotonic + SETTLING_MS
    reviewAt = monotonic + REVIEW.ms
    if (monotonic >= warned.until) warned = { of: new Set(), until: monotonic + WARN_AGAIN_MS }
    if (unreviewed.length === 0) unreviewed = [...byId.keys()]
    for (const schedule of unreviewed.splice(-REVIEW.schedules).flatMap((id) => byId.get(id) ?? [])) {
      if (state.level >= LEVELS.workflows && isInFuture(schedule, now)) inFuture.add(schedule)
      const problem = problemOf(state, schedule, now)
      if (problem === undefined || warned.of.has(`${problem.reason} ${idOf(schedule)}`)) continue
      if (monotonic < settledAt && problem.reason !== 'clock') continue
      warned.of.add(`${problem.reason} ${idOf(schedule)}`)
      warn(schedule, problem)
    }
  }
  /** A server that cannot compute the times still reads its clock, so that the others have a majority. */
  const mayOrder = (schedule: Schedule): boolean =>
    weight < AT_ONCE && !firing.has(idOf(schedule)) && whyUnreadable(schedule.timing) === null

  return (now, monotonic) => {
    if (monotonic >= reviewAt) review(now, monotonic)
    const all = state.queues.schedules
    if (inFuture.size === 0 && (all.coming.first?.next ?? Number.POSITIVE_INFINITY) > now) return
    for (const [other, count] of all.fired)
      if (activity.get(other)?.count !== count) activity.set(other, { count, at: monotonic })
    const counted = ranks()
    for (const schedule of inFuture) {
      if (all.byId.get(idOf(schedule)) !== schedule || !isInFuture(schedule, now)) inFuture.delete(schedule)
      else if (!mayRewind(all, schedule, counted, now)) {
        if (!isReading && !confirms(schedule, all.readings.get(rank), now)) readOwnClock(schedule)
      } else if (mayOrder(schedule)) order(rewind.name, schedule, counted, now)
    }
    all.coming.upTo(now, (schedule) => {
      if (weight >= AT_ONCE || firing.has(idOf(schedule)) || isHeld(state, schedule)) return
      const majority = majorityFor(all, schedule, counted)
      if (majority === null) {
        if (!isReading && !isFor(schedule, all.readings.get(rank))) readOwnClock(schedule)
      } else if (isOwnTurn(schedule, [...new Set([majority.first, ...counted, rank])], monotonic) && mayOrder(schedule))
        order(fire.name, schedule, counted, now)
    })
  }
}
