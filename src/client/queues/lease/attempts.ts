/** Creates the `Attempt` for each job that a worker has just leased, and connects it to its lease and its worker. */
import { Attempt, type AttemptHost } from '../job.ts'
import { WorkflowAttempt, type WorkflowHost } from '../workflows/attempt.ts'
import type { OnGone } from './checker.ts'
import type { LeaseOwner, TakeReply } from './types.ts'

/** How long a workflow is postponed if the cluster has no capacity to store its step or wait. */
const NO_CAPACITY_DELAY_MS = 30_000

/** What the attempts need from their lease. `onGone` reports jobs that have left the lease. */
export type AttemptsHost = Pick<AttemptHost, 'report' | 'fail'> &
  Pick<WorkflowHost, 'suspend' | 'leave' | 'hurryProgress'> & { onGone: OnGone }

export function createAttempts(
  reply: TakeReply,
  worker: LeaseOwner,
  { report, fail, onGone, suspend, leave, hurryProgress }: AttemptsHost,
): Attempt[] {
  const { lease, alone: isSuspect = false } = reply
  // A job in its last attempt always has a lease to itself, and a suspect is always in its last attempt.
  const host: AttemptHost = { isLast: reply.last === true || isSuspect, report, fail }
  if (!worker.runsWorkflows) return reply.jobs.map((item) => new Attempt(item, lease, host))
  const { queue, call, warn, stopping, givenUp, onError, readPayload, hasFreeSlot } = worker
  const fresh = new Set(reply.fresh)
  const workflowHost: WorkflowHost = {
    call,
    warn,
    stopping,
    givenUp,
    onError,
    readPayload,
    suspend,
    leave,
    hurryProgress,
    hasFreeSlot,
    timeoutMs: reply.timeout_ms,
    numberedUpTo: reply.numbered_up_to ?? 0,
    clockOffset: reply.timestamp - performance.now(),
    onLost: (job, refusal) => onGone(refusal, (other) => other === job),
    onNoCapacity(job, { message }) {
      warn('a job is postponed, because the cluster has no room to park it', { queue, n: job.n, why: message })
      suspend(job.postponed(NO_CAPACITY_DELAY_MS))
    },
    // A suspect does not linger, since it blocks its whole worker.
    linger: isSuspect ? null : worker.linger,
    isFresh: (n) => fresh.has(n),
  }
  return reply.jobs.map((item) => new WorkflowAttempt(item, lease, host, workflowHost))
}
