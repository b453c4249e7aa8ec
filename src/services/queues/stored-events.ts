/**
 * The schemas by which servers read the stored events of `queue.set`, schedules, uploads, waits, signals and runs. A
 * server applies old events again at each start, and they must have the same effect as before. So these schemas are
 * *frozen*: unlike those of requests, they never become stricter (protocol/frozen.ts). The order of their fields
 * reaches the bytes of the state, so a new field goes at the end.
 */
import { z } from 'zod'
import { parseJson } from '../../protocol/envelope.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import type { SettingName, SettingValues } from '../../protocol/queue-settings.ts'
import { storedName, storedText, storedWhole } from '../stored-fields.ts'
import { authorSchema } from './job-hooks.ts'

/**
 * The fields that a request may have if this schema reads its event. Any other field would be stored without having an
 * effect, so the schema of a request `satisfies` this type. `Unstored` names the fields that only `prepare` reads.
 */
export type FieldsStoredIn<Event extends z.ZodObject, Unstored extends string = never> = {
  [Field in keyof Event['shape'] | Unstored]?: z.ZodType
}

/** A schema for every entry of the table of settings, and for any other fields. */
type WithAllSettings = { [Name in SettingName]: z.ZodType<SettingValues[Name] | null | undefined> } & z.ZodRawShape

const flag = z.boolean().nullish()

export const queueEvent = z.object({
  queue: storedName,
  channel: storedName.nullish(),
  from: storedWhole(0).or(z.literal('last')).nullish(),
  lease_ms: storedWhole(FROZEN.leaseMs.least, FROZEN.leaseMs.most).nullish(),
  attempts: storedWhole(0, 1_000_000).nullish(),
  backoff_ms: storedWhole(0, 3_600_000).nullish(),
  serial: flag,
  limit: storedWhole(0).nullish(),
  paused: flag,
  keep_ms: storedWhole(FROZEN.storage.leastMs, FROZEN.storage.mostMs).nullish(),
  timeout_ms: storedWhole(FROZEN.timeoutMs.least, FROZEN.timeoutMs.most).or(z.literal(0)).nullish(),
  rate: z
    .strictObject({ max: storedWhole(0), per_ms: storedWhole(1, FROZEN.ratePerMs).nullish() })
    .refine(({ max, per_ms }) => max === 0 || per_ms != null)
    .nullish(),
  concurrency: storedWhole(0).nullish(),
  keep_bytes: storedWhole(FROZEN.storage.leastBytes).nullish(),
  deletable: flag,
  term: storedWhole(1).nullish(),
  per_key: storedWhole(0, 1_000_000).nullish(),
  dead_to: z.literal('').or(storedName).nullish(),
  replace: flag,
  dead_keep_ms: storedWhole(0, FROZEN.storage.mostMs).nullish(),
  workflow: flag,
} satisfies WithAllSettings)

/** `json` is the payload as text. Events are applied in parsed form, and parsing could change the payload's numbers. */
export const scheduleEvent = z.object({
  schedule: storedName,
  channel: storedName,
  cron: storedText(256).nullish(),
  every_ms: storedWhole(FROZEN.everyMs.least, FROZEN.everyMs.most).nullish(),
  timezone: storedText(64).nullish(),
  key: storedText(FROZEN.keyLength).nullish(),
  priority: storedWhole(0, FROZEN.priority).nullish(),
  paused: flag,
  overlap: flag,
  dedupe: storedText(FROZEN.keyLength)
    .refine((name) => name.trim() !== '')
    .nullish(),
  dedupe_until: z.enum(['taken', 'closed']).nullish(),
  ...authorSchema.shape,
  json: z.string().refine((text) => parseJson(text) !== undefined),
})

export const uploadEvent = z.object({
  upload: z.string().regex(/^[\w-]{16,64}$/),
  as: z.enum(['text', 'bytes', 'json']),
  bytes: storedWhole(1, FROZEN.large.bytes),
  channel: storedName,
  user: storedName.nullish(),
  key: storedText(FROZEN.keyLength).nullish(),
  queue: storedName.nullish(),
  job: storedWhole(1).nullish(),
  lease: storedWhole(1).nullish(),
})

const oneJob = z.tuple([storedWhole(1)])

const withdrawn = z.array(z.object({ name: z.string(), index: storedWhole(0).nullish() })).optional()

export const waitEvent = z.object({
  lease: storedWhole(1),
  jobs: oneJob,
  waits: z.array(
    z.object({
      kind: z.enum(['sleep', 'signal', 'cancel']),
      name: z.string(),
      index: storedWhole(0),
      ms: storedWhole(0).optional(),
    }),
  ),
  withdraw: withdrawn,
  after: storedWhole(0).optional(),
})

export const signalEvent = z.object({
  jobs: oneJob,
  backlog: flag,
  name: z.string(),
  json: z.string().refine((text) => parseJson(text) !== undefined),
  dedupe: z.string().optional(),
})

const ofRunningWorkflow = { lease: storedWhole(1), jobs: oneJob, after: storedWhole(0).optional() }

/** Only a failure has `attempt`. */
export const runEvent = z.object({
  ...ofRunningWorkflow,
  name: z.string().optional(),
  index: storedWhole(0).optional(),
  attempt: storedWhole(1).optional(),
  final: flag,
  delay_ms: storedWhole(0).optional(),
  attempts: storedWhole(0).optional(),
  seen: storedWhole(0).optional(),
})

export const againEvent = z.object({
  ...ofRunningWorkflow,
  withdraw: withdrawn,
})

/** The names are hashes, because they may quote a job that is being erased. */
export const interruptEvent = z.object({
  lease: storedWhole(1),
  jobs: oneJob,
  seen: storedWhole(0).optional(),
  shielded: storedWhole(1).optional(),
  waits: z.array(z.object({ kind: z.enum(['sleep', 'signal']), name: storedWhole(1), index: storedWhole(0) })),
  steps: z.array(storedWhole(1)),
})

export const cancelEvent = z.object({ jobs: oneJob })

/** `from` is an end. */
export const rewindEvent = z.object({ jobs: oneJob, round: storedWhole(0), from: storedWhole(1) })

/** `name` is a hash. */
export const skipEvent = z.object({ jobs: oneJob, name: storedWhole(1).optional() })
