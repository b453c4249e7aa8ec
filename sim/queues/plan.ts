/** The queues of a run. */
import type { Application } from '../../src/protocol/service.ts'
import { type State, withInternal } from '../../src/services/index.ts'
import { createQueues } from '../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../src/services/queues/types.ts'

export const LEASE_MS = 1000
const USUAL = { lease_ms: LEASE_MS, backoff_ms: 40, attempts: 3 }

/** The two steps of a pipeline. */
export const FIRST = { queue: 'first', channel: 'in', ...USUAL, limit: 14 }
export const SECOND = { queue: 'second', channel: 'out', ...USUAL, attempts: 2 }
/** It is made late, and begins in the past. */
export const SERIAL = { queue: 'serial', channel: 'in', ...USUAL, serial: true }
/** It reads what the chat's clients publish, and is deleted and made again. */
export const CHAT = { queue: 'chat', channel: 'bossa', ...USUAL }

/** The name of a service that has workers. */
export const SERVED = 'echo'

/** What the payload of a job says. A poisonous job kills every worker that begins it, until the faults stop. */
export type Work = { of: string; poison?: boolean }

export function withSizes(app: Application<State>, sizes: Sizes | null): Application<State> {
  if (sizes === null) return app
  return { ...withInternal(app), create: () => ({ ...app.create(), queues: createQueues(sizes) }) }
}

/** What must happen in a thousand seeds with queues. */
export const QUEUE_CASES: readonly string[] = [
  ...['worker crashed', 'worker poisoned', 'worker paused', 'request late', 'lease ran out', 'lease extended'],
  ...['job done', 'job done late', 'job released', 'job dead', 'job retried', 'job dropped', 'job awaited'],
  ...['finish refused at once', 'finish refused in the order', 'follow-up', 'follow-up orphaned', 'follow-up doubled'],
  ...['chain longer than a batch', 'chain fetched', 'load', 'load outrun', 'entry limit met', 'job refused as full'],
  ...['job refused by its dedupe', 'queue paused', 'queue deleted', 'request parked', 'wake'],
  ...['call served', 'slow call', 'call for a second worker', 'lease spared', 'outage longer than a lease'],
  ...['take made after an enqueue', 'take made after a finish', 'job taken ahead', 'job packed'],
  'name kept by its job',
]

/** The further settings in weather with priorities. The rate leaves room for the last job of a run. */
export const PACED = [
  { queue: FIRST.queue, concurrency: 4 },
  { queue: SECOND.queue, timeout_ms: LEASE_MS, rate: { max: 5, per_ms: 300 } },
]

export const SCHEDULE = { schedule: 'tick', channel: SECOND.channel, every_ms: 1000, payload: { of: 'the schedule' } }
/** Each of these channels has such a schedule. */
export const SCHEDULED = [SECOND.channel, FIRST.channel]

/** Keys that may only send. A request names one as its `user`. The servers have heard that the last is removed. */
export const [SENDERS, REMOVED_KEY] = [['web', 'shop'], 'leaked']

/** What must happen in a thousand seeds with priorities. */
export const PRIORITY_CASES: readonly string[] = [
  ...['jobs added together', 'job of a batch existed', 'job ahead of the backlog', 'job overtaken', 'queue purged'],
  ...['rate reached', 'concurrency reached', 'time limit reached', 'progress'],
  ...['schedule set again', 'schedule fired', 'schedule missed times', 'fire outrun'],
  ...[
    'schedule fired without overlap',
    'schedule taken over',
    'schedule named its job',
    'schedule lost a job to its name',
  ],
]

/** What must happen in a thousand seeds with terms. */
export const TERM_CASES: readonly string[] = [
  ...['listener crashed', 'term after a restart', 'challenge answered', 'challenge won', 'term released', 'routes set'],
  ...[
    'old term refused at once',
    'old term refused in the order',
    'lease ended with its term',
    'lease of a term renewed',
  ],
  ...['finish of several leases', 'message handed over', 'message not handed over', 'handover behind a stray lease'],
  ...['finish takes jobs', 'message takes jobs'],
]
