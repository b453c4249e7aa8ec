/**
 * How the settings of a queue change: which ones a request names, which ones fit together, and what a change does to
 * the queue's jobs. The settings themselves are declared in the table of protocol/queue-settings.ts, and set.ts has the
 * service `queue.set`, which calls these functions. Servers replay stored events with them, so their results may change
 * only with a new feature level.
 */

import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { SETTINGS } from '../../protocol/queue-settings.ts'
import { findsOvertakers } from '../../upgrade/stored-rules.ts'
import { findOvertakers } from './feed-hooks.ts'
import { wakeKey } from './job-hooks.ts'
import { isWaiting, letWait, rearrange } from './jobs.ts'
import type { Queue, QueueState, Queues, Settings } from './types.ts'

/** The settings of a new queue. */
export const DEFAULTS = Object.fromEntries<unknown>(
  SETTINGS.flatMap((setting) => ('default' in setting ? [[setting.name, setting.default]] : [])),
) as Settings

/** The settings that a queue may lack. Each has the `empty` value that removes it. */
export const OPTIONAL_SETTINGS = SETTINGS.filter((setting) => 'empty' in setting)

/** The settings that a request names. The others stay as they are, so a program's start does not undo a pause. */
export function settingsOf(request: Data): Partial<Settings> {
  return Object.fromEntries(SETTINGS.flatMap(({ name }) => (request[name] == null ? [] : [[name, request[name]]])))
}

/** The values that a request with `replace` gives to the settings that it omits. It does not end a pause. */
export function resetsAt(level: number): Partial<Settings> {
  const removals = OPTIONAL_SETTINGS.flatMap(({ name, since = 0, empty }) => (level >= since ? [[name, empty]] : []))
  return settingsOf({ ...DEFAULTS, paused: null, ...Object.fromEntries(removals) })
}

/** The result has no optional setting whose value is empty. */
export function mergeSettings(old: Settings, given: Partial<Settings>): Settings {
  const settings = { ...old, ...given }
  for (const { name } of OPTIONAL_SETTINGS) if (isEmpty(settings[name])) delete settings[name]
  return settings
}

/** A rate is the only map among the values. */
const isEmpty = (value: unknown): boolean => !(isMap(value) ? value.max : value)

/** Why a queue on this channel cannot have these settings, or null. */
export function checkSettings({ queues, channels }: QueueState, channel: string, settings: Settings): Refusal | null {
  const { serial, per_key: perKey, dead_to: deadTo } = settings
  if (serial && perKey !== undefined)
    return refuse('bad_request', 'per_key: a serial queue runs all jobs in order; set serial to false, or per_key to 0')
  if (deadTo === undefined) return null
  if (reportsReach(queues, deadTo, channel))
    return refuse('bad_request', `dead_to: reports in channel ${quote(deadTo)} would come back to this queue as jobs`)
  if (channels.has(deadTo)) return null
  return refuse(
    'unknown_channel',
    `dead_to: there is no channel ${quote(deadTo)}; create that queue first`,
    'unknown_dead_to',
  )
}

/** Whether two channels are the same, or a chain of `dead_to` settings leads from the first to the second. */
function reportsReach({ channels }: Queues, from: string, to: string): boolean {
  const reached = new Set([from])
  for (const name of reached)
    for (const { settings } of channels.get(name)?.queues ?? []) if (settings.dead_to) reached.add(settings.dead_to)
  return reached.has(to)
}

/** @param n the position of the event that changes them */
export function changeSettings(queue: Queue, settings: Settings, n: number, now: number, level: number): void {
  const old = queue.settings
  queue.settings = settings
  if (settings.rate === undefined) queue.recentTakes = []
  // A report of dead jobs that is under way names the old channel. With the new `n`, that report has no effect.
  if (settings.dead_to !== old.dead_to)
    queue.deaths = settings.dead_to === undefined ? undefined : { n, unreported: queue.deaths?.unreported ?? [] }
  // Only these two settings decide which jobs wait for others of their key, so only they require sorting jobs anew.
  if (settings.per_key === old.per_key && settings.serial === old.serial) return
  // Jobs that are running out of their key's new order must end before any other job of that key begins.
  if (findsOvertakers(level)) findOvertakers(queue)
  if (settings.per_key !== old.per_key) rearrange(queue, now)
  else for (const job of queue.jobs.inMemory()) if (job.key !== 0 && isWaiting(job)) letWait(queue, job, job.due, now)
  // Blocked jobs that are packed into rows to save memory are marked for unpacking if they can run now.
  for (const key of queue.jobs.packed?.keysOfBlocked() ?? []) wakeKey(queue, key)
}
