/**
 * Keeps AMQP messages that have used up their deliveries as dead jobs, called *exhausted* jobs (invariant Q94 in
 * ../README.md). RabbitMQ 4 deletes a message at its default delivery limit, although no user has asked for that limit;
 * Compasso keeps the message for a while. Such a job must not hinder others, so the limits of its queue do not count
 * it, and it is not kept if it would block another job. The queue's delivery order (`queue.lineup`) has the list of
 * these jobs.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isCount } from '../../../protocol/replica.ts'
import { maxIdle } from '../admission.ts'
import { DEAD, type Queue, type Queues } from '../types.ts'

export const EXHAUSTED = 'the message has passed the default delivery limit of its AMQP queue'

/** The exhausted jobs of all queues may have this part of the memory that one queue has for dead jobs. */
const SHARE_OF_IDLE = 1 / 8

export type Exhausted = { n: number; bytes: number }

/** Chooses the jobs that fit. Requests that are under way at the same time may together exceed a limit a little. */
export function chooseExhausted(allQueues: Queues, queue: Queue, offered: readonly Exhausted[]): Exhausted[] {
  if (queue.lineup === undefined || queue.settings.serial) return []
  const { inQueue, inCluster } = LIMITS.exhausted
  const exhaustedInQueue = queue.lineup.exhausted
  let jobsLeft = Math.min(inCluster.jobs, maxIdle(allQueues) * SHARE_OF_IDLE)
  let bytesLeft: number = inCluster.bytes
  for (const { lineup } of allQueues.byName.values()) {
    jobsLeft -= lineup?.exhausted.size ?? 0
    bytesLeft -= lineup?.exhausted.bytes ?? 0
  }
  jobsLeft = Math.min(jobsLeft, inQueue.jobs - exhaustedInQueue.size)
  bytesLeft = Math.min(bytesLeft, inQueue.bytes - exhaustedInQueue.bytes)
  const chosen: Exhausted[] = []
  for (const { n, bytes } of offered) {
    // A dead job blocks the later jobs of its key, and a dead step fails its parent.
    const isIndependent = queue.jobs.get(n)!.key === 0 && !queue.steps.has(n)
    if (!isIndependent || chosen.length + 1 > jobsLeft || bytes > bytesLeft) continue
    chosen.push({ n, bytes })
    bytesLeft -= bytes
  }
  return chosen
}

/** Call this when a `finish` has made its failed jobs dead. */
export function applyExhausted(queue: Queue, { exhausted }: Data): void {
  for (const { n, bytes } of Array.isArray(exhausted) ? exhausted.map(Object) : []) {
    const job = queue.jobs.get(n)
    if (job?.state === DEAD && job.key === 0 && isCount(bytes)) queue.lineup?.noteExhausted(job, bytes)
  }
}
