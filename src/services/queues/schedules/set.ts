/** Makes, changes, deletes and lists schedules. */

import { z } from 'zod'
import { type Data, parseJson } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { allows } from '../../../protocol/rights.ts'
import { NOTHING, orderedService, readService } from '../../define.ts'
import { name, omissible, optional, optionalText } from '../../schema.ts'
import { checkChain } from '../chain.ts'
import { flag } from '../fields.ts'
import { QUEUES_LOG } from '../logs.ts'
import { channelField, job } from '../message.ts'
import type { QueueEvent, QueueState, Queues } from '../types.ts'
import { type Plan, putSchedule, removeSchedule, type Schedule, UNPLACED } from './state.ts'
import { whyNoTimes } from './times.ts'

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

const schema = z.object({ ...settings, payload: job.payload }).check(({ value, issues }) => {
  const wrong = (message: string): void => void issues.push({ code: 'custom', input: value, message })
  if ((value.cron == null) === (value.every_ms == null)) wrong('give either cron or every_ms')
  else if (value.cron == null && value.timezone != null) wrong('a timezone needs cron')
  else if (value.priority && value.key != null) wrong('a job with a key keeps its place, so it cannot have a priority')
})

/** The payload is a text in the line, because `apply` gets a parsed line, in which it would not be exact. */
const lineSchema = z.object({ ...settings, json: z.string().refine((text) => parseJson(text) !== undefined) })

