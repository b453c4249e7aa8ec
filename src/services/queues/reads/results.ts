/**
 * The service `queue:results`, a long poll with which a client awaits the outcomes of many jobs of one queue. This file
 * only validates the request and the client's rights, because the results are in the server's files. Like every read,
 * it waits until the state includes all erasures that have been answered, so it returns no erased result.
 */

import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Refused } from '../../../protocol/service.ts'
import { readService } from '../../define.ts'
import { findQueue, jobField, lacksQueue, largeField, listOf, queueField, waitField } from '../fields.ts'
import type { QueueState } from '../types.ts'
import type { EndedJobs } from './job-history.ts'

/**
 * @contract queue:results
 * The request [waits in the broker](protocol.md#waiting) until any of the jobs has ended. Ask again for the jobs that
 * `ended` lacks: a long reply ends early, and a `stale` reply lists none. A job that you name twice is listed twice.
 *
 * A job that is unknown, erased or expired is `missing`. Its `code` and `error` are those that `queue.job` gives.
 */
export const readResults = readService({
  // `replyToResults` in server/queues/read-replies.ts lists the jobs, or parks the request.
  name: 'queue:results',
  summary: 'Those of the given jobs that have ended, with their results or errors.',
  largeReplies: true,
  schema: z.object({
    queue: queueField,
    jobs: listOf(jobField, `the numbers of up to ${LIMITS.awaitedJobs} jobs`, LIMITS.awaitedJobs),
    wait_ms: waitField('until a job is done, dead or dropped'),
    large: largeField,
  }),
  needs: ({ queue }) => ({ read: [queue] }),
  read: ({ queue }, state: QueueState): { data: EndedJobs } | Refused =>
    findQueue(state, queue) === undefined ? lacksQueue(queue) : { data: { ended: [] } },
})
