/**
 * Building blocks that several services of queues share: the zod schemas of common fields in their requests, and the
 * lookup of a queue by its name, with the refusal for an unknown one. A schema's description appears in the reference.
 */
import { z } from 'zod'
import { isMap } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { checkJson } from '../../protocol/json-values.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { name, optional, refusing, shown, whole } from '../schema.ts'
import { unknownField } from './strict.ts'
import type { Queue, QueueState } from './types.ts'

export const queueField = name('queue', 'the queue')
export const jobField = whole(1, Number.MAX_SAFE_INTEGER, "the job's number")
export const leaseField = whole(1, Number.MAX_SAFE_INTEGER, 'the lease, as `queue.take` returned it')
export const waitField = (forWhat: string) =>
  optional(0, LIMITS.waitMs, `how long to wait ${forWhat}, ms; 0 by default`)
export const flag = (description: string) =>
  z
    .boolean({ error: ({ input }) => `must be true or false, got ${shown(input)}` })
    .nullish()
    .describe(description)

export const waitNameField = (description: string) =>
  z
    .string({ error: ({ input }) => `must be text, got ${shown(input)}` })
    .min(1, 'must not be empty')
    .max(LIMITS.waits.nameLength, `must have at most ${LIMITS.waits.nameLength} characters`)
    .refine((text) => text.isWellFormed(), 'is not well-formed Unicode')
    .describe(description)

export const errorField = z
  .string({ error: ({ input }) => `must be text, got ${shown(input)}` })
  .transform((text) => text.slice(0, LIMITS.errorLength).toWellFormed())
  .describe('what went wrong')

export const detailsField = z
  .unknown()
  .check(refusing((given) => checkJson('the value', given, LIMITS.progress)))
  .refine((given) => isMap(given), 'must be a map')
  .nullish()
  .meta({
    description: "the error's `name`, `code` and `data`, for the workflow that gets it",
    type: ['object', 'null'],
  })

export const largeField = flag('whether the caller can read a payload or result that is stored in pieces')

/** A list whose length is checked before its items, so that a long one is refused quickly. */
export const listOf = <Item extends z.ZodType>(item: Item, description: string, maxItems: number = LIMITS.leaseJobs) =>
  z
    .preprocess(
      (list, { issues }) => {
        if (Array.isArray(list) && list.length > maxItems) {
          const message = `must have at most ${maxItems} items, got ${list.length}`
          issues.push({ code: 'custom', input: list, message, params: { code: 'too_large' } })
        }
        return list
      },
      z.array(item, { error: ({ input }) => `must be a list, got ${shown(input)}` }),
    )
    .describe(description) as unknown as z.ZodType<z.output<Item>[], z.input<Item>[]>

/** A map that refuses unknown fields, and names the known ones in its error. */
export const mapOf = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.strictObject(shape, {
    error: (issue) =>
      issue.code === 'unrecognized_keys'
        ? unknownField(issue.keys[0]!, Object.keys(shape))
        : `must be a map {${Object.keys(shape).join(', ')}}, got ${shown(issue.input)}`,
  })

/** Finds a queue, also by another Unicode spelling of its name. */
export const findQueue = ({ queues }: QueueState, queue: string): Queue | undefined =>
  queues.byName.get(queue) ?? queues.byName.get(queue.normalize())

export const noQueue = (queue: string): string => `there is no queue ${quote(queue)}; queue.set makes one`
export const lacksQueue = (queue: string): { refusal: Refusal } => ({
  refusal: refuse('not_found', noQueue(queue), 'unknown_queue'),
})
