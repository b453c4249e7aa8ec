/**
 * Keeps AMQP messages that have used up their deliveries as dead jobs, called *exhausted* jobs (invariant Q94 in
 * ../README.md). RabbitMQ 4 deletes a message at its default delivery limit, although no user has asked for that limit;
 * Compasso keeps the message until somebody retries or drops it. AMQP clients do not see such a job, so the `limit` of
 * its queue does not count it. The queue's delivery order (`queue.lineup`) has the list of these jobs.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { isCount } from '../../../protocol/replica.ts'
import { DEAD, type Queue } from '../types.ts'

export const EXHAUSTED = 'the message has passed the default delivery limit of its AMQP queue'

export type Exhausted = { n: number; bytes: number }

/** The others become ordinary dead jobs, because they block their queue or their key, or fail their parent. */
export function chooseExhausted(queue: Queue, offered: readonly Exhausted[]): Exhausted[] {
  if (queue.lineup === undefined || queue.settings.serial) return []
  return offered.filter(({ n }) => queue.jobs.get(n)!.key === 0 && !queue.steps.has(n))
}

/** Call this when a `finish` has made its failed jobs dead. */
export function applyExhausted(queue: Queue, { exhausted }: Data): void {
  if (!Array.isArray(exhausted)) return
  for (const { n, bytes } of exhausted.map(Object)) {
    const job = queue.jobs.get(n)
    if (job?.state === DEAD && job.key === 0 && isCount(bytes)) queue.lineup?.noteExhausted(job, bytes)
  }
}
