/**
 * Q18: how a schedule's time becomes a job. Each server whose clock has passed that time orders a *reading* of its
 * clock. When a majority has, one server orders `fire`, with the job as its follow-up. A `fire` names the schedule's
 * last change, and is one itself, so only one counts, whichever servers try. It goes by the time that the majority has
 * read, and only by readings since that change. So a clock that is far ahead uses up no times, also after it was
 * corrected.
 */
import { z } from 'zod'
import type { Data } from '../../../protocol/envelope.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { isCount } from '../../../protocol/replica.ts'
import { orderedService } from '../../define.ts'
import { PUBLICATIONS } from '../../publication.ts'
import { enqueue } from '../enqueue.ts'
import { QUEUES_LOG } from '../logs.ts'
import { hasRoomAhead } from '../room.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import { putSchedule, type Reading, type Schedule, type Schedules, UNPLACED } from './state.ts'
import { nextTime, timesAfter } from './times.ts'

const isFor = ({ n, next }: Schedule, reading: Reading | undefined): reading is Reading =>
  reading !== undefined && reading.n > n && reading.time >= next!

/**
 * @returns the time that a majority has reached, and the rank that has said so first; null if the schedule is not due
 */
function majorityFor(
  { readings }: Schedules,
  schedule: Schedule,
  ranks: readonly number[],
): { time: number; first: number } | null {
  const found = [...readings].filter(([rank, reading]) => ranks.includes(rank) && isFor(schedule, reading))
  const majority = (ranks.length >> 1) + 1
  if (found.length < majority) return null
  const latestFirst = found.map(([, { time }]) => time).sort((a, b) => b - a)
  const [first] = found.reduce((one, other) => (other[1].n < one[1].n ? other : one))
  return { time: latestFirst[majority - 1]!, first }
}

/** The line names a channel so that it expires with that. */
export const readClock = orderedService({
  name: '(read clock)',
  summary: "Says that this server's clock has passed the time of a schedule.",
  since: LEVELS.fullJobs,
  schema: z.object({ channel: z.string() }),
  log: QUEUES_LOG,
  prepare: ({ channel }, _: QueueState, { now }) => ({ body: { op: 'clock', now, channel } }),
})

export function applyClock({ n, rank, now }: QueueEvent, { queues }: QueueState): null {
  queues.schedules.readings.set(rank, { n, time: now })
  return null
}

export const fire = orderedService({
  name: '(fire)',
  summary: "Adds a schedule's job, and says its next time.",
  since: LEVELS.fullJobs,
  schema: z.object({ schedule: z.string(), ranks: z.array(z.int()) }),
  log: QUEUES_LOG,
  prepare({ schedule: name, ranks }, state: QueueState, { id, now }) {
    const { schedules } = state.queues
    const schedule = schedules.byName.get(name)
    const majority = schedule?.next == null || schedule.paused ? null : majorityFor(schedules, schedule, ranks)
    if (schedule === undefined || majority === null) return { data: {} }
    const { channel, key, timing, json, n: follows, next: due } = schedule
    const head = { op: 'fire', now, schedule: name, channel, follows, due }
    // The server that has set it may have had a wrong clock. One that was behind gives one job too early.
    const from = Math.max(schedule.last ?? 0, Math.min(schedule.setAt, majority.time))
    if (due === UNPLACED) return { body: { ...head, next: nextTime(timing, from) } }
    const { missed, next } = timesAfter(timing, due!, majority.time)
    const priority = schedule.priority && hasRoomAhead(state) ? schedule.priority : undefined
    const meta = { schedule: name, due, missed }
    const job = { channel, key, priority, with: id, schedule: name, meta, payload: new Payload(json) }
    return { body: { ...head, missed, next }, followUps: [{ log: PUBLICATIONS, body: job, service: enqueue }] }
  },
})

export function applyFire({ n, rank, body }: QueueEvent, { queues: { schedules } }: QueueState): ErrorCode | null {
  const schedule = schedules.byName.get(body.schedule as string)
  if (schedule === undefined || schedule.n !== body.follows) return 'already_exists'
  const { next: due } = schedule
  const { next } = body
  if (due === null || !(next === null || (isCount(next) && next > due))) return 'bad_request'
  putSchedule(schedules, { ...schedule, n, next, ...(due !== UNPLACED && { last: due, job: null }) })
  schedules.fired.set(rank, (schedules.fired.get(rank) ?? 0) + 1)
  return null
}

/** Each server leaves a `fire` to those before it, until they have fired nothing for this long each, ms. */
const TURN_MS = 700
const LONGEST_TURN_MS = 30_000
/** The most schedules that one server fires at a time. */
const AT_ONCE = 200
/** Counting the times that an expression has missed takes long, so a schedule that is this late counts as many. */
const LATE = { ms: 10_000, weight: 50 }

export type FiringHost = {
  rank: number
  schedules(): Schedules
  /** The ranks that count for a majority. */
  ranks(): readonly number[]
  /** Makes a request to this server's engine. It calls `then` later, whatever the outcome. */
  ask(service: string, data: Data, then: () => void): void
}

/**
 * @returns a function to call after each step of the core, and some times a second while a schedule is due. It takes
 * the agreed time and a monotonic one.
 */
export function createFiring({ rank, schedules, ranks, ask }: FiringHost): (now: number, monotonic: number) => void {
  let isReading = false
  const firing = new Set<string>()
  let weight = 0
  /** When this server first saw a majority for a schedule. Each change makes a new object. */
  const seenAt = new WeakMap<Schedule, number>()
  /** When each rank's number of fires was last seen to change. */
  const activity = new Map<number, { count: number; at: number }>()

  const isOwnTurn = (schedule: Schedule, order: readonly number[], monotonic: number): boolean => {
    if (!seenAt.has(schedule)) seenAt.set(schedule, monotonic)
    const [since, before] = [seenAt.get(schedule)!, order.slice(0, order.indexOf(rank))]
    const quietSince = Math.max(since, ...before.map((other) => activity.get(other)?.at ?? since))
    return monotonic - quietSince >= TURN_MS * before.length || monotonic - since >= LONGEST_TURN_MS
  }
  const readOwnClock = ({ channel }: Schedule): void => {
    isReading = true
    ask(readClock.name, { channel }, () => {
      isReading = false
    })
  }
  const fireOne = ({ name, timing, next }: Schedule, counted: readonly number[], now: number): void => {
    const own = 'cron' in timing && next !== UNPLACED && now - next! > LATE.ms ? LATE.weight : 1
    firing.add(name)
    weight += own
    ask(fire.name, { schedule: name, ranks: counted }, () => {
      firing.delete(name)
      weight -= own
    })
  }
  return (now, monotonic) => {
    const all = schedules()
    if ((all.coming.first?.next ?? Number.POSITIVE_INFINITY) > now) return
    for (const [other, count] of all.fired)
      if (activity.get(other)?.count !== count) activity.set(other, { count, at: monotonic })
    const counted = ranks()
    all.coming.upTo(now, (schedule) => {
      if (weight >= AT_ONCE || firing.has(schedule.name)) return
      const majority = majorityFor(all, schedule, counted)
      if (majority === null) {
        if (!isReading && !isFor(schedule, all.readings.get(rank))) readOwnClock(schedule)
      } else if (isOwnTurn(schedule, [...new Set([majority.first, ...counted, rank])], monotonic))
        fireOne(schedule, counted, now)
    })
  }
}
