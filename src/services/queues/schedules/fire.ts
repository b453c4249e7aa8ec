/**
 * Q18: how a schedule's time becomes a job. Each server whose clock has passed that time orders a *reading* of its
 * clock. When a majority has, one server orders `fire`, with the job as its follow-up. A `fire` names the schedule's
 * last change, and is one itself, so only one counts, whichever servers try. It goes by the time that the majority has
 * read, and only by readings since that change. So a clock that is far ahead uses up no times, also after it was
 * corrected.
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { isCount } from '../../../protocol/replica.ts'
import { orderedService } from '../../define.ts'
import { PUBLICATIONS } from '../../publication.ts'
import { lastCountOf, withCount } from '../ages.ts'
import { enqueue } from '../enqueue.ts'
import { QUEUES_LOG } from '../logs.ts'
import { jobUsingName } from '../names.ts'
import { hasCapacityForUrgent } from '../shares.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import { mayFire, standingOf } from './owners.ts'
import { cursorAt, cursorToReturnTo, JUMP_MS } from './rewind.ts'
import { awaitedQueue, dedupeOf, queuesOf } from './runs.ts'
import {
  type Cursor,
  findSchedule,
  namesOf,
  putSchedule,
  type Reading,
  type Schedule,
  type Schedules,
  type Span,
  UNPLANNED,
} from './state.ts'
import { nextTime, type Time, timesAfter } from './times.ts'

export const isFor = ({ n, next }: Schedule, reading: Reading | undefined): reading is Reading =>
  reading !== undefined && reading.n > n && reading.time >= next!

/**
 * @returns the time that a majority has reached, and the rank that has said so first; null if the schedule is not due
 */
export function majorityFor(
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

/** The line names a channel so that it expires with that. `since` and `elapsed` count time for dead jobs (Q60). */
export const readClock = orderedService({
  name: '(read clock)',
  summary: "Says what this server's clock shows, for a schedule that is due or ahead.",
  since: LEVELS.fullJobs,
  schema: z.object({ channel: z.string(), since: z.int().optional(), elapsed: z.int().optional() }),
  log: QUEUES_LOG,
  prepare: (request, _: QueueState, { now }) => ({ body: { op: 'clock', now, ...request } }),
})

export function applyClock({ n, rank, now, body }: QueueEvent, { queues, level }: QueueState): null {
  // Of several servers that have measured the same time, only the first counts.
  if (level >= LEVELS.ageing && body.since === lastCountOf(queues.ages) && isCount(body.elapsed))
    queues.ages = withCount(queues.ages, n, body.elapsed)
  queues.schedules.readings.set(rank, { n, time: now })
  return null
}

/**
 * Q51: a schedule with `dedupe_until` does not fire while a job holds its name, or its channel has no queue.
 * A channel without a queue keeps no names, so its messages would pile up.
 */
function awaitsName(state: QueueState, schedule: Schedule): boolean {
  const dedupe = dedupeOf(schedule)
  if (dedupe === undefined) return false
  return queuesOf(state.queues, schedule).length === 0 || jobUsingName(state, schedule.channel, dedupe) !== 0
}

const awaitsJobs = (state: QueueState, schedule: Schedule): boolean =>
  awaitedQueue(state.queues, schedule) !== undefined || awaitsName(state, schedule)

/** Whether a schedule may add no job now, whatever the time. */
export function isHeld(state: QueueState, schedule: Schedule): boolean {
  if (schedule.next === UNPLANNED) return false
  const all = state.queues
  return !mayFire(standingOf(all.schedules, schedule)) || awaitsJobs(state, schedule)
}

/** Q52: another job may take the name between a `fire` and its follow-up, which then has no effect. */
const spanOf = ({ owed }: Schedule, due: number, missed: number): Span =>
  owed === undefined ? { due, missed } : { due: owed.due, missed: owed.missed + 1 + missed }

export const fire = orderedService({
  name: '(fire)',
  summary: "Adds a schedule's job, and says its next time.",
  since: LEVELS.fullJobs,
  schema: z.object({ schedule: z.string(), channel: z.string(), ranks: z.array(z.int()) }),
  log: QUEUES_LOG,
  prepare({ ranks, ...named }, state: QueueState, { id, now }) {
    const { schedules } = state.queues
    const schedule = findSchedule(schedules, named)
    const majority = schedule?.next == null || schedule.paused ? null : majorityFor(schedules, schedule, ranks)
    if (schedule === undefined || majority === null || isHeld(state, schedule)) return { data: {} }
    const { name, channel, key, until, timing, json, n: follows, local } = schedule
    const due = schedule.next!
    const { time } = majority
    const head = { op: 'fire', now, ...namesOf(schedule, state.level), follows }
    const cursorFor = (next: Time | null, since: number): Cursor =>
      state.level < LEVELS.workflows ? { next: next?.time ?? null } : cursorAt(next, since)
    // The server that has set it may have had a wrong clock. One that was behind gives one job too early.
    const from = Math.max(schedule.last ?? 0, Math.min(schedule.setAt, time))
    if (due === UNPLANNED) return { body: { ...head, due, ...cursorFor(nextTime(timing, from), from) } }
    const left = cursorToReturnTo(schedule, time)
    if (left !== undefined) return { body: { ...head, op: 'move', ...left } }
    const { missed, next } = timesAfter(timing, { time: due, local }, time)
    const since = missed > 0 && time - due > JUMP_MS ? time : (schedule.since ?? due)
    const priority = schedule.priority && hasCapacityForUrgent(state, channel) ? schedule.priority : undefined
    const meta = { schedule: name, ...spanOf(schedule, due, missed) }
    const naming = until && { dedupe: dedupeOf(schedule), dedupe_until: until }
    const job = { channel, key, ...naming, priority, with: id, schedule: name, meta, payload: new Payload(json) }
    return {
      body: { ...head, due, missed, ...cursorFor(next, since) },
      followUps: [{ log: PUBLICATIONS, body: job, service: enqueue }],
    }
  },
})

export function applyFire({ n, rank, body }: QueueEvent, state: QueueState): ErrorCode | null {
  const { queues, level } = state
  const { schedules } = queues
  const schedule = findSchedule(schedules, body)
  if (schedule === undefined || schedule.n !== body.follows) return 'already_exists'
  const { next: due } = schedule
  const { next, missed } = body
  if (due === null || !(next === null || (isCount(next) && next > due))) return 'bad_request'
  if (due !== UNPLANNED && awaitsJobs(state, schedule)) return 'full'
  const [local, since] = [body.local, body.since].map((time) =>
    level >= LEVELS.workflows && isCount(time) ? time : undefined,
  )
  const left = due < (schedule.left?.since ?? 0) ? schedule.left : undefined
  const owed = schedule.until && isCount(missed) ? spanOf(schedule, due, missed) : undefined
  putSchedule(schedules, {
    ...schedule,
    n,
    next,
    local,
    since,
    left,
    ...(due !== UNPLANNED && { last: due, job: null, owed }),
  })
  schedules.fired.set(rank, (schedules.fired.get(rank) ?? 0) + 1)
  return null
}
