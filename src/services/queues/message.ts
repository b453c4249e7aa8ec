/**
 * What a sender can say about a job, in each of its forms: a request, a line, the state, a `load` and a state file.
 * "Add a field to jobs" in CONTRIBUTING.md says how to extend them.
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { hashOf } from '../../protocol/hash.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { isCount } from '../../protocol/replica.ts'
import { readTime } from '../../protocol/time.ts'
import { name, optional, optionalText, payloadField, shown } from '../schema.ts'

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

/** The fields of `enqueue` and of a follow-up. */
export const message = {
  channel: name('channel', 'the channel'),
  payload: payloadField('payload', 'any value'),
  key: optionalText(LIMITS.keyLength, 'jobs with the same key run one at a time, in order'),
  delay_ms: delayField('how long no worker gets the job, ms'),
  due: dueField,
}

export type Sent = z.output<z.ZodObject<typeof message>>

/**
 * The fields that a request adds to its line, before the payload. They must not be nested (core/records/head.ts).
 * @param path where the message is in its request
 */
export function lineFieldsOf(
  { key, delay_ms: delay, due }: Sent,
  now: number,
  path = '',
): { key: string | undefined; due: number | undefined } | Refusal {
  if (due != null && delay != null) return refuse('bad_request', `${path}due: give either delay_ms or due`)
  if (due != null && due - now > LIMITS.delayMs)
    return refuse('bad_request', `${path}due: must be at most ${LIMITS.delayMs / 86_400_000} days ahead`)
  return { key: key ?? undefined, due: due != null ? Math.max(0, due) : delay ? now + delay : undefined }
}

/** What a queue knows of a message. `key` is a hash; it and `due` are 0 if the message has none. */
export type Message = { n: number; bytes: number; time: number; key: number; due: number }

export const keyOf = (key: unknown): number => (typeof key === 'string' ? hashOf(key) : 0)

/** Takes the fields of its line, which may be anything, because a faulty server may have made it. */
export function messageOfLine(n: number, bytes: number, time: number, { key, due }: Data): Message {
  return { n, bytes, time, key: keyOf(key), due: isCount(due) ? due : 0 }
}

/** The numbers that follow position, size and time in a row of a `load`. Most messages need none. */
export const rowTailOf = ({ key, due }: Data): number[] =>
  key === undefined && due === undefined ? [] : [keyOf(key), isCount(due) ? due : 0]

export function messageOfRow(n: number, time: number, [, bytes, , key = 0, due = 0]: readonly number[]): Message {
  return { n, bytes: bytes!, time, key, due }
}

/** How many numbers a message has in a state file. */
export const MESSAGE_NUMBERS = 5

/** All jobs are written in one step, and a loop over the fields' names takes several times as long. */
export function putMessage(numbers: Float64Array, at: number, { n, bytes, time, key, due }: Message): void {
  numbers[at] = n
  numbers[at + 1] = bytes
  numbers[at + 2] = time
  numbers[at + 3] = key
  numbers[at + 4] = due
}

export function readMessage(next: () => number): Message {
  return { n: next(), bytes: next(), time: next(), key: next(), due: next() }
}
