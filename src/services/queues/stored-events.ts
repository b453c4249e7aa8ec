/**
 * The schemas by which `apply` reads events. They are frozen (protocol/frozen.ts), and so is the order of their fields,
 * which reaches the state's bytes. A new field of a request has no effect until it is listed here.
 */
import { z } from 'zod'
import { parseJson } from '../../protocol/envelope.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { storedName, storedText, storedWhole } from '../stored-fields.ts'
import { authorSchema } from './schedules/owners.ts'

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
})

/** The payload is a text in the line, because `apply` gets a parsed line, in which it would not be exact. */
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

export const waitEvent = z.object({
  lease: storedWhole(1),
  jobs: oneJob,
  waits: z.array(
    z.object({
      kind: z.enum(['sleep', 'signal']),
      name: z.string(),
      index: storedWhole(0),
      ms: storedWhole(0).optional(),
    }),
  ),
})

export const signalEvent = z.object({
  jobs: oneJob,
  backlog: flag,
  name: z.string(),
  json: z.string().refine((text) => parseJson(text) !== undefined),
})
