/** H6: tells the operator of a large job that holds up its queue, because no worker can read it. */
import type { Complain } from '../../platform/logger/complaints.ts'
import { nextJobOf } from '../../services/queues/take.ts'
import type { Job, Queue } from '../../services/queues/types.ts'

/** A current worker is refused too, but takes the job directly afterwards. */
const PATIENCE_MS = 3000
const BLOCKED = 'a job with a large payload holds up its queue; upgrade the workers, or drop the job'

/** @returns a function to call when a take is refused with `needs_large` */
export function watchOlderWorkers(complain: Complain): (queue: Queue | undefined) => void {
  const refusals = new WeakMap<Job, { attempt: number; since: number }>()
  return (queue) => {
    const job = queue && nextJobOf(queue)
    if (job === undefined) return
    const first = refusals.get(job)
    if (first?.attempt !== job.attempt) refusals.set(job, { attempt: job.attempt, since: performance.now() })
    else if (performance.now() - first.since > PATIENCE_MS) complain(BLOCKED, { queue: queue!.name, job: job.n })
  }
}
