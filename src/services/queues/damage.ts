/**
 * Makes the jobs dead whose lines damage has destroyed (invariant Q96 in README.md). The state lists the positions of
 * the lost lines (protocol/losses.ts). A server finds the open jobs among them, and makes an event `damage`, which
 * names them as a `finish` names failed jobs. So reports, parents and those who await a result learn of these deaths as
 * of any other.
 */
import { z } from 'zod'
import { isMap } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { DAMAGED, type Gap, isInGap, type WithLosses } from '../../protocol/losses.ts'
import { isCount } from '../../protocol/replica.ts'
import { orderedService } from '../define.ts'
import { PUBLICATIONS } from '../publication.ts'
import { failAttempt } from './attempts.ts'
import { unpack } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import { DEAD, type Job, type Queue, type QueueEvent, type QueueState, type Queues } from './types.ts'
import type { Wait } from './waits/tables.ts'

/** Whether the message at a position, if there was one, has lost its line or a piece of its payload. */
export const isLostMessage = ({ losses }: WithLosses, n: number): boolean =>
  losses?.some(({ gaps, messages }) => isInGap(gaps, PUBLICATIONS, n) || messages?.includes(n)) ?? false

/**
 * Whether a job can never replay its waits: the line with a signal's value, or with the name of a wait, is lost. A
 * workflow needs every line of its record.
 */
export function hasLostWait(gaps: readonly Gap[], { waits, isWorkflow }: Queue, n: number): boolean {
  if (waits === undefined) return false
  const isLost = (line: number): boolean => isInGap(gaps, QUEUES_LOG, line)
  // A signal has the name too, so in a plain queue only a wait that ends by time needs its own line.
  const needsLine = ({ kind, state }: Wait): boolean =>
    isWorkflow ? state !== 'void' : kind === 'sleep' || state === 'timeout'
  const ofWaits = waits.waitsOf(n).flatMap((wait) => (needsLine(wait) ? wait.line : []))
  return [...waits.signalsOf(n), ...ofWaits, ...(waits.records?.linesOf(n) ?? [])].some(isLost)
}

/** Whether a job lacks a line without which it cannot run. */
export const isLostJob = (storage: WithLosses, queue: Queue, n: number): boolean =>
  isLostMessage(storage, n) || (storage.losses?.some(({ gaps }) => hasLostWait(gaps, queue, n)) ?? false)

/** Whether a job has died of damage. Its size is then 0, which that of no line is. */
export const isDamaged = ({ state, bytes }: Job): boolean => state === DEAD && bytes === 0

export const damage = orderedService({
  name: '(damage jobs)',
  summary: 'Makes the jobs dead whose lines are lost.',
  schema: z.custom<{ queue: string; jobs: number[] }>(),
  log: QUEUES_LOG,
  prepare({ queue: name, jobs }, { queues, storage }: QueueState, { now }) {
    const queue = queues.byName.get(name)
    const failed = jobs
      .flatMap((n) => queue?.jobs.get(n) ?? [])
      .filter((job) => !isDamaged(job) && isLostJob(storage, queue!, job.n))
      .map(({ n, attempt }) => ({ n, attempt, error: DAMAGED, final: true }))
    return failed.length === 0 ? { data: {} } : { body: { op: 'damage', queue: name, now, failed } }
  },
})

/** Every server may make this event, so it ignores the jobs that are closed or have died of damage already. */
export function applyDamage(event: QueueEvent, queue: Queue, allQueues: Queues, level: number): ErrorCode | null {
  const { n, now, body } = event
  if (!Array.isArray(body.failed) || !body.failed.every(isMap)) return 'bad_request'
  for (const entry of body.failed) {
    const found = queue.jobs.get(entry.n as number)
    if (found === undefined || isDamaged(found)) continue
    const job = unpack(allQueues, queue, found.n, now)
    queue.waits?.unpark(job.n)
    failAttempt(queue, job, { failedAt: n, retryAt: 0, isFinal: true }, now, level)
    // A take that came after the request has given the job to nobody, so it counts as no attempt.
    if (isCount(entry.attempt)) job.attempt = entry.attempt
    Object.assign(job, { bytes: 0, lease: 0, lastLine: n })
  }
  return null
}
