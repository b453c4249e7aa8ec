/** Makes, changes and deletes schedules. */

import { z } from 'zod'
import { type Data, parseJson } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote, type Reason, refuse } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { noRight } from '../../../protocol/rights.ts'
import { orderedService } from '../../define.ts'
import { untilLevel } from '../../levels.ts'
import { name, omissible, optional, optionalText } from '../../schema.ts'
import { checkChain } from '../chain.ts'
import { flag } from '../fields.ts'
import { QUEUES_LOG } from '../logs.ts'
import { channelField, job } from '../message.ts'
import type { QueueEvent, QueueState } from '../types.ts'
import { authorOf, authorSchema, mayChange, notYours, ownerAfter } from './owners.ts'
import { JUMP_MS } from './rewind.ts'
import { namesOf, type Plan, putSchedule, removeSchedule, type Schedule, UNPLACED } from './state.ts'
import { nextTime, type Time, timesAfter, whyNoTimes, whyUnreadable } from './times.ts'

const { schedules: MOST, scheduleBytes, everyMs } = LIMITS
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
  key: job.key,
  priority: job.priority,
  paused: flag('whether it adds no jobs; by default that stays as it is'),
}

const overlap = flag('with false, it adds no job until its last one is finished or dead')
const ignored = z
  .unknown()
  .optional()
  .meta({
    description: 'ignored, so that the settings in a reply of schedules can be sent back',
    type: ['object', 'null'],
  })

/** JSON-RPC also takes the fields by position, so new ones go last. */
const schema = z
  .object({ ...settings, payload: job.payload, overlap, owner: ignored, problem: ignored })
  .check(({ value, issues }) => {
    const wrong = (message: string): void => void issues.push({ code: 'custom', input: value, message })
    if ((value.cron == null) === (value.every_ms == null)) wrong('give either cron or every_ms')
    else if (value.cron == null && value.timezone != null) wrong('a timezone needs cron')
    else if (value.priority && value.key != null)
      wrong('a job with a key keeps its place, so it cannot have a priority')
  })

/** The payload is a text in the line, because `apply` gets a parsed line, in which it would not be exact. */
const lineSchema = z.object({
  ...settings,
  overlap,
  ...authorSchema.shape,
  json: z.string().refine((text) => parseJson(text) !== undefined),
})

type Line = z.output<typeof lineSchema>

