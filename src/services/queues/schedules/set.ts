/**
 * The services `schedule.set` and `schedule.delete`, and the events that they store. A schedule adds a job to a channel
 * at times that a cron expression or an interval gives. `prepare` validates a request on one server and builds its
 * event (a `Line`); `applySchedule` then runs on every server, and repeats the checks that depend on the state. A
 * `Plan` is the settings of a schedule. Setting the same plan again does not affect the schedule's times, so a program
 * can set its schedules at every start.
 *
 * A schedule's *owner* is the client key that set it (owners.ts). `next` is UNPLANNED until the servers have computed
 * the first time.
 */

import { z } from 'zod'
import type { Data } from '../../../protocol/envelope.ts'
import { describeNamesakes, type ErrorCode, quote, type Reason, refuse } from '../../../protocol/errors.ts'
import { FROZEN } from '../../../protocol/frozen.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { allows, noRight, type Rights } from '../../../protocol/rights.ts'
import { countsPayloadBytes, sharesScheduleNames } from '../../../upgrade/stored-rules.ts'
import { orderedService } from '../../define.ts'
import { name, omissible, optional, optionalText } from '../../schema.ts'
import { checkChain } from '../chain.ts'
import { flag } from '../fields.ts'
import { channelField, jobFields, untilField } from '../job-request.ts'
import { checkKeyPriority } from '../key-priority.ts'
import { QUEUES_LOG } from '../logs.ts'
import { type FieldsStoredIn, scheduleEvent } from '../stored-events.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import { authorOf, authorSchema, mayChange, notYours, ownerAfter } from './owners.ts'
import { type Ambiguity, ambiguityOf } from './problems.ts'
import { JUMP_MS } from './rewind.ts'
import {
  channelsWith,
  findSchedule,
  namesOf,
  type Plan,
  putSchedule,
  removeSchedule,
  type Schedule,
  UNPLANNED,
} from './state.ts'
import { nextTime, type Time, timesAfter, whyNoTimes, whyUnreadable } from './times.ts'

const { schedules: MAX_SCHEDULES, scheduleBytes } = FROZEN
const { everyMs } = LIMITS
const scheduleField = name('schedule', 'the schedule')

const settings = {
  schedule: scheduleField,
  channel: channelField,
  cron: optionalText(
    256,
    'its times as a cron expression, such as "0 7 * * *"; a sixth field in front has the seconds',
  ),
  every_ms: optional(everyMs.least, everyMs.most, 'instead of cron: its period, ms'),
  timezone: optionalText(64, "the expression's time zone, as an IANA name; UTC by default"),
  key: jobFields.key,
  priority: jobFields.priority,
  paused: flag('whether it adds no jobs; by default that stays as it is'),
} satisfies FieldsStoredIn<typeof scheduleEvent>

const overlap = flag('with false, it adds no job until its last one is finished or dead')
const dedupeFields = {
  dedupe: jobFields.dedupe.describe("with dedupe_until: its jobs' name; the schedule's name by default"),
  dedupe_until: untilField.describe(
    'its jobs reserve a name until they are taken or closed, and it adds none meanwhile',
  ),
} satisfies FieldsStoredIn<typeof scheduleEvent>
const ignored = z
  .unknown()
  .optional()
  .meta({
    description: 'ignored, so that the settings in a reply of schedules can be sent back',
    type: ['object', 'null'],
  })

/** JSON-RPC also takes the fields by position, so new ones go last. */
const schema = z
  .object({
    ...settings,
    payload: jobFields.payload,
    overlap,
    owner: ignored,
    problem: ignored,
    ...dedupeFields,
  } satisfies FieldsStoredIn<typeof scheduleEvent, 'payload' | 'owner' | 'problem'>)
  .check(({ value, issues }) => {
    const wrong = (message: string): void => void issues.push({ code: 'custom', input: value, message })
    if ((value.cron == null) === (value.every_ms == null)) wrong('give either cron or every_ms')
    else if (value.cron == null && value.timezone != null) wrong('a timezone needs cron')
    else if (value.dedupe != null && value.dedupe_until == null)
      wrong('dedupe needs dedupe_until, or the schedule would add only one job')
  })

type Line = z.output<typeof scheduleEvent>

