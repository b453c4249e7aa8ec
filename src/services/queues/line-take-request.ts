/**
 * The fields with which a listener's `enqueue` or `queue.finish` also takes jobs (line-takes.ts). Its `term` shows that
 * it is the active listener, and `holder` is its name as a worker. The others are those of `queue.take`. A worker's
 * `queue.finish` needs only `max`, because its lease has the worker's name.
 */

import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { invalid, type Parsed } from '../../protocol/service.ts'
import { oneOf, optional, optionalText } from '../schema.ts'
import { flag } from './fields.ts'
import { DELIVERY_ORDER_KINDS } from './job-hooks.ts'
import type { Channel, Queue } from './types.ts'

const countField = (description: string) => optional(0, Number.MAX_SAFE_INTEGER, `with holder: ${description}`)

export const HOLDER_FIELDS = {
  holder: optionalText(LIMITS.nameLength, 'with term: the worker that takes jobs in the same event'),
  made: countField('the `n` of the queue in which the job is leased'),
  known: countField("the newest lease that the listener has received from that queue's takes"),
  lineup: oneOf(DELIVERY_ORDER_KINDS, 'with holder: whether priorities are `fair` or `strict`'),
}

export const MAX_FIELDS = {
  max: optional(1, LIMITS.leaseJobs, 'with holder: the maximum number of jobs to take'),
  turn: countField('a number that rises with each take'),
}

export const LINE_TAKE_FIELDS = { ...HOLDER_FIELDS, ...MAX_FIELDS }

export const WORKER_TAKE_FIELDS = {
  max: optional(1, LIMITS.leaseJobs, 'the maximum number of jobs to take directly after the outcomes'),
  ahead: optional(1, LIMITS.leaseJobs, 'with max: as in `queue.take`'),
  lines: flag('with max: as in `queue.take`'),
}

/** An erasure by user or key may not show in the state, and would then not end the lease. So the job has neither. */
const NOT_WITH_TERM = ['user', 'key', 'dedupe', 'dedupe_until']
const NAMES = Object.keys(LINE_TAKE_FIELDS)

/** Checks which fields a listener's single job has. @returns null if they fit together */
export function checkSingleOfListener(data: Data): Parsed<never> | null {
  const forbidden = NOT_WITH_TERM.find((field) => data[field] != null)
  return forbidden === undefined ? checkLineTake(data, false) : invalid([forbidden], 'with term, it needs jobs')
}

/**
 * @param needsMax false for a single job, which a handover may lease (upgrade/handover.ts)
 * @returns null if the fields of the take fit together
 */
export function checkLineTake(data: Data, needsMax = true): Parsed<never> | null {
  if (data.holder == null) {
    // A `queue.finish` has `made` for a purpose of its own, and a worker's may have `max`.
    const isOwn = (field: string): boolean => field === 'made' || (field === 'max' && data.term == null)
    const loose = NAMES.find((field) => data[field] != null && (data.queue === undefined || !isOwn(field)))
    return loose === undefined ? null : invalid([loose], 'needs holder')
  }
  if (data.term == null) return invalid(['holder'], 'needs term')
  if (data.made == null || data.known == null) return invalid(['holder'], 'needs made and known')
  const isHandover = !needsMax && data.max == null && data.turn == null
  return isHandover || (data.max != null && data.turn != null) ? null : invalid(['holder'], 'needs max and turn')
}

/** The queue in which a request or a line asks for a lease. A later queue with the same name is another one (Q22). */
export function queueOfHolder(channel: Channel | undefined, { holder, made }: Data): Queue | undefined {
  if (holder == null || channel === undefined) return undefined
  for (let at = 0; at < channel.queues.length; at++) if (channel.queues[at]!.since === made) return channel.queues[at]
  return undefined
}

/** What the line of a listener's single job has beyond the fields of other jobs, and those of a take with `max`. */
export function singleFieldsOf(request: Data, channel: Channel, now: number): Data {
  const { term, holder, made, known, lineup, max } = request
  const queue = max == null ? queueOfHolder(channel, request) : undefined
  if (queue === undefined) return { term }
  return { term, holder, made, known, lineup: queue.lineup === undefined ? (lineup ?? undefined) : undefined, now }
}

/** The line's body as subscribers get it. The term and the take are no part of the message. */
export function withoutTake(body: Data): Data {
  if (body.term === undefined) return body
  const { term: _term, now: _now, ...message } = body
  for (const field of NAMES) delete message[field]
  return message
}
