/** Errors in waits, postponements, drops and the owners of steps, which sim/amqp/ledger/jobs must find. */
import type { Mutant } from './mutant.ts'

const inFolder =
  (folder: string) =>
  (name: string, file: string, find: string, replace: string): Mutant => {
    return { name: `jobs: ${name}`, profile: 'amqp jobs', seeds: 150, file: `${folder}/${file}.js`, find, replace }
  }

const server = inFolder('services/queues')
const library = inFolder('client/queues')

export const JOB_MUTANTS: readonly Mutant[] = [
  server('Q106: parking uses an attempt', 'workflows/outcomes', 'attempt: 0, failedAt: 0', 'failedAt: 0'),
  server('Q101: a retry keeps a time-out', 'workflows/reopening', "wait.state === 'timeout' ||", ''),
  server('Q63: a parked job is ready', 'waits/parking', 'letWait(queue, job, until, now)', 'null'),
  server(
    'Q64: an unseen end wakes nobody',
    'waits/parking',
    '!canBeWoken || seenEnds !== countEnds(queue, n)',
    'false',
  ),
  server('Q64: a step wakes no parent', 'waits/parking', 'wake(allQueues, parentQueue, parent, now)', 'null'),
  server('Q65: a wait ends early', 'waits/add', 'now + ms', 'now + Math.floor(ms / 2)'),
  server('Q66: a late signal counts', 'waits/signal', 'endDueWaits(queue, n, event.now)', 'null'),
  server(
    'Q67: both of two signals are the first',
    'waits/signal',
    "fate === 'duplicate' || ((queue && firstLike(queue, n, request)) || position) !== position",
    'false',
  ),
  server('Q69: the waits of a closed job stay', 'steps/links', 'queue.waits?.forget(n)', 'null'),
  server(
    'Q70: the shelf loses results',
    'waits/step-packing',
    'link(allQueues, step)',
    'link(allQueues, { ...step, state: "void", end: 0 })',
  ),
  server("Q71: only a take ends a step's last lease", 'waits/expiry', 'waiting.rows === 0', 'true'),
  server(
    'Q72: a cap refuses an awaited signal',
    'waits/signal',
    'waitsFor(queue, n, hashOf(request.name)).length > 0',
    'false',
  ),
  server('Q73: a deadlock is no trouble', 'troubles/deadlocks', 'deadlock === null', 'true'),
  server('Q75: a postponed job is ready', 'keys/postpone', 'letWait(queue, job, now + delay, now)', 'null'),
  server('Q76: no key is held', 'keys/postpone', 'isWholeKey === true', 'false'),
  server('Q77: a drop hides a lease', 'leased-drops', 'leased.length > 0', 'false'),
  server('Q78: a dead step outlives a done job', 'steps/inheritance', "step.state === 'dead'", 'false'),
  server('Q79: nobody inherits a step', 'steps/inheritance', 'heir !== undefined', 'false'),
  server("Q80: a key's slots ignore priorities", 'keys/slots', '0 - priority', '0'),
  server('Q81: a step inherits no priority', 'steps/add', 'step.priority == null', 'false'),
  library('a dropped job begins unchecked', 'lease/runner', 'this.#host.isStale()', 'false'),
  library('a drop breaks a serial lease', 'lease/checker', 'reply.closed.includes(n)', 'false'),
  library('a postponed job fails', 'job', 'return this.released()', 'void 0'),
  library('a prefetched job of a held key begins', 'lease/lease', 'job.key !== key', 'true'),
]
