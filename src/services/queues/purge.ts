/**
 * The service `queue.purge`, which drops all jobs of a queue that are not leased to a worker. One event does that
 * however many they are: the queue closes the jobs that it has loaded, and skips those that are only in the files by
 * moving its read position to the purge itself. `prepare` makes the event on the server that got the request, and every
 * server runs `applyPurge`. A request with a `term` comes from the listener.
 */

import { z } from 'zod'
import { marksPurgedLeases } from '../../upgrade/stored-rules.ts'
import { orderedService } from '../define.ts'
import { termField } from '../terms.ts'
import { backlogSize } from './backlog.ts'
import { setLoaded } from './feed.ts'
import { findQueue, lacksQueue, noQueue, queueField } from './fields.ts'
import { noteClosed } from './job-hooks.ts'
import { closeJob } from './jobs.ts'
import { endLeases, leasesToEnd } from './leasing.ts'
import { QUEUES_LOG } from './logs.ts'
import { releaseNames } from './name-keeping.ts'
import { NO_JOB } from './packing/packed-jobs.ts'
import { keepLeasesOfTerm, madeField } from './request-hooks.ts'
import { DEAD, LEASED, type Queue, type QueueEvent, type QueueState, type Queues } from './types.ts'

/**
 * @contract queue.purge
 * This includes the jobs of a backlog that are only in the files. For a purged job, `queue.job` answers `dropped`.
 * A purge also drops the jobs that a listener has [taken ahead](amqp.md#messages-that-are-taken-ahead).
 */
export const purge = orderedService({
  name: 'queue.purge',
  summary: 'Drops all jobs of a queue that are not leased, however many they are.',
  schema: z.object({ queue: queueField, term: termField, made: madeField }),
  log: QUEUES_LOG,
  needs: ({ queue }) => ({ manage: [queue] }),
  prepare(request, state: QueueState, { now }) {
    const queue = findQueue(state, request.queue)
    if (queue === undefined) return lacksQueue(request.queue)
    // All jobs up to `after` are done or dropped already. Only reads use that, to tell which jobs the purge may have
    // dropped. `ends` names the expired leases, whose jobs are purged too.
    const after = Math.min(queue.jobs.first?.n ?? queue.loaded + 1, queue.jobs.packed?.numberAfter(0) ?? NO_JOB) - 1
    return { body: { op: 'purge', queue: queue.name, now, after, ends: leasesToEnd(queue, now) } }
  },
  reasons: { not_found: 'unknown_queue' },
  describe: (_, { queue }) => noQueue(queue),
})

/**
 * Drops the idle jobs that are packed into rows, all at once. Only parent and child jobs are visited, because their
 * relatives must learn of the drop.
 */
function purgePacked(allQueues: Queues, queue: Queue): void {
  const { packed } = queue.jobs
  if (packed === undefined) return
  queue.dropped += packed.size
  for (const n of [...queue.steps.keys(), ...queue.workflows.keys()].sort((a, b) => a - b))
    if (packed.get(n) !== undefined) noteClosed(allQueues, queue, n, 0)
  queue.dead -= packed.count(DEAD)
  allQueues.packed -= packed.size
  queue.jobs.packed = undefined
}

export function applyPurge({ n, now, body }: QueueEvent, queue: Queue, allQueues: Queues, level: number): null {
  // Only a listener sends `made`. A listener that writes is alive, so its overdue leases are extended rather than
  // ended.
  if (body.made !== undefined) keepLeasesOfTerm(queue, now)
  endLeases(queue, body.ends, now, level)
  // After anybody else's purge, the listener's prefetched jobs are dropped when it releases them (invariant Q43 in
  // README.md). Before a purge of its own, the listener has released them already.
  if (marksPurgedLeases(level) && body.term === undefined)
    for (const lease of queue.leases.values()) lease.isPurged = lease.isOfTerm
  purgePacked(allQueues, queue)
  // The newest job is closed first, so that no job becomes ready because the one before it with its key is closed.
  const jobs = queue.jobs
    .inMemory()
    .filter(({ state }) => state !== LEASED)
    .reverse()
  for (const job of jobs) closeJob(allQueues, queue, job, now)
  queue.dropped += jobs.length + backlogSize(queue)
  queue.waits?.forgetWhere((job) => !queue.jobs.has(job))
  queue.lineup?.notePurge()
  queue.unloaded = 0
  setLoaded(queue, n)
  releaseNames(allQueues, queue, 0, NO_JOB)
  return null
}
