/**
 * The service `schedules`, which lists the schedules in pages, sorted by name and then by channel. A schedule adds a
 * job to a channel at fixed times. The reply has each one's settings, its next and last time, and any problem that
 * keeps its jobs from running. A client sees only the schedules of channels that its key may read.
 */
import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import { checkName } from '../../../protocol/names.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { allows } from '../../../protocol/rights.ts'
import { NOTHING, readService } from '../../define.ts'
import { checked, name, omissible, optional, optionalText } from '../../schema.ts'
import type { QueueState } from '../types.ts'
import { type Problem, problemOf } from './problems.ts'
import { channelOf } from './set.ts'
import { idOf, type Schedule, UNPLANNED } from './state.ts'

/**
 * A schedule in the reply. This type is public, so it uses no type of the state, which would have to be published too.
 */
export type ScheduleView = {
  schedule: string
  channel: string
  key?: string
  priority?: number
  overlap?: false
  dedupe?: string
  dedupe_until?: 'taken' | 'closed'
  paused: boolean
  next: number | null
  last: number | null
  job: number | null
  cron?: string
  timezone?: string
  every_ms?: number
  owner?: { name: string; key?: string | undefined }
  problem?: Problem
  payload: unknown
}

function viewOf(schedule: Schedule, problem: Problem | undefined): ScheduleView {
  const { name, timing, channel, key, priority, overlap, dedupe, until, paused, last, job, next, owner, json } =
    schedule
  return {
    schedule: name,
    ...timing,
    channel,
    ...(key !== undefined && { key }),
    ...(priority !== undefined && { priority }),
    ...(overlap !== undefined && { overlap }),
    ...(dedupe !== undefined && { dedupe }),
    ...(until !== undefined && { dedupe_until: until }),
    paused,
    last,
    job,
    next: paused || next === UNPLANNED ? null : next,
    ...(owner && { owner }),
    ...(problem && { problem }),
    payload: new Payload(json),
  }
}

/** A page ends when it has this many schedules, or when their payloads have this many characters. */
const PAGE = { items: 100, length: 32 * 1024 }

/** A page cursor is a schedule's name. If the next schedule has the same name, a newline and the channel follow. */
const cursorBetween = (last: Schedule, next: Schedule): string => (last.name === next.name ? idOf(last) : last.name)
const isAfter = (schedule: Schedule, cursor: string): boolean =>
  (cursor.includes('\n') ? idOf(schedule) : schedule.name) > cursor

const cursorField = checked((value) => {
  const [, first = value, channel] = (typeof value === 'string' && /^(.+)\n(.+)$/.exec(value)) || []
  return checkName(first, 'after') ?? (channel === undefined ? null : checkName(channel, 'after'))
}).meta({ description: 'the value of `next` in the previous page', minLength: 1, maxLength: 2 * LIMITS.nameLength + 1 })

/**
 * @contract schedules
 * Each schedule has its settings, its `next` and `last` time, and the number of its last `job`. A schedule's `next` is
 * nil while it is paused, after its last time, and for a moment after its times have changed. `owner` is the key that
 * set the schedule, and `problem` explains why it adds no jobs or why they do not run.
 */
export const listSchedules = readService({
  name: 'schedules',
  summary: 'The schedules, with their next and last times, in pages.',
  largeReplies: true,
  schema: z.object({
    limit: optional(1, LIMITS.historyItems, `the maximum number of schedules; a page has at most ${PAGE.items}`),
    after: omissible(cursorField),
    channel: omissible(name('channel', 'only the schedules for this channel')),
    search: optionalText(LIMITS.nameLength, 'only the schedules that have this in their names, in any case'),
  }),
  needs: NOTHING,
  read({ limit, after, channel, search }, state: QueueState, now, rights) {
    const wantedChannel = channel && channelOf(state, channel)
    const searchText = search?.normalize().toLowerCase()
    const isShown = (schedule: Schedule): boolean =>
      isAfter(schedule, after ?? '') &&
      (!wantedChannel || schedule.channel === wantedChannel) &&
      (!searchText || schedule.name.toLowerCase().includes(searchText)) &&
      (rights === undefined || allows(rights, 'read', schedule.channel))
    const matching = [...state.queues.schedules.byId.values()].filter(isShown)
    matching.sort((a, b) => ((a.name === b.name ? a.channel < b.channel : a.name < b.name) ? -1 : 1))
    const schedules: ScheduleView[] = []
    let length = 0
    for (const schedule of matching) {
      if (schedules.length === Math.min(limit ?? PAGE.items, PAGE.items) || length >= PAGE.length) break
      schedules.push(viewOf(schedule, problemOf(state, schedule, now)))
      length += schedule.json.length
    }
    const [last, next] = matching.slice(schedules.length - 1)
    return { data: { schedules, next: next === undefined ? null : cursorBetween(last!, next) } }
  },
})
