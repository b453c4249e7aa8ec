/**
 * The fields that a sender can give for a job, and how a server turns them into the fields of the job's line in
 * `publications.jsonl`. `enqueue`, the steps of workflows, and the follow-ups of a `queue.finish` all use these
 * schemas.
 */

import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { type ExtensionName, SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { Payload } from '../../protocol/payload/payload.ts'
import { readTime } from '../../protocol/time.ts'
import { refuseNewField } from '../levels.ts'
import { name, oneOf, optional, optionalText, payloadField, shown } from '../schema.ts'
import { checkKeyPriority } from './key-priority.ts'
import { metaField, metaInLine } from './meta.ts'
import type { QueueState } from './types.ts'

const DAY_MS = 86_400_000

/**
 * Only the listener may send `yields`, for a message that ranks below ordinary
 * ones. The queue stores it as a negative priority.
 * @internal
 */
export const yieldsField = optional(1, LIMITS.priority, 'how far the job ranks below one without a priority')

export const delayField = (description: string) => optional(0, LIMITS.delayMs, description)

const dueField = z
  .unknown()
  .transform((value, { issues }): number => {
    const due = readTime(value)
    if (typeof due === 'number') return due
    const message = `must be a time such as 2027-01-31T09:00Z, got ${shown(value)}: ${due.why}; delay_ms takes a duration`
    issues.push({ code: 'custom', input: value, message })
    return z.NEVER
  })
  .nullish()
  .meta({
    description:
      'instead of delay_ms: the time before which no worker gets the job, as ms since 1970 or ISO text with a zone',
    type: ['number', 'string', 'null'],
  })

export const channelField = name('channel', 'the channel')

export const untilField = oneOf(
  ['taken', 'closed'] as const,
  'when the name in dedupe is free again: once a worker has taken the job, or once it is done or dropped',
)

/** The *extensions* are the fields that need only an entry in the table of protocol/job-fields.ts. */
const extensionFields = Object.fromEntries(
  SENDER_EXTENSIONS.map(({ name, max, description }) => [name, optional(0, max, description)]),
) as Record<ExtensionName, ReturnType<typeof optional>>

/** The schema of each field of a job in a request. */
export const jobFields = {
  payload: payloadField('payload', 'any value'),
  key: optionalText(LIMITS.keyLength, 'jobs with the same key run one at a time, in order'),
  delay_ms: delayField('how long no worker gets the job, ms'),
  due: dueField,
  dedupe: optionalText(
    LIMITS.keyLength,
    "the sender's name for the job; the channel takes no second one with this name",
  ).refine((name) => name?.trim() !== '', 'must not be blank; leave it out for a job without a name'),
  priority: optional(0, LIMITS.priority, 'a job with a higher priority is handed out first; 0 by default'),
  meta: metaField,
  dedupe_until: untilField,
  deadline_ms: delayField('for a workflow: after how many ms from now it is cancelled'),
  ...extensionFields,
}

export const followUpFields = { channel: channelField, ...jobFields }

export type SentJob = z.output<z.ZodObject<typeof jobFields>>
export type SentFollowUp = z.output<z.ZodObject<typeof followUpFields>>

/**
 * The fields of a line, apart from its payload and extensions; `undefined` is not stored. Servers read a line only up
 * to `meta` or the payload (core/records/head.ts). So `meta` must come directly before the payload, and no other field
 * may be a map or a list.
 */
export type LineFields = {
  key: string | undefined
  due: number | undefined
  dedupe: string | undefined
  dedupe_until: string | undefined
  priority: number | undefined
  yields: number | undefined
  deadline: number | undefined
  meta: Payload | undefined
}

/**
 * Checks what the schemas cannot check, and turns a delay into a due time.
 * @param path where the job is in its request, for error messages
 * @internal
 */
export function lineFieldsOf(
  sent: SentJob & { yields?: number | null | undefined },
  channel: string,
  state: QueueState,
  now: number,
  path = '',
): LineFields | Refusal {
  const { key, delay_ms: delayMs, due, dedupe, dedupe_until: dedupeUntil, priority, meta } = sent
  if (due != null && delayMs != null) return refuse('bad_request', `${path}due: give either delay_ms or due`)
  if (due != null && due - now > LIMITS.delayMs)
    return refuse('bad_request', `${path}due: must be at most ${LIMITS.delayMs / DAY_MS} days ahead`)
  const keyRefusal = priority && key != null ? checkKeyPriority(state, channel, path) : null
  if (keyRefusal !== null) return keyRefusal
  if (dedupeUntil != null && dedupe == null)
    return refuse('bad_request', `${path}dedupe_until: needs dedupe, the job's name`)
  if (sent.deadline_ms != null && !state.queues.channels.get(channel)?.queues.some(({ isWorkflow }) => isWorkflow))
    return refuse('bad_request', `${path}deadline_ms: only a workflow has a deadline`, 'wrong_kind')
  const extensions = SENDER_EXTENSIONS.filter(({ name }) => (sent as Data)[name])
  const tooNew = refuseNewField(state, extensions, path)
  if (tooNew !== null) return tooNew.refusal
  return {
    key: key ?? undefined,
    due: due != null ? Math.max(0, due) : delayMs ? now + delayMs : undefined,
    dedupe: dedupe ?? undefined,
    dedupe_until: dedupeUntil ?? undefined,
    priority: priority || undefined,
    yields: sent.yields || undefined,
    deadline: sent.deadline_ms == null ? undefined : now + sent.deadline_ms,
    meta: meta == null ? undefined : metaInLine(meta),
  }
}

/**
 * Adds the extensions that the sender has given to the body of a job's line, directly after the channel. The type of
 * `body` makes every caller list all other fields of a line.
 */
export function withExtensions(body: Omit<LineFields, 'yields' | 'deadline'> & Data, sent: Data): Data {
  let extended: Data = body
  for (let at = 0; at < SENDER_EXTENSIONS.length; at++) {
    const { name } = SENDER_EXTENSIONS[at]!
    if (sent[name]) extended = { user: body.user, channel: body.channel, [name]: sent[name], ...extended }
  }
  return extended
}
