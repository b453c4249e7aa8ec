/** The settings of a queue: which ones fit together, and what a change does to its jobs. */
import type { Data } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isWaiting, letWait, rearrange } from './jobs.ts'
import { wakeKey } from './keys/order.ts'
import { findOvertakers } from './keys/overtakers.ts'
import type { Queue, QueueState, Queues, Settings } from './types.ts'

export const DEFAULTS: Settings = {
  lease_ms: 30_000,
  attempts: 15,
  backoff_ms: 1000,
  serial: false,
  limit: 0,
  paused: false,
}

/** The settings that a queue may lack, each with its first level, and the value that removes it. */
export const OPTIONAL = [
  { name: 'timeout_ms', since: LEVELS.fullJobs, none: 0 },
  { name: 'rate', since: LEVELS.fullJobs, none: { max: 0 } },
  { name: 'concurrency', since: LEVELS.fullJobs, none: 0 },
  { name: 'per_key', since: LEVELS.fairJobs, none: 0 },
  { name: 'dead_to', since: LEVELS.fairJobs, none: '' },
  { name: 'dead_keep_ms', since: LEVELS.ageing, none: 0 },
] as const

/** The settings that a request names. Others stay as they are, so a program's start does not undo a pause. */
export function settingsOf(request: Data): Partial<Settings> {
  const given = [...Object.keys(DEFAULTS), ...OPTIONAL.map(({ name }) => name)].filter((name) => request[name] != null)
  return Object.fromEntries(given.map((name) => [name, request[name]]))
}

/** What `replace` adds to a request. */
export function resetsAt(level: number): Partial<Settings> {
  const removals = OPTIONAL.flatMap(({ name, since, none }) => (level >= since ? [[name, none]] : []))
  return settingsOf({ ...DEFAULTS, paused: null, ...Object.fromEntries(removals) })
}

export function merged(old: Settings, given: Partial<Settings>): Settings {
  const settings = { ...old, ...given }
  for (const { name } of OPTIONAL) if (!(name === 'rate' ? settings.rate?.max : settings[name])) delete settings[name]
  return settings
}

/** Why a queue on this channel cannot have these settings, or null. */
export function checkSettings({ queues, channels }: QueueState, channel: string, settings: Settings): Refusal | null {
  const { serial, per_key: perKey, dead_to: deadTo } = settings
  if (serial && perKey !== undefined)
    return refuse('bad_request', 'per_key: a serial queue runs all jobs in order; set serial to false, or per_key to 0')
  if (deadTo === undefined) return null
  if (leadsTo(queues, deadTo, channel))
    return refuse('bad_request', `dead_to: reports in channel ${quote(deadTo)} would come back to this queue as jobs`)
  if (channels.has(deadTo)) return null
  return refuse(
    'unknown_channel',
    `dead_to: there is no channel ${quote(deadTo)}; create that queue first`,
    'unknown_dead_to',
  )
}

function leadsTo({ channels }: Queues, from: string, to: string): boolean {
  const reached = new Set([from])
  for (const name of reached)
    for (const { settings } of channels.get(name)?.queues ?? []) if (settings.dead_to) reached.add(settings.dead_to)
  return reached.has(to)
}

/** @param n the position of the event */
export function changeSettings(queue: Queue, settings: Settings, n: number, now: number, level: number): void {
  const old = queue.settings
  queue.settings = settings
  if (settings.rate === undefined) queue.recentTakes = []
  // A report that is under way names the old channel, and must not count.
  if (settings.dead_to !== old.dead_to)
    queue.deaths = settings.dead_to === undefined ? undefined : { n, unreported: queue.deaths?.unreported ?? [] }
  if (settings.per_key === old.per_key && settings.serial === old.serial) return
  if (level >= LEVELS.revivals) findOvertakers(queue)
  if (settings.per_key !== old.per_key) rearrange(queue, now)
  else for (const job of queue.jobs.inMemory()) if (job.key !== 0 && isWaiting(job)) letWait(queue, job, job.due, now)
  for (const key of queue.jobs.packed?.keysOfBlocked() ?? []) wakeKey(queue, key)
}