function planOf(line: z.output<typeof lineSchema>, old: Schedule | undefined): Plan {
  const { channel, cron, every_ms, timezone, json, key, priority, paused } = line
  const timing = cron == null ? { every_ms: every_ms ?? everyMs.most } : { cron, timezone: timezone ?? 'UTC' }
  return {
    channel,
    timing,
    json,
    ...(key != null && { key }),
    ...(priority ? { priority } : {}),
    paused: paused ?? old?.paused ?? false,
  }
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

function check(
  { channels, schedules: { byName, size } }: Queues,
  name: string,
  { channel, json }: Pick<Plan, 'channel' | 'json'>,
): ErrorCode | null {
  const old = byName.get(name)
  if (old === undefined && !channels.has(channel)) return 'not_found'
  if (old !== undefined && old.channel !== channel) return 'already_exists'
  const isTooMuch =
    (old === undefined && byName.size >= MOST) || size - (old?.json.length ?? 0) + json.length > scheduleBytes
  return isTooMuch ? 'too_large' : null
}

function describe(code: ErrorCode, { schedule, channel }: { schedule: string; channel: string }): string {
  if (code === 'already_exists')
    return `schedule ${quote(schedule)} exists for another channel; schedule.delete removes it`
  if (code === 'not_found') return `channel ${quote(channel)} has no queue; queue.set makes one`
  if (code === 'too_large')
    return `a cluster may have at most ${MOST} schedules, with ${scheduleBytes >> 20} MiB of payloads together`
  return 'the expression or the time zone is invalid'
}

const channelOf = ({ queues, channels }: QueueState, channel: string): string =>
  queues.channels.has(channel) ? channel : channels.spelt(channel)

export const setSchedule = orderedService({
  name: 'schedule.set',
  summary: 'Makes or changes a schedule, which adds a job at each of its times.',
  since: LEVELS.fullJobs,
  schema,
  log: QUEUES_LOG,
  needs: ({ channel }, state: QueueState) => ({ send: [channelOf(state, channel)] }),
  prepare(request, state: QueueState, { now }) {
    const { payload, ...given } = request
    const [schedule, channel] = [request.schedule.normalize(), channelOf(state, request.channel)]
    const why = request.cron == null ? null : whyNoTimes(request.cron, request.timezone ?? 'UTC', now)
    if (why !== null) return { refusal: refuse('bad_request', why) }
    const json = payload.text
    const code = check(state.queues, schedule, { channel, json })
    if (code !== null)
      return { refusal: refuse(code, describe(code, request), code === 'not_found' ? 'unknown_queue' : undefined) }
    const named = Object.entries(given).filter(([, value]) => value != null)
    const body: Data = { op: 'schedule', now, ...Object.fromEntries(named), schedule, channel, json }
    const refusal = checkChain('the payload and the settings', body, [])
    return refusal === null ? { body } : { refusal }
  },
  reasons: { not_found: 'unknown_queue' },
  describe,
})

/**
 * Only other times, or the end of a pause, begin anew. So a program can set its schedules at every start.
 * @internal
 */
export function applySchedule({ n, now, body }: QueueEvent, { queues }: QueueState): ErrorCode | null {
  const { data: line } = lineSchema.safeParse(body)
  if (line === undefined) return 'bad_request'
  const { schedules } = queues
  const old = schedules.byName.get(line.schedule)
  const plan = planOf(line, old)
  const code = check(queues, line.schedule, plan)
  if (code !== null) return code
  const goesOn = old !== undefined && isSame(old.timing, plan.timing) && old.paused === plan.paused
  const isUnchanged = goesOn && old.json === plan.json && old.key === plan.key && old.priority === plan.priority
  if (isUnchanged) return null
  const times = goesOn ? { setAt: old.setAt, next: old.next } : { setAt: now, next: UNPLACED }
  putSchedule(schedules, {
    name: line.schedule,
    ...plan,
    n,
    ...times,
    last: old?.last ?? null,
    job: old?.job ?? null,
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
  prepare(request, state: QueueState, { now }) {
    const found = findSchedule(state, request.schedule)
    if (found?.channel !== channelToDelete(request, state))
      return { refusal: refuse('not_found', noSchedule(request.schedule)) }
    return { body: { op: 'unschedule', now, schedule: found.name, channel: found.channel } }
  },
  describe: (_, { schedule }) => noSchedule(schedule),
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
  removeSchedule(schedules, found.name)
  return null
}

export type ScheduleView = Pick<Schedule, 'channel' | 'key' | 'priority' | 'paused' | 'next' | 'last' | 'job'> & {
  schedule: string
  cron?: string
  timezone?: string
  every_ms?: number
  payload: unknown
}

function viewOf({ name, timing, json, next, n: _, setAt: __, at: ___, ...rest }: Schedule): ScheduleView {
  return {
    schedule: name,
    ...timing,
    ...rest,
    next: rest.paused || next === UNPLACED ? null : next,
    payload: new Payload(json),
  }
}

/** A page ends when it has so many schedules, or so much of their payloads. */
const PAGE = { items: 100, length: 32 * 1024 }

export const listSchedules = readService({
  name: 'schedules',
  summary: 'The schedules, with their next and last times, in pages.',
  since: LEVELS.fullJobs,
  largeReplies: true,
  schema: z.object({
    limit: optional(1, LIMITS.historyItems, `the maximum number of schedules; a page has at most ${PAGE.items}`),
    after: omissible(name('after', 'the value of `next` in the previous page')),
    channel: omissible(name('channel', 'only the schedules for this channel')),
    search: optionalText(LIMITS.nameLength, 'only the schedules that have this in their names, in any case'),
  }),
  needs: NOTHING,
  read({ limit, after, channel, search }, state: QueueState, _now, rights) {
    const [wanted, part] = [channel && channelOf(state, channel), search?.normalize().toLowerCase()]
    const isShown = (one: Schedule): boolean =>
      one.name > (after ?? '') &&
      (!wanted || one.channel === wanted) &&
      (!part || one.name.toLowerCase().includes(part)) &&
      (rights === undefined || allows(rights, 'read', one.channel))
    const rest = [...state.queues.schedules.byName.values()].filter(isShown).sort((a, b) => (a.name < b.name ? -1 : 1))
    const schedules: ScheduleView[] = []
    let length = 0
    for (const one of rest) {
      if (schedules.length === Math.min(limit ?? PAGE.items, PAGE.items) || length >= PAGE.length) break
      schedules.push(viewOf(one))
      length += one.json.length
    }
    return { data: { schedules, next: schedules.length < rest.length ? schedules.at(-1)!.schedule : null } }
  },
})
