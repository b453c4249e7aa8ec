/**
 * Recovers a schedule after the servers' clocks were far ahead and have been corrected (invariant Q36 in ../README.md).
 * Without this, its next time would stay in the distant future. A schedule's *cursor* has its `next` time, and `since`,
 * the time at which it began or last saw the clocks jump. If a majority of the servers reads a time well before
 * `since`, the schedule is *rewound* to that time. After a smaller correction it just waits, because the times in
 * between have had their jobs.
 *
 * Nothing tells whether the earlier or the later time was the wrong one. So the schedule keeps its former cursor in
 * `left`, and returns there without adding a job if the clocks jump forward again.
 *
 * For example, the clocks jump from 2027 to 2030, and a daily schedule fires once, with `since` in 2030. When the
 * clocks are corrected, a `move` event sets `next` to the coming day of 2027, and keeps the cursor of 2030 in `left`.
 *
 * A rewound schedule skips the runs that it has fired after the jump if they are less than a day ahead. Other runs may
 * get a second job with the same `due`.
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { orderedService } from '../../define.ts'
import { QUEUES_LOG } from '../logs.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import {
  type Cursor,
  findSchedule,
  namesOf,
  putSchedule,
  type Reading,
  type Schedule,
  type Schedules,
  UNPLANNED,
} from './state.ts'
import { nextTime, type Time, whyUnreadable, ZONE_CHANGE_MS } from './times.ts'

/** Times that differ by more than this are taken for a jump of the clocks, ms. */
export const JUMP_MS = 30_000
/** After a rewind by at least this much, the times that have fired too early fire again when they really come. */
const EARLY_MS = 86_400_000

/** A cache for schedules without `since`: from this time on, the schedule is known not to be ahead of the clocks. */
const notAheadFrom = new WeakMap<Schedule, number>()

/** Whether the schedule is ahead of the clocks, and so needs a rewind. */
export function isInFuture(schedule: Schedule, now: number): boolean {
  const { paused, next, since, timing } = schedule
  if (paused || (next !== null && next <= now) || next === UNPLANNED) return false
  if (since !== undefined) return now + JUMP_MS < since
  // A stored schedule may lack `since`. Such a schedule is ahead if it would skip a time that is still to come.
  if (now >= (notAheadFrom.get(schedule) ?? Number.POSITIVE_INFINITY) || whyUnreadable(timing) !== null) return false
  const sooner = nextTime(timing, now + JUMP_MS)
  // The server that stored `next` may have had other time zone data, which is no reason for a rewind.
  const margin = 'cron' in timing && timing.timezone !== 'UTC' ? ZONE_CHANGE_MS : 0
  if (sooner !== null && (next === null || sooner.time + margin < next)) return true
  notAheadFrom.set(schedule, now)
  return false
}

/** Whether a server's reading of its clock is recent and close to `now`. An old one may predate a correction. */
export const confirmsTime = ({ n }: Schedule, reading: Reading | undefined, now: number): boolean =>
  reading !== undefined && reading.n > n && Math.abs(reading.time - now) <= JUMP_MS

export const mayRewind = (
  { readings }: Schedules,
  schedule: Schedule,
  ranks: readonly number[],
  now: number,
): boolean =>
  isInFuture(schedule, now) &&
  2 * ranks.filter((rank) => confirmsTime(schedule, readings.get(rank), now)).length > ranks.length

export const cursorAt = (time: Time | null, since: number): Cursor => ({
  next: time?.time ?? null,
  local: time?.local,
  since,
})

/**
 * Returns `left` if a due schedule must go back to that cursor, so that times which have had their jobs do not fire
 * again. `time` is what a majority of the clocks has reached.
 */
export function cursorToReturnTo({ left, next, since }: Schedule, time: number): Cursor | undefined {
  if (left === undefined || time < left.since!) return undefined
  // The clocks have passed `left.since`, but the schedule has not. If it is also far overdue, they have jumped again.
  const isStillBehind = next! < left.since!
  if (isStillBehind) return time - next! > JUMP_MS ? left : undefined
  // The schedule has caught up by itself. After a short rewind, it skips the times that it has fired too early.
  const wasShortRewind = left.since! - since! < EARLY_MS
  return wasShortRewind && next! < (left.next ?? 0) ? left : undefined
}

/** Estimates a missing `since`. If the schedule has missed times at its last job, the clocks may have jumped then. */
function guessSince({ timing, last, setAt, next }: Schedule): number {
  const from = last ?? setAt
  return next === null || nextTime(timing, from)?.time === next ? from : next
}

export const rewind = orderedService({
  name: '(rewind)',
  summary: 'Takes a schedule back to the time that a majority has read.',
  schema: z.object({ schedule: z.string(), channel: z.string(), ranks: z.array(z.int()) }),
  log: QUEUES_LOG,
  prepare({ ranks, ...named }, { queues: { schedules } }: QueueState, { now }) {
    const schedule = findSchedule(schedules, named)
    if (schedule === undefined || !mayRewind(schedules, schedule, ranks, now)) return { data: {} }
    const { timing, last, next, local, since = guessSince(schedule) } = schedule
    const first = nextTime(timing, now)
    // Clocks that were only a little ahead before they jumped have given all times up to `last` their jobs.
    const hasRunEarly = typeof last === 'number' && last > now && (first?.time === last || last <= now + JUMP_MS)
    const cursor = cursorAt(hasRunEarly ? nextTime(timing, last) : first, now)
    const left = { next, local, since }
    return { body: { op: 'move', now, ...namesOf(schedule), follows: schedule.n, ...cursor, left } }
  },
})

const cursorSchema = z.object({ next: z.int().min(1).nullable(), local: z.int().optional(), since: z.int() })
const moveSchema = cursorSchema.extend({ left: cursorSchema.optional() })

export function applyMove({ n, body }: QueueEvent, { queues: { schedules } }: QueueState): ErrorCode | null {
  const { data } = moveSchema.safeParse(body)
  if (data === undefined) return 'bad_request'
  const schedule = findSchedule(schedules, body)
  if (schedule === undefined || schedule.n !== body.follows) return 'already_exists'
  const { next, local, since, left } = data
  putSchedule(schedules, { ...schedule, n, next, local, since, left })
  return null
}
