/** The fields, limits and refusals that several services of queues share. */
import { z } from 'zod'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { readTime } from '../../protocol/time.ts'
import { name, optional, optionalText, payloadField, shown, whole } from '../schema.ts'
import { unknownField } from './strict.ts'
import type { Queue, QueueState } from './types.ts'

export const queueField = name('queue', 'the queue')
export const jobField = whole(1, Number.MAX_SAFE_INTEGER, "the job's number")
export const leaseField = whole(1, Number.MAX_SAFE_INTEGER, 'the lease, as `queue.take` returned it')
export const waitField = (what: string) => optional(0, LIMITS.waitMs, `how long to wait ${what}, ms; 0 by default`)
export const delayField = (description: string) => optional(0, LIMITS.delayMs, description)
export const flag = (description: string) =>
  z
    .boolean({ error: ({ input }) => `must be true or false, got ${shown(input)}` })
    .nullish()
    .describe(description)

/** A list whose length is checked before its items, so that a long one is refused quickly. */
export const listOf = <Item extends z.ZodType>(item: Item, description: string) =>
  z
    .preprocess(
      (list, { issues }) => {
        if (Array.isArray(list) && list.length > LIMITS.leaseJobs) {
          const message = `must have at most ${LIMITS.leaseJobs} items, got ${list.length}`
          issues.push({ code: 'custom', input: list, message, params: { code: 'too_large' } })
        }
        return list
      },
      z.array(item, { error: ({ input }) => `must be a list, got ${shown(input)}` }),
    )
    .describe(description) as unknown as z.ZodType<z.output<Item>[], z.input<Item>[]>

export const mapOf = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.strictObject(shape, {
    error: (issue) =>
      issue.code === 'unrecognized_keys'
        ? unknownField(issue.keys[0]!, Object.keys(shape))
        : `must be a map {${Object.keys(shape).join(', ')}}, got ${shown(issue.input)}`,
  })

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

/** The fields of a message that is to become a job. */
export const message = {
  channel: name('channel', 'the channel'),
  payload: payloadField('payload', 'any value'),
  key: optionalText(LIMITS.keyLength, 'jobs with the same key run one at a time, in order'),
  delay_ms: delayField('how long no worker gets the job, ms'),
  due: dueField,
}

type Delayed = { delay_ms?: number | null | undefined; due?: number | null | undefined }

/** When a message is due; undefined if at once. @param field where the message is in its request */
export function dueOf({ delay_ms: delay, due }: Delayed, now: number, field = ''): number | undefined | Refusal {
  if (due == null) return delay ? now + delay : undefined
  if (delay != null) return refuse('bad_request', `${field}due: give either delay_ms or due`)
  if (due - now <= LIMITS.delayMs) return Math.max(0, due)
  return refuse('bad_request', `${field}due: must be at most ${LIMITS.delayMs / 86_400_000} days ahead`)
}

/** Finds a queue, also by another spelling of its name. */
export const findQueue = ({ queues }: QueueState, queue: string): Queue | undefined =>
  queues.byName.get(queue) ?? queues.byName.get(queue.normalize())

export const noQueue = (queue: string): string => `there is no queue ${quote(queue)}; queue.set makes one`
export const lacksQueue = (queue: string): { refusal: Refusal } => ({
  refusal: refuse('not_found', noQueue(queue), 'unknown_queue'),
})
