/**
 * The schema of the request `queue.set`. Its settings are derived from the table in protocol/queue-settings.ts. The
 * other fields say where a new queue begins, and which retention policy its channel gets. The schema by which servers
 * read the stored event is a separate, frozen one in stored-events.ts.
 */

import { z } from 'zod'
import { LIMITS } from '../../protocol/limits.ts'
import { rangeOf, SETTINGS, type Setting, type SettingName, type SettingValues } from '../../protocol/queue-settings.ts'
import { STORAGE_LIMITS } from '../../protocol/storage.ts'
import { name, omissible, optional, shown, whole } from '../schema.ts'
import { termField } from '../terms.ts'
import { flag, mapOf, queueField } from './fields.ts'
import type { FieldsStoredIn, queueEvent } from './stored-events.ts'

function fieldOf(setting: Setting): z.ZodType {
  const mentionsDefault = 'default' in setting && setting.default
  const description = mentionsDefault ? `${setting.description}; ${setting.default} by default` : setting.description
  switch (setting.kind) {
    case 'switch':
      return flag(description)
    case 'channel': {
      const channelOrNone = z.union([z.literal(''), name(setting.name, 'a channel')], {
        error: ({ input }) => `must be the name of a channel, or empty, got ${shown(input)}`,
      })
      return omissible(channelOrNone.describe(description))
    }
    case 'rate': {
      const rate = mapOf({
        max: whole(0, Number.MAX_SAFE_INTEGER, 'the most jobs; 0 for no limit'),
        per_ms: optional(1, LIMITS.ratePerMs, 'the time, ms'),
      })
      return omissible(
        rate.refine(({ max, per_ms }) => max === 0 || per_ms != null, 'needs per_ms').describe(description),
      )
    }
    default: {
      const { least, most, orZero } = rangeOf(setting)
      if (!orZero) return optional(least, most, description)
      const tooLow = `must be 0 or at least ${least}${setting.kind === 'age' ? ', because it counts milliseconds' : ''}`
      return omissible(whole(0, most, description).refine((value) => value === 0 || value >= least, tooLow))
    }
  }
}

const settingFields = Object.fromEntries(SETTINGS.map((setting) => [setting.name, fieldOf(setting)])) as {
  [Name in SettingName]: z.ZodOptional<z.ZodNullable<z.ZodType<SettingValues[Name], SettingValues[Name]>>>
}

const { lease_ms, attempts, backoff_ms, serial, limit, paused, ...optionalFields } = settingFields
const { timeout_ms, rate, concurrency, per_key, dead_to, ...newestFields } = optionalFields

/** JSON-RPC takes parameters by position too, so this order must stay. New settings follow at the end. */
export const setSchema = z.object({
  queue: queueField,
  channel: omissible(name('channel', "the channel whose messages are its jobs; the queue's own name by default")),
  from: z
    .union([z.int().min(0), z.literal('last')], {
      error: ({ input }) => `must be a position or "last", got ${shown(input)}`,
    })
    .nullish()
    .describe(
      'for a new queue: the position after which it begins, or "last"; by default, where a queue with its name was deleted, or 0',
    ),
  lease_ms,
  attempts,
  backoff_ms,
  serial,
  limit,
  paused,
  keep_ms: optional(
    STORAGE_LIMITS.leastMs,
    STORAGE_LIMITS.mostMs,
    'how long the channel keeps finished jobs, ms; it cannot shorten a chosen policy; a new channel keeps up to 7 days by default',
  ),
  timeout_ms,
  rate,
  concurrency,
  keep_bytes: optional(
    STORAGE_LIMITS.leastBytes,
    Number.MAX_SAFE_INTEGER,
    'with keep_ms: how many bytes of messages, results and histories of jobs the channel keeps',
  ),
  deletable: flag('with keep_ms: whether channel.delete may erase the channel once it has no queue'),
  term: termField,
  per_key,
  dead_to,
  replace: flag('whether the settings that the request omits return to their defaults; a pause stays'),
  ...newestFields,
  workflow: flag('whether the jobs are workflows; only queue:convert changes that, so later requests may omit this'),
} satisfies FieldsStoredIn<typeof queueEvent>)

export type SetRequest = z.output<typeof setSchema>
