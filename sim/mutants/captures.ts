/** Mutants of compactions that begin with the live state. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

export const CAPTURE_MUTANTS: readonly Mutant[] = [
  {
    name: 'K16: the live state names an origin without lines',
    file: 'store/compaction/state-file.js',
    find: 'seq > 0',
    replace: 'true',
    profile: 'partitions, batches, cuts',
    seeds: 40,
  },
  {
    name: "K16: the live state has the server's clock",
    file: 'core/writes/ordering.js',
    find: 'captureAtCompaction(replica, event.clock)',
    replace: 'captureAtCompaction(replica, replica.clock)',
    profile: 'calm, cuts',
    seeds: 10,
  },
  {
    name: 'K16: the live state lacks the origins of the last snapshot',
    file: 'store/compaction/state-file.js',
    find: '...before.ordered, ',
    replace: '',
    profile: 'crashes, cuts',
    seeds: 40,
  },
  {
    name: 'K16: the live state is used although it has forgotten an origin',
    file: 'store/compaction/state-file.js',
    find: 'lines !== checkpoint.position - before.position',
    replace: 'false',
    profile: 'crashes, cuts',
    seeds: 40,
  },
]
