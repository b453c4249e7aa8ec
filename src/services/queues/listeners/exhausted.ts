/**
 * Q94: the *exhausted* jobs of a lineup. RabbitMQ 4 deletes a message at its default delivery limit, which nobody has
 * asked for. Here it stays as a dead job for a while. Such a job must be in nobody's way, so the limits of its queue do
 * not count it, and it is not kept if it would block another job.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isCount } from '../../../protocol/replica.ts'
import { maxIdle } from '../shares.ts'
import { DEAD, type Queue, type Queues } from '../types.ts'

export const EXHAUSTED = 'the message has passed the default delivery limit of its AMQP queue'

/** The exhausted jobs of all queues may have this part of the memory that one queue has for dead jobs. */
const SHARE_OF_IDLE = 1 / 8

export type Exhausted = { n: number; bytes: number }

/** Chooses the jobs that fit. Requests that are under way at the same time may together exceed a limit a little. */
export function chooseExhausted(all: Queues, queue: Queue, offered: readonly Exhausted[]): Exhausted[] {
  if (queue.lineup === undefined || queue.settings.serial) return []
  const { inQueue, inCluster } = LIMITS.exhausted
  const own = queue.lineup.exhausted
  let jobsLeft = Math.min(inCluster.jobs, maxIdle(all) * SHARE_OF_IDLE)
  let bytesLeft: number = inCluster.bytes
  for (const { lineup } of all.byName.values()) {
    jobsLeft -= lineup?.exhausted.size ?? 0
    bytesLeft -= lineup?.exhausted.bytes ?? 0
  }
  jobsLeft = Math.min(jobsLeft, inQueue.jobs - own.size)
  bytesLeft = Math.min(bytesLeft, inQueue.bytes - own.bytes)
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
