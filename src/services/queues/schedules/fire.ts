/**
 * Turns a schedule's due time into exactly one job, which is called *firing* (invariant Q18 in ../README.md). Each
 * server whose clock has passed that time stores a *reading* of its clock as an event. When a majority has done so, one
 * server stores a `fire` event, with the job as its follow-up.
 *
 * A `fire` names the position of the schedule's last change in `follows`, and is itself such a change. So only one
 * counts if several servers try. It uses the time that the majority has reached, by readings since that change, so a
 * clock that is far ahead uses up no times, even after it was corrected. firing.ts decides when to make these events.
 *
 * For example, a schedule is due at 12:00:00, and three servers read 12:00:01, 12:00:02 and, wrongly, 18:00. The
 * majority has reached 12:00:02. `prepare` builds an event on one server, and the `apply` functions run on all servers.
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { isCount } from '../../../protocol/replica.ts'
import { orderedService } from '../../define.ts'
import { PUBLICATIONS } from '../../publication.ts'
import { hasCapacityForUrgent } from '../admission.ts'
import { lastCountOf, withCount } from '../ages.ts'
import { jobUsingName } from '../dedupe-names.ts'
import { enqueue } from '../enqueue.ts'
import { QUEUES_LOG } from '../logs.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import { mayFire, standingOf } from './owners.ts'
import { cursorAt, cursorToReturnTo, JUMP_MS } from './rewind.ts'
import { awaitedQueue, dedupeOf, queuesOf } from './runs.ts'
import {
  findSchedule,
  namesOf,
  putSchedule,
  type Reading,
  type Schedule,
  type Schedules,
  type Span,
  UNPLANNED,
} from './state.ts'
import { nextTime, timesAfter } from './times.ts'

/** Whether a reading is newer than the schedule's last change, and has reached the schedule's next time. */
export const confirmsDue = ({ n, next }: Schedule, reading: Reading | undefined): reading is Reading =>
  reading !== undefined && reading.n > n && reading.time >= next!

/**
 * The time that a majority of the servers has reached, and the rank of the server that first found the schedule due.
 * @returns null if no majority has found it due
 */
export function majorityFor(
  { readings }: Schedules,
  schedule: Schedule,
  ranks: readonly number[],
): { time: number; first: number } | null {
  const confirming = [...readings].filter(([rank, reading]) => ranks.includes(rank) && confirmsDue(schedule, reading))
  const majority = (ranks.length >> 1) + 1
  if (confirming.length < majority) return null
  const latestFirst = confirming.map(([, { time }]) => time).sort((a, b) => b - a)
  const [first] = confirming.reduce((earliest, other) => (other[1].n < earliest[1].n ? other : earliest))
  return { time: latestFirst[majority - 1]!, first }
}

/**
 * The event names a channel, so that it expires with that channel's messages. `since` and `elapsed` serve another
 * purpose: they report how much time a server has measured, by which dead jobs expire (Q60).
 */
export const readClock = orderedService({
  name: '(read clock)',
  summary: "Says what this server's clock shows, for a schedule that is due or ahead.",
  schema: z.object({ channel: z.string(), since: z.int().optional(), elapsed: z.int().optional() }),
  log: QUEUES_LOG,
  prepare: (request, _: QueueState, { now }) => ({ body: { op: 'clock', now, ...request } }),
})

export function applyClock({ n, rank, now, body }: QueueEvent, { queues }: QueueState): null {
  // Of several servers that have measured the same time, only the first counts.
  if (body.since === lastCountOf(queues.ages) && isCount(body.elapsed))
    queues.ages = withCount(queues.ages, n, body.elapsed)
  queues.schedules.readings.set(rank, { n, time: now })
  return null
}

/**
 * A schedule with `dedupe_until` does not fire while a job reserves its `dedupe` name (Q51). It also does not fire
 * while its channel has no queue: such a channel remembers no names, so the messages would pile up.
 */
function awaitsName(state: QueueState, schedule: Schedule): boolean {
  const dedupe = dedupeOf(schedule)
  if (dedupe === undefined) return false
  return queuesOf(state.queues, schedule).length === 0 || jobUsingName(state, schedule.channel, dedupe) !== 0
}

/** Whether the schedule must wait for earlier jobs: by `overlap: false`, for too long a backlog, or for its name. */
const awaitsJobs = (state: QueueState, schedule: Schedule): boolean =>
  awaitedQueue(state.queues, schedule) !== undefined || awaitsName(state, schedule)

/**
 * Whether a schedule may add no job now, whatever the time: its owner's key may not send, or it awaits earlier jobs. An
 * UNPLANNED schedule is never stopped, because its first `fire` only computes its first time.
 */
