/**
 * The service `upload:check`. A payload that is too large for one message is *uploaded* in pieces before the write that
 * uses it. This service tells the sender beforehand whether that is worthwhile: it prepares the write with placeholders
 * as payloads, and sees whether anything would be stored. The answer is only advice, which saves the upload for a write
 * that would be refused, or has only duplicates (invariant H9 in README.md).
 */
import { z } from 'zod'
import { Payload } from '../../../protocol/payload/payload.ts'
import { readService } from '../../define.ts'
import { name, omissible } from '../../schema.ts'
import { prepareMany } from '../enqueue.ts'
import { isAtLimit } from '../feed.ts'
import { jobField, leaseField, listOf, mapOf } from '../fields.ts'
import { channelField, jobFields } from '../job-request.ts'
import { wouldStoreSteps } from '../steps/add.ts'
import type { QueueState } from '../types.ts'

const { key, dedupe, delay_ms, due, priority } = jobFields
const PLACEHOLDER = new Payload('null')

const schema = z
  .object({
    channel: channelField,
    jobs: omissible(listOf(mapOf({ key, dedupe, delay_ms, due, priority }), 'the jobs or steps; none for `publish`')),
    queue: omissible(name('queue', "for steps: the parent's queue")),
    job: omissible(jobField.describe("with queue: the parent's number")),
    lease: omissible(leaseField),
  })
  .refine(
    ({ queue, job, lease, jobs }) => queue == null || [job, lease, jobs].every((field) => field != null),
    'queue needs job, lease and jobs',
  )

function isNeeded(request: z.output<typeof schema>, state: QueueState, now: number): boolean {
  const channel = state.channels.spelt(request.channel)
  const occasion = { id: '', now }
  // A `publish` is refused if any queue of its channel has reached its `limit`.
  if (request.jobs == null) return !state.queues.channels.get(channel)?.queues.some(isAtLimit)
  const jobs = request.jobs.map((job) => ({ ...job, payload: PLACEHOLDER }))
  const { queue, job: n, lease } = request
  if (queue != null) return wouldStoreSteps({ queue, n: n!, lease: lease!, to: channel, jobs }, state, occasion)
  const prepared = prepareMany({ channel, jobs }, state, occasion)
  return 'body' in prepared && prepared.body.count !== 0
}

/**
 * @contract upload:check
 * The libraries ask this before they upload the payloads of `enqueue`, `step:add` or `publish`. `needed` is false if
 * the write would now be refused, or would find all its jobs by their names. Then send the write with the names of
 * uploads that were never begun: only its own answer is final. If that is `expired`, upload after all.
 */
export const checkUpload = readService({
  name: 'upload:check',
  summary: 'Whether a write would store its large payloads.',
  schema,
  needs: ({ channel, queue }, { channels }: QueueState) => ({
    send: [channels.spelt(channel)],
    work: queue == null ? [] : [queue],
  }),
  read: (request, state: QueueState, now) => ({ data: { needed: isNeeded(request, state, now) } }),
})
