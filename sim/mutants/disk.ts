/** Mutants of the code that writes data to disk and reads it again. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

export const DISK_MUTANTS: readonly Mutant[] = [
  {
    name: 'reserve of a full disk closed to workers',
    file: 'protocol/disk.js',
    find: "use === 'drains'",
    replace: 'false',
    profile: 'failing disks, queues',
    seeds: 20,
  },
  {
    name: 'reserve of a full disk open to producers',
    file: 'protocol/disk.js',
    find: "use === 'drains'",
    replace: 'true',
    profile: 'failing disks, queues',
    seeds: 20,
  },
  {
    name: 'checkpoint before the files are fsynced',
    file: 'core/writes/checkpoint.js',
    find: "['journal', 'files', 'server', 'forget']",
    replace: "['journal', 'server', 'forget', 'files']",
    profile: 'checkpoints',
    seeds: 5,
  },
  {
    name: 'old journal forgotten before the checkpoint stands',
    file: 'core/writes/checkpoint.js',
    find: "['journal', 'files', 'server', 'forget']",
    replace: "['journal', 'forget', 'files', 'server']",
    profile: 'checkpoints',
    seeds: 100,
  },
  {
    name: 'checkpoint carries nothing over',
    file: 'core/writes/checkpoint.js',
    find: 'from <= events.receivedSeq;',
    replace: 'false;',
    profile: 'blackouts',
    seeds: 300,
  },
  {
    name: 'public lines believed without the journal',
    file: 'core/restart/tails.js',
    find: ' && Buffer.compare(candidate.bytes, bytes) === 0',
    replace: '',
    profile: 'damaged disks',
    seeds: 300,
  },
  {
    name: 'damage in the journal taken for a torn tail',
    file: 'core/records/journal.js',
    find: 'else if (header.commit > commits + 1)',
    replace: 'else if (false)',
    profile: 'damaged disks',
    seeds: 20,
  },
  {
    name: 'lines cut after a kill between two files',
    file: 'core/restart/recovery.js',
    find: 'findLine(replay.tails, n, origin, ordered) !== undefined',
    replace: 'n === replay.position + 1 && findLine(replay.tails, n, origin, ordered) !== undefined',
    profile: 'crash points',
    seeds: 100,
  },
]
