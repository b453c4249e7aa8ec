/**
 * A queue is either plain or has *workflows* (README.md). This file has the refusals of requests that are meant for the
 * other kind, and the fields by which a request names a job by its number or by its id.
 */

import { shellArguments } from '../../../protocol/display/shell.ts'
import { quote, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Refused } from '../../../protocol/service.ts'
import { optionalText } from '../../schema.ts'
import { findDedupe } from '../dedupe-names.ts'
import type { Queue, Queues } from '../types.ts'

/**
 * Services also use this for a repeated request, of whose refusal the servers have kept only the code.
 * @param what the service or field that only workflows have
 */
export const describePlainQueue = (queue: string, what: string): string =>
  `${what} needs a queue of workflows, and ${quote(queue)} is a plain queue; compasso queue convert ${shellArguments([queue])} makes it one`

export const needsWorkflows = ({ name }: Queue, what: string): Refused => ({
  refusal: refuse('bad_request', describePlainQueue(name, what), 'wrong_kind'),
})

/** Why a take is for the other kind of queue (invariant Q98). */
export const describeWrongTake = ({ queue, workflow }: { queue: string; workflow?: unknown }): string =>
  workflow
    ? describePlainQueue(queue, 'a worker of workflows')
    : `queue ${quote(queue)} has workflows, which only client.workflow of version 0.5.0 or later can run`

export const idField = optionalText(LIMITS.keyLength, "instead of n: the workflow's id, which is its `dedupe`")

export type Named = { n?: number | null | undefined; id?: string | null | undefined }

export const namesOneJob = ({ n, id }: Named): boolean => (n == null) !== (id == null)
export const GIVE_N_OR_ID = 'give either n or id'

/** @returns the number of the job that a request names, or 0 if no job has its id */
export const numberOf = (allQueues: Queues, queue: Queue, { n, id }: Named): number =>
  n ?? findDedupe(allQueues, queue.channel.name, id!)

/** How an error names that job. */
export const labelOf = ({ queue, n, id }: Named & { queue: string }): string =>
  `job ${n ?? quote(id)} of queue ${quote(queue)}`
