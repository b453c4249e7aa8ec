/** Mutants of the fast path, on which a batch stays bytes (core/raw). */
import type { Mutant } from './mutant.ts'

const COPIES = { profile: 'late copies, batches', seeds: 20 }

export const RAW_MUTANTS: readonly Mutant[] = [
  {
    name: 'raw batch: made although a refusal is held',
    file: 'core/raw/take.js',
    find: ' || recordedRefusal(replica, id) !== null',
    replace: '',
    profile: 'late copies, moody, batches',
    seeds: 40,
  },
  {
    name: 'raw batch: made although the window has an id',
    file: 'core/raw/take.js',
    find: 'isKnown || ',
    replace: '',
    ...COPIES,
  },
  {
    name: 'raw batch: made although an id is in another one',
    file: 'core/raw/take.js',
    find: 'rawSeqs.has(key) || ',
    replace: '',
    ...COPIES,
  },
  {
    name: 'raw batch: answered when its first event is durable',
    file: 'core/writes/answers.js',
    find: 'if (waiter.seq > durableSeq)',
    replace: "if (('keys' in waiter ? waiter.notice.seq : waiter.seq) > durableSeq)",
    profile: 'calm, batches',
    seeds: 20,
  },
  {
    name: 'raw batch: a further copy is answered at once',
    file: 'core/writes/requests.js',
    find: 'if (raw.seq <= replica.own.durableSeq)',
    replace: 'if (true)',
    profile: 'blackouts, moody, batches',
    seeds: 20,
  },
  {
    name: 'raw batch: its waiter is never forgotten',
    file: 'core/writes/answers.js',
    find: 'forgetOrdered(replica);',
    replace: '',
    ...COPIES,
  },
  {
    name: 'raw batch: its ids are never forgotten',
    file: 'core/writes/raw-waiters.js',
    find: 'rawSeqs.delete(key)',
    replace: '',
    ...COPIES,
  },
  {
    name: 'raw batch: not answered when its server is left out',
    file: 'core/writes/answers.js',
    find: ', ...replica.requests.raws]',
    replace: ']',
    profile: 'pauses, batches',
    seeds: 20,
  },
]
