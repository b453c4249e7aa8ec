/**
 * The fields of a *handover* in a request to `enqueue`, and in the line of its message. In a handover, the listener
 * adds a single job and asks for that job's lease. Its `term` shows that it is the active listener, and `holder` is its
 * name as a worker. handover.ts applies the line.
 */

import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { invalid, type Parsed } from '../../protocol/service.ts'
import { oneOf, optional, optionalText } from '../schema.ts'
import { DELIVERY_ORDER_KINDS } from './job-hooks.ts'
import type { Channel, Queue } from './types.ts'

const positionField = (description: string) => optional(0, Number.MAX_SAFE_INTEGER, `with holder: ${description}`)

/** The fields with which a listener asks for the lease of its single job. */
export const HANDOVER_FIELDS = {
  holder: optionalText(LIMITS.nameLength, 'with term: the worker that gets the job at once, if a take would get it'),
  made: positionField('the `n` of the queue in which the job is leased'),
  known: positionField("the newest lease that the listener has received from that queue's takes"),
  lineup: oneOf(DELIVERY_ORDER_KINDS, 'with holder: whether priorities are `fair` or `strict`'),
}

/** An erasure by user or key may not show in the state, and would then not end the lease. So the job has neither. */
const NOT_WITH_TERM = ['user', 'key', 'dedupe', 'dedupe_until']
const HANDOVER_NAMES = Object.keys(HANDOVER_FIELDS)

/** Checks which fields a listener's single job has. @returns null if they fit together */
export function checkHandover(data: Data): Parsed<never> | null {
  const forbidden = NOT_WITH_TERM.find((field) => data[field] != null)
  if (forbidden !== undefined) return invalid([forbidden], 'with term, it needs jobs')
  if (data.holder != null)
    return data.made == null || data.known == null ? invalid(['holder'], 'needs made and known') : null
  const loose = HANDOVER_NAMES.find((field) => data[field] != null)
  return loose === undefined ? null : invalid([loose], 'needs holder')
}

/** The queue in which a request or a line asks for a lease. A later queue with the same name is another one (Q22). */
export const queueOfHolder = (channel: Channel | undefined, { holder, made }: Data): Queue | undefined =>
  holder == null ? undefined : channel?.queues.find(({ since }) => since === made)

/** What the line of a listener's single job has beyond the fields of other jobs. */
export function handoverFieldsOf(request: Data, channel: Channel, now: number): Data {
  const { term, holder, made, known, lineup } = request
  const queue = queueOfHolder(channel, request)
  if (queue === undefined) return { term }
  // As in a take, `lineup` is needed only until the queue has a delivery order.
  return { term, holder, made, known, lineup: queue.lineup === undefined ? (lineup ?? undefined) : undefined, now }
}

/** The line's body as subscribers get it. The term and the holder are no part of the message. */
export function withoutHandover(body: Data): Data {
  if (body.term === undefined) return body
  const { term: _term, holder: _holder, made: _made, known: _known, lineup: _lineup, now: _now, ...message } = body
  return message
}