function planOf(line: Line, old: Schedule | undefined): Plan {
  const { channel, cron, every_ms, timezone, json, key, priority, overlap, dedupe, dedupe_until: until, paused } = line
  const timing = cron == null ? { every_ms: every_ms ?? FROZEN.everyMs.most } : { cron, timezone: timezone ?? 'UTC' }
  return {
    channel,
    timing,
    json,
    ...(key != null && { key }),
    ...(priority ? { priority } : {}),
    ...(overlap === false && { overlap }),
    ...(dedupe != null && { dedupe }),
    ...(until != null && { until }),
    paused: paused ?? old?.paused ?? false,
  }
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

/** Whether two plans are equal, apart from `paused`. */
const isSameWork = (a: Plan, b: Plan): boolean =>
  isSame(a.timing, b.timing) &&
  a.json === b.json &&
  a.key === b.key &&
  a.priority === b.priority &&
  a.overlap === b.overlap &&
  a.dedupe === b.dedupe &&
  a.until === b.until

/** Why the event must be refused, or null. It runs both for the request and when the event is applied. */
function check({ queues: { channels, schedules }, level }: QueueState, line: Line, plan: Plan): ErrorCode | null {
  const old = findSchedule(schedules, line)
  if (old === undefined && !sharesScheduleNames(level) && schedules.channelsByName.has(line.schedule))
    return 'already_exists'
  if (old === undefined && !channels.has(plan.channel)) return 'not_found'
  if (old === undefined && schedules.byId.size >= MAX_SCHEDULES) return 'too_large'
  // Another owner's schedule may still be set to its current plan, as programs with different keys do at their starts.
  if (old !== undefined && !mayChange(line, old) && !(isSameWork(old, plan) && old.paused === plan.paused))
    return 'unauthorised'
  const countsBytes = countsPayloadBytes(level)
  const sizeOf = (json: string): number => (countsBytes ? Buffer.byteLength(json) : json.length)
  const used = countsBytes ? schedules.bytes : schedules.size
  const growth = sizeOf(plan.json) - sizeOf(old?.json ?? '')
  return growth > 0 && used + growth > scheduleBytes ? 'too_large' : null
}

function describe(code: ErrorCode, { schedule, channel }: { schedule: string; channel: string }): string {
  if (code === 'unauthorised') return notYours(schedule)
  if (code === 'not_found') return `channel ${quote(channel)} has no queue; queue.set makes one`
  if (code === 'too_large')
    return `a cluster may have at most ${MAX_SCHEDULES} schedules, with ${scheduleBytes >> 20} MiB of payloads together`
  return 'the expression or the time zone is invalid'
}

/** The channel's stored name, which may be another Unicode spelling of the given one. */
export const channelOf = ({ queues, channels }: QueueState, channel: string): string =>
  queues.channels.has(channel) ? channel : channels.spelt(channel)

const REASONS: { [Code in ErrorCode]?: Reason } = { not_found: 'unknown_queue', unauthorised: 'no_right' }
const SHOWN_TIMES = 3

function comingTimes({ paused, timing, next, local, last, setAt }: Schedule): number[] {
  if (paused || next === null || whyUnreadable(timing) !== null) return []
  const times: number[] = []
  // The times begin after the last fired one, unless that is far in the future, which means that a clock was wrong.
  const from = last !== null && last <= setAt + JUMP_MS ? Math.max(last, setAt) : setAt
  let upcoming: Time | null = next === UNPLANNED ? nextTime(timing, from) : { time: next, local }
  while (upcoming !== null && times.push(upcoming.time) < SHOWN_TIMES)
    upcoming = timesAfter(timing, upcoming, upcoming.time).next
  return times
}

/**
 * @contract schedule.set
 * Send either `cron` or `every_ms`. `times` has the first three times that have no job yet, in ms since 1970, and is
 * empty while the schedule is paused. A repeated request gets the schedule's current times.
 * The reply has a `problem` if the expression or the zone means other times in other schedulers.
 * [Schedules](schedules.md) has the details.
 */
export const setSchedule = orderedService({
  name: 'schedule.set',
  summary: 'Creates or changes a schedule, which adds a job at each of its times.',
  schema,
  log: QUEUES_LOG,
  needs: ({ channel }, state: QueueState) => ({ send: [channelOf(state, channel)] }),
  prepare(request, state: QueueState, { now, caller }) {
    const { payload, owner: _, problem: __, ...given } = request
    const schedule = request.schedule.normalize()
    const channel = channelOf(state, request.channel)
    const old = findRequested(state, schedule, channel)
    // A key with a priority needs a queue with `per_key`. Only a new pair is checked, so that a schedule can still be
    // paused after its queue has lost that setting.
    const hasNewKeyPriority =
      given.priority && given.key != null && (old?.priority !== given.priority || old.key !== given.key)
    const clash = hasNewKeyPriority ? checkKeyPriority(state, channel) : null
    if (clash !== null) return { refusal: clash }
    const resolved = { schedule, channel, ...authorOf(state, caller, channel, old), json: payload.text }
    const line = { ...given, ...resolved }
    const plan = planOf(line, old)
    const { timing } = plan
    // Unchanged times are not validated again. Another release or runtime may have accepted them, and their program
    // sets them at every start.
    const timingError =
      'cron' in timing && !isSame(timing, old?.timing) ? whyNoTimes(timing.cron, timing.timezone, now) : null
    if (timingError !== null) return { refusal: refuse('bad_request', timingError) }
    const code = check(state, line, plan)
    if (code !== null) return { refusal: refuse(code, describe(code, request), REASONS[code]) }
    const givenFields = Object.entries(given).filter(([, value]) => value != null)
    const body: Data = { op: 'schedule', now, ...Object.fromEntries(givenFields), ...resolved }
    const refusal = checkChain('the payload and the settings', body, [])
    return refusal === null ? { body } : { refusal }
  },
  successAt(_, { schedule, channel }, state: QueueState): { status: 'OK'; times: number[]; problem?: Ambiguity } {
    const found = findRequested(state, schedule, channelOf(state, channel))
    if (found === undefined) return { status: 'OK', times: [] }
    const problem = ambiguityOf(found.timing)
    return { status: 'OK', times: comingTimes(found), ...(problem && { problem }) }
  },
  reasons: REASONS,
  describe,
})

/**
 * Stores the schedule. Its next time is computed anew only if its timing has changed, or it is paused or resumed.
 * @internal
 */
export function applySchedule({ n, now, body }: QueueEvent, state: QueueState): ErrorCode | null {
  const { data: line } = scheduleEvent.safeParse(body)
  if (line === undefined) return 'bad_request'
  const { schedules } = state.queues
  const old = findSchedule(schedules, line)
  const plan = planOf(line, old)
  const code = check(state, line, plan)
  if (code !== null) return code
  const keepsTimes = old !== undefined && isSame(old.timing, plan.timing) && old.paused === plan.paused
  const keepsWork = old !== undefined && isSameWork(old, plan)
  const owner = old === undefined ? line.by : ownerAfter(line, old, keepsWork ? line.paused : null)
  if (keepsTimes && keepsWork && isSame(owner, old.owner)) return null
  const times = keepsTimes
    ? { setAt: old.setAt, next: old.next, local: old.local, since: old.since, left: old.left, owed: old.owed }
    : { setAt: now, next: UNPLANNED }
  putSchedule(schedules, {
    name: line.schedule,
    ...plan,
    n,
    ...times,
    last: old?.last ?? null,
    job: old?.job ?? null,
    owner,
    runs: old?.runs,
    heapIndex: 0,
  })
  return null
}

const findRequested = ({ queues }: QueueState, name: string, channel: string | undefined): Schedule | undefined =>
  findSchedule(queues.schedules, { schedule: name.normalize(), channel })
const noSchedule = (name: string): string => `there is no schedule ${quote(name)}`

export const deleteSchedule = orderedService({
  name: 'schedule.delete',
  summary: 'Deletes a schedule. The jobs that it has added stay.',
  schema: z.object({
    schedule: scheduleField,
    channel: omissible(name('channel', 'its channel; needed if several have a schedule with this name')),
  }),
  log: QUEUES_LOG,
  needs: (request, state: QueueState, rights) => ({ send: channelsToCheck(request, state, rights) }),
  implied(request, state: QueueState, rights) {
    const [channel, other] = channelsToCheck(request, state, rights)
    return other === undefined ? { channel } : {}
  },
  prepare(request, state: QueueState, { now, caller }) {
    const channels = channelsMeant(request, state, caller?.rights)
    if (channels.length > 1) return { refusal: refuse('bad_request', describeNamesakes(request.schedule, channels)) }
    const found = findRequested(state, request.schedule, channels[0])
    if (found === undefined) return { refusal: refuse('not_found', noSchedule(request.schedule)) }
    const author = authorOf(state, caller, found.channel, found)
    if (!mayChange(author, found)) return { refusal: noRight(notYours(request.schedule)) }
    return { body: { op: 'unschedule', now, ...namesOf(found), ...author } }
  },
  reasons: { unauthorised: 'no_right' },
  describe: (code, { schedule }) => (code === 'unauthorised' ? notYours(schedule) : noSchedule(schedule)),
})

type Deletion = { schedule: string; channel?: string | null | undefined }

/**
 * The channels that a deletion may mean. Without `channel`, these are all channels that have a schedule of this name
 * and that the client's key may send to.
 */
function channelsMeant({ schedule, channel }: Deletion, state: QueueState, rights?: Rights | null): string[] {
  if (channel != null) return [channelOf(state, channel)]
  const channels = channelsWith(state.queues.schedules, schedule.normalize())
  return channels.filter((candidate) => rights == null || allows(rights, 'send', candidate))
}

/** The channels whose rights a deletion needs. The list is never empty, so that a key without rights is refused. */
function channelsToCheck(request: Deletion, state: QueueState, rights?: Rights): string[] {
  const permitted = channelsMeant(request, state, rights)
  return permitted.length > 0 ? permitted : [channelsMeant(request, state)[0] ?? request.schedule]
}

/** @internal */
export function applyUnschedule({ body }: QueueEvent, { queues: { schedules } }: QueueState): ErrorCode | null {
  const found = findSchedule(schedules, body)
  if (found === undefined) return 'not_found'
  const { data: author } = authorSchema.safeParse(body)
  if (author === undefined || !mayChange(author, found)) return 'unauthorised'
  removeSchedule(schedules, found.name, found.channel)
  return null
}