function planOf(line: Line, old: Schedule | undefined): Plan {
  const { channel, cron, every_ms, timezone, json, key, priority, overlap, paused } = line
  const timing = cron == null ? { every_ms: every_ms ?? everyMs.most } : { cron, timezone: timezone ?? 'UTC' }
  return {
    channel,
    timing,
    json,
    ...(key != null && { key }),
    ...(priority ? { priority } : {}),
    ...(overlap === false && { overlap }),
    paused: paused ?? old?.paused ?? false,
  }
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

/** Whether two plans differ at most in their pause. */
const isSameWork = (a: Plan, b: Plan): boolean =>
  isSame(a.timing, b.timing) &&
  a.json === b.json &&
  a.key === b.key &&
  a.priority === b.priority &&
  a.overlap === b.overlap

function check({ queues: { channels, schedules }, level }: QueueState, line: Line, plan: Plan): ErrorCode | null {
  const old = schedules.byName.get(line.schedule)
  if (old === undefined && !channels.has(plan.channel)) return 'not_found'
  if (old === undefined && schedules.byName.size >= MOST) return 'too_large'
  if (old !== undefined && old.channel !== plan.channel) return 'already_exists'
  // Programs with different keys may set the same schedule at their starts.
  if (old !== undefined && !mayChange(line, old) && !(isSameWork(old, plan) && old.paused === plan.paused))
    return 'unauthorised'
  const [used, growth] =
    level < LEVELS.workflows
      ? [schedules.size, plan.json.length - (old?.json.length ?? 0)]
      : [schedules.bytes, Buffer.byteLength(plan.json) - Buffer.byteLength(old?.json ?? '')]
  return growth > 0 && used + growth > scheduleBytes ? 'too_large' : null
}

function describe(code: ErrorCode, { schedule, channel }: { schedule: string; channel: string }): string {
  if (code === 'unauthorised') return notYours(schedule)
  if (code === 'already_exists')
    return `schedule ${quote(schedule)} exists for another channel; schedule.delete removes it`
  if (code === 'not_found') return `channel ${quote(channel)} has no queue; queue.set makes one`
  if (code === 'too_large')
    return `a cluster may have at most ${MOST} schedules, with ${scheduleBytes >> 20} MiB of payloads together`
  return 'the expression or the time zone is invalid'
}

export const channelOf = ({ queues, channels }: QueueState, channel: string): string =>
  queues.channels.has(channel) ? channel : channels.spelt(channel)

const REASONS: { [Code in ErrorCode]?: Reason } = { not_found: 'unknown_queue', unauthorised: 'no_right' }
const SHOWN_TIMES = 3

function comingTimes({ paused, timing, next, local, last, setAt }: Schedule): number[] {
  if (paused || next === null || whyUnreadable(timing) !== null) return []
  const times: number[] = []
  // After a jump of the clocks, the schedule is about to be rewound.
  const from = last !== null && last <= setAt + JUMP_MS ? Math.max(last, setAt) : setAt
  let one: Time | null = next === UNPLACED ? nextTime(timing, from) : { time: next, local }
  while (one !== null && times.push(one.time) < SHOWN_TIMES) one = timesAfter(timing, one, one.time).next
  return times
}

/**
 * @contract schedule.set
 * Send either `cron` or `every_ms`. `times` has the first three times that have no job yet, in ms since 1970, and is
 * empty while the schedule is paused. [Schedules](schedules.md) has the details.
 */
export const setSchedule = orderedService({
  name: 'schedule.set',
  summary: 'Creates or changes a schedule, which adds a job at each of its times.',
  since: LEVELS.fullJobs,
  schema,
  log: QUEUES_LOG,
  needs: ({ channel }, state: QueueState) => ({ send: [channelOf(state, channel)] }),
  prepare(request, state: QueueState, { now, caller }) {
    const { payload, owner: _, problem: __, ...given } = request
    const early = given.overlap === false ? untilLevel(state, LEVELS.workflows, 'overlap') : null
    if (early !== null) return early
    const [schedule, channel] = [request.schedule.normalize(), channelOf(state, request.channel)]
    const old = findSchedule(state, schedule)
    const own = { schedule, channel, ...authorOf(state, caller, channel, old), json: payload.text }
    const line = { ...given, ...own }
    const plan = planOf(line, old)
    const { timing } = plan
    // Stored times may have been accepted by another release or runtime, and their program sets them at every start.
    const why = 'cron' in timing && !isSame(timing, old?.timing) ? whyNoTimes(timing.cron, timing.timezone, now) : null
    if (why !== null) return { refusal: refuse('bad_request', why) }
    const code = check(state, line, plan)
    if (code !== null) return { refusal: refuse(code, describe(code, request), REASONS[code]) }
    const named = Object.entries(given).filter(([, value]) => value != null)
    const body: Data = { op: 'schedule', now, ...Object.fromEntries(named), ...own }
    const refusal = checkChain('the payload and the settings', body, [])
    return refusal === null ? { body } : { refusal }
  },
  successAt(_, { schedule, channel }, state: QueueState) {
    const found = findSchedule(state, schedule)
    return { status: 'OK' as const, times: found?.channel === channelOf(state, channel) ? comingTimes(found) : [] }
  },
  reasons: REASONS,
  describe,
})

/**
 * Only other times, or the end of a pause, begin anew. So a program can set its schedules at every start.
 * @internal
 */
export function applySchedule({ n, now, body }: QueueEvent, state: QueueState): ErrorCode | null {
  const { data: line } = lineSchema.safeParse(body)
  if (line === undefined) return 'bad_request'
  const { schedules } = state.queues
  const old = schedules.byName.get(line.schedule)
  const plan = planOf(line, old)
  const code = check(state, line, plan)
  if (code !== null) return code
  const goesOn = old !== undefined && isSame(old.timing, plan.timing) && old.paused === plan.paused
  const keepsWork = old !== undefined && isSameWork(old, plan)
  const owner = old === undefined ? line.by : ownerAfter(line, old, keepsWork ? line.paused : null)
  if (goesOn && keepsWork && isSame(owner, old.owner)) return null
  const times = goesOn
    ? { setAt: old.setAt, next: old.next, local: old.local, since: old.since, left: old.left }
    : { setAt: now, next: UNPLACED }
  putSchedule(schedules, {
    name: line.schedule,
    ...plan,
    n,
    ...times,
    last: old?.last ?? null,
    job: old?.job ?? null,
    owner,
    runs: old?.runs,
    at: 0,
  })
  return null
}

const findSchedule = ({ queues }: QueueState, name: string): Schedule | undefined =>
  queues.schedules.byName.get(name.normalize())
const noSchedule = (name: string): string => `there is no schedule ${quote(name)}`

export const deleteSchedule = orderedService({
  name: 'schedule.delete',
  summary: 'Deletes a schedule. The jobs that it has added stay.',
  since: LEVELS.fullJobs,
  schema: z.object({ schedule: scheduleField, channel: omissible(name('channel', 'only if it is for this channel')) }),
  log: QUEUES_LOG,
  needs: (request, state: QueueState) => ({ send: [channelToDelete(request, state)] }),
  implied: (request, state: QueueState) => ({ channel: channelToDelete(request, state) }),
  prepare(request, state: QueueState, { now, caller }) {
    const found = findSchedule(state, request.schedule)
    if (found?.channel !== channelToDelete(request, state))
      return { refusal: refuse('not_found', noSchedule(request.schedule)) }
    const author = authorOf(state, caller, found.channel, found)
    if (!mayChange(author, found)) return { refusal: noRight(notYours(request.schedule)) }
    return { body: { op: 'unschedule', now, ...namesOf(found, state.level), ...author } }
  },
  reasons: { unauthorised: 'no_right' },
  describe: (code, { schedule }) => (code === 'unauthorised' ? notYours(schedule) : noSchedule(schedule)),
})

function channelToDelete(
  { schedule, channel }: { schedule: string; channel?: string | null | undefined },
  state: QueueState,
): string {
  return channel == null ? (findSchedule(state, schedule)?.channel ?? schedule) : channelOf(state, channel)
}

/** @internal */
export function applyUnschedule({ body }: QueueEvent, { queues: { schedules } }: QueueState): ErrorCode | null {
  const found = schedules.byName.get(body.schedule as string)
  if (found === undefined || found.channel !== body.channel) return 'not_found'
  const { data: author } = authorSchema.safeParse(body)
  if (author === undefined || !mayChange(author, found)) return 'unauthorised'
  removeSchedule(schedules, found.name)
  return null
}