export function mustNotFire(state: QueueState, schedule: Schedule): boolean {
  if (schedule.next === UNPLANNED) return false
  const allQueues = state.queues
  return !mayFire(standingOf(allQueues.schedules, schedule)) || awaitsJobs(state, schedule)
}

/**
 * The times that the next job stands for. They include the *owed* ones, which fired earlier but got no job, because
 * another job took the `dedupe` name between the `fire` and its follow-up (Q52).
 */
const spanOf = ({ owed }: Schedule, due: number, missed: number): Span =>
  owed === undefined ? { due, missed } : { due: owed.due, missed: owed.missed + 1 + missed }

/** A workflow is reached by its id, so it gets one such as `nightly 2027-01-09T03:00Z`. */
function idOfWorkflow({ queues }: QueueState, schedule: Schedule, due: number): { dedupe: string } | undefined {
  if (!queuesOf(queues, schedule).some(({ isWorkflow }) => isWorkflow)) return undefined
  return { dedupe: `${schedule.name} ${new Date(due).toISOString().replace(/(:00)?\.000Z$/, 'Z')}` }
}

export const fire = orderedService({
  name: '(fire)',
  summary: "Adds a schedule's job, and says its next time.",
  schema: z.object({ schedule: z.string(), channel: z.string(), ranks: z.array(z.int()) }),
  log: QUEUES_LOG,
  prepare({ ranks, ...named }, state: QueueState, { id, now }) {
    const { schedules } = state.queues
    const schedule = findSchedule(schedules, named)
    const majority = schedule?.next == null || schedule.paused ? null : majorityFor(schedules, schedule, ranks)
    if (schedule === undefined || majority === null || mustNotFire(state, schedule)) return { data: {} }
    const { name, channel, key, until, timing, json, n: follows, local } = schedule
    const due = schedule.next!
    const { time } = majority
    const head = { op: 'fire', now, ...namesOf(schedule), follows }
    // The server that set the schedule may have had a wrong clock, so the majority's time limits `setAt`. A clock that
    // was behind still gives one job too early.
    const from = Math.max(schedule.last ?? 0, Math.min(schedule.setAt, time))
    // A new schedule's first `fire` adds no job, and only computes its first time.
    if (due === UNPLANNED) return { body: { ...head, due, ...cursorAt(nextTime(timing, from), from) } }
    // If the schedule was set back after a clock correction and the clocks are ahead again, it returns to its former
    // cursor without adding a job (rewind.ts).
    const left = cursorToReturnTo(schedule, time)
    if (left !== undefined) return { body: { ...head, op: 'move', ...left } }
    const { missed, next } = timesAfter(timing, { time: due, local }, time)
    // Skipped times may mean that the clocks have jumped. `since` records to where, so that a correction can undo it.
    const mayHaveJumped = missed > 0 && time - due > JUMP_MS
    const since = mayHaveJumped ? time : (schedule.since ?? due)
    // A job with a priority must stay in memory. If there is no capacity, it loses its priority and is still added.
    const priority = schedule.priority && hasCapacityForUrgent(state, channel) ? schedule.priority : undefined
    const meta = { schedule: name, ...spanOf(schedule, due, missed) }
    const dedupeFields = until
      ? { dedupe: dedupeOf(schedule), dedupe_until: until }
      : idOfWorkflow(state, schedule, due)
    const job = { channel, key, ...dedupeFields, priority, with: id, schedule: name, meta, payload: new Payload(json) }
    return {
      body: { ...head, due, missed, ...cursorAt(next, since) },
      followUps: [{ log: PUBLICATIONS, body: job, service: enqueue }],
    }
  },
})

export function applyFire({ n, rank, body }: QueueEvent, state: QueueState): ErrorCode | null {
  const { schedules } = state.queues
  const schedule = findSchedule(schedules, body)
  // Another server has fired first, or the schedule has been changed or deleted.
  if (schedule === undefined || schedule.n !== body.follows) return 'already_exists'
  const { next: due } = schedule
  const { next, missed } = body
  if (due === null || !(next === null || (isCount(next) && next > due))) return 'bad_request'
  if (due !== UNPLANNED && awaitsJobs(state, schedule)) return 'full'
  const local = isCount(body.local) ? body.local : undefined
  const since = isCount(body.since) ? body.since : undefined
  // The cursor from before a rewind (`left`) is kept only until the schedule has caught up with it.
  const left = due < (schedule.left?.since ?? 0) ? schedule.left : undefined
  // With `dedupe_until`, the job may still be refused. So its times count as owed until its message is applied.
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
