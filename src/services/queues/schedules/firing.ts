/**
 * The background task with which each server drives the schedules. For a schedule that is due, the server first stores
 * a *reading* of its clock. Once a majority of readings agrees, the servers take turns to *fire* the schedule, that is,
 * to add its job; usually the first one succeeds, and the others do nothing. The task also reviews all schedules in
 * rotation, to warn of their problems and to *rewind* those that wrong clocks have moved into the future. It only makes
 * requests; fire.ts and rewind.ts decide their effects.
 *
 * The server that first found a schedule due has the first turn, the next server steps in after 0.7 s in which the
 * first has fired nothing, the third after 1.4 s, and so on.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { QueueState } from '../types.ts'
import { confirmsDue, fire, majorityFor, mustNotFire, readClock } from './fire.ts'
import { type Problem, problemOf } from './problems.ts'
import { confirmsTime, isInFuture, mayRewind, rewind } from './rewind.ts'
import { idOf, type Schedule, UNPLANNED } from './state.ts'
import { whyUnreadable } from './times.ts'

/** A server waits this long for each server that is before it in turn, counted from the last fire by any of them. */
const TURN_MS = 700
/** After this time, a server fires a schedule whatever the others do. */
const LONGEST_TURN_MS = 30_000
/** Limits the requests that one server has in flight. An ordinary request has the weight 1. */
const MAX_FIRING_WEIGHT = 200
/** Counting the missed times of a cron expression is slow, so a schedule that is this late has a higher weight. */
const LATE = { ms: 10_000, weight: 50 }
/** All schedules are reviewed in rotation: this many at a time, at this interval. */
const REVIEW = { schedules: 100, ms: 500 }
/** After a start, schedules are late and client keys are unknown for this long. Only wrong clocks are reported then. */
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
 * @returns a function to call after each step of the core, every second, and more often while a schedule is due. `now`
 * is the time on which the servers agree, and `monotonic` is this server's own timer.
 */
export function createFiring({ rank, state, ranks, ask, warn }: FiringHost): (now: number, monotonic: number) => void {
  let isReading = false
  const idsInFlight = new Set<string>()
  let weightInFlight = 0
  /** When this server first saw a majority for a schedule. A changed schedule is a new object, and so starts anew. */
  const seenAt = new WeakMap<Schedule, number>()
  /** When each rank's number of fires was last seen to change. */
  const activity = new Map<number, { count: number; at: number }>()
  /** The schedules that a review has found to be ahead of the clocks, and that await their rewind. */
  const inFuture = new Set<Schedule>()
  let unreviewed: string[] = []
  let reviewAt = 0
  let settledAt: number | undefined
  let warned = { of: new Set<string>(), until: 0 }

  const isOwnTurn = (schedule: Schedule, turns: readonly number[], monotonic: number): boolean => {
    if (!seenAt.has(schedule)) seenAt.set(schedule, monotonic)
    const since = seenAt.get(schedule)!
    const earlierRanks = turns.slice(0, turns.indexOf(rank))
    const quietSince = Math.max(since, ...earlierRanks.map((other) => activity.get(other)?.at ?? since))
    return monotonic - quietSince >= TURN_MS * earlierRanks.length || monotonic - since >= LONGEST_TURN_MS
  }
  const readOwnClock = ({ channel }: Schedule): void => {
    isReading = true
    ask(readClock.name, { channel }, () => {
      isReading = false
    })
  }
  const order = (service: string, schedule: Schedule, votingRanks: readonly number[], now: number): void => {
    const { name, channel, timing, next } = schedule
    const ownWeight = 'cron' in timing && next !== UNPLANNED && now - next! > LATE.ms ? LATE.weight : 1
    idsInFlight.add(idOf(schedule))
    weightInFlight += ownWeight
    ask(service, { schedule: name, channel, ranks: votingRanks }, () => {
      idsInFlight.delete(idOf(schedule))
      weightInFlight -= ownWeight
    })
  }
  const review = (now: number, monotonic: number): void => {
    const { byId } = state.queues.schedules
    settledAt ??= monotonic + SETTLING_MS
    reviewAt = monotonic + REVIEW.ms
    if (monotonic >= warned.until) warned = { of: new Set(), until: monotonic + WARN_AGAIN_MS }
    if (unreviewed.length === 0) unreviewed = [...byId.keys()]
    for (const schedule of unreviewed.splice(-REVIEW.schedules).flatMap((id) => byId.get(id) ?? [])) {
      if (isInFuture(schedule, now)) inFuture.add(schedule)
      const problem = problemOf(state, schedule, now)
      if (problem === undefined || warned.of.has(`${problem.reason} ${idOf(schedule)}`)) continue
      if (monotonic < settledAt && problem.reason !== 'clock') continue
      warned.of.add(`${problem.reason} ${idOf(schedule)}`)
      warn(schedule, problem)
    }
  }
  /** A server that cannot compute the times still reads its clock, so that the others have a majority. */
  const mayOrder = (schedule: Schedule): boolean =>
    weightInFlight < MAX_FIRING_WEIGHT && !idsInFlight.has(idOf(schedule)) && whyUnreadable(schedule.timing) === null

  return (now, monotonic) => {
    if (monotonic >= reviewAt) review(now, monotonic)
    const schedules = state.queues.schedules
    if (inFuture.size === 0 && (schedules.coming.first?.next ?? Number.POSITIVE_INFINITY) > now) return
    for (const [other, count] of schedules.fired)
      if (activity.get(other)?.count !== count) activity.set(other, { count, at: monotonic })
    const votingRanks = ranks()
    // A rewind needs recent readings from a majority. Until they exist, this server contributes its own, once.
    for (const schedule of inFuture) {
      if (schedules.byId.get(idOf(schedule)) !== schedule || !isInFuture(schedule, now)) inFuture.delete(schedule)
      else if (!mayRewind(schedules, schedule, votingRanks, now)) {
        if (!isReading && !confirmsTime(schedule, schedules.readings.get(rank), now)) readOwnClock(schedule)
      } else if (mayOrder(schedule)) order(rewind.name, schedule, votingRanks, now)
    }
    // The same for the due schedules: first a reading, then, with a majority and in this server's turn, the `fire`.
    schedules.coming.upTo(now, (schedule) => {
      if (weightInFlight >= MAX_FIRING_WEIGHT || idsInFlight.has(idOf(schedule)) || mustNotFire(state, schedule)) return
      const majority = majorityFor(schedules, schedule, votingRanks)
      if (majority === null) {
        if (!isReading && !confirmsDue(schedule, schedules.readings.get(rank))) readOwnClock(schedule)
      } else if (
        isOwnTurn(schedule, [...new Set([majority.first, ...votingRanks, rank])], monotonic) &&
        mayOrder(schedule)
      )
        order(fire.name, schedule, votingRanks, now)
    })
  }
}
