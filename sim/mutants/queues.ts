/** Mutants of queues, chains and workers by name. */
import type { Mutant } from './mutant.ts'

const CALM = { profile: 'calm, queues', seeds: 30 }
const COPIES = { profile: 'late copies, queues', seeds: 60 }

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'queues: their events pass the id window',
    file: 'core/writes/ordering.js',
    find: 'const isFirst = known === NO_OUTCOME',
    replace: "const isFirst = event.log === 'queues' || known === NO_OUTCOME",
    ...COPIES,
  },
  {
    name: 'queues: an old lease can finish a job',
    file: 'services/queues/finish.js',
    find: ' || job.lease !== lease',
    replace: '',
    profile: 'pauses, queues',
    seeds: 60,
  },
  {
    name: 'queues: a follow-up ignores its first event',
    file: 'core/writes/applying.js',
    find: 'if (isOrphan(r.window, event.id))',
    replace: 'if (false)',
    profile: 'pauses, queues',
    seeds: 60,
  },
  {
    name: 'queues: a batch, and so a seal, may end inside a chain',
    file: 'core/writes/origin-events.js',
    find: 'seq < events.held && isFollowUp(',
    replace: 'false && isFollowUp(',
    ...CALM,
  },
  {
    name: 'queues: a load counts although the queue has moved on',
    file: 'services/queues/load.js',
    find: 'if (!continues(queue, body))',
    replace: 'if (false)',
    ...COPIES,
  },
  {
    name: 'queues: the tail is read over a gap',
    file: 'services/queues/feed.js',
    find: 'if (queue.loaded < tailAfter)',
    replace: 'if (false)',
    ...CALM,
  },
  {
    name: 'queues: a key is free while its job backs off',
    file: 'services/queues/jobs.js',
    find: 'job.before !== null && !queue.settings.serial',
    replace: 'job.before !== null && !(job.before.place === TIMED && job.before.attempt > 0) && !queue.settings.serial',
    ...CALM,
  },
  {
    name: 'queues: a last attempt has company',
    file: 'services/queues/take.js',
    find: 'job.attempt + 1 >= queue.settings.attempts',
    replace: 'false',
    ...CALM,
  },
  {
    name: 'queues: a load forgets the jobs that it has no room for',
    file: 'services/queues/load.js',
    find: 'if (!hasRoom(all, queue))',
    replace: 'if (!hasRoom(all, queue)) break; else if (false)',
    ...CALM,
  },
  {
    name: 'queues: the jobs of a lease are not in their order',
    file: 'services/queues/take.js',
    find: '.jobs.sort((a, b) => a.n - b.n)',
    replace: '.jobs',
    ...CALM,
  },
  {
    name: 'queues: a snapshot forgets the keys of jobs',
    file: 'services/queues/snapshot.js',
    find: 'key: next()',
    replace: 'key: 0 * next()',
    ...CALM,
  },
  {
    name: 'queues: no limit on their entries',
    file: 'services/queues/feed.js',
    find: 'entries < sizes.entries',
    replace: 'true',
    ...CALM,
  },
  {
    name: 'queues: nobody is woken',
    file: 'services/queues/waking.js',
    find: 'queue.stirredBy === rank',
    replace: 'false',
    ...CALM,
  },
  {
    name: 'queues: the retry of a served call goes to a second worker',
    file: 'broker/served/pool.js',
    find: 'this.#byKey.get(key)',
    replace: 'undefined',
    ...CALM,
  },
]
