/** Errors on the way of a list of jobs: from the request to the file, and as lines back to the worker. */
import type { Mutant } from './mutant.ts'

export const LIST_MUTANTS: readonly Mutant[] = [
  {
    name: 'lists: the quick check loses a job',
    file: 'services/queues/lists.js',
    find: 'list.map(readItem)',
    replace: 'list.slice(0, 2).map(readItem)',
    profile: 'amqp',
    seeds: 40,
  },
  {
    name: 'lists: a line lacks its key',
    file: 'core/records/new-lines.js',
    find: 'value === undefined',
    replace: "value === undefined || key === 'key'",
    profile: 'calm, queues, priorities',
    seeds: 20,
  },
  {
    name: 'lists: subscribers hear of a follow-up without effect',
    file: 'core/writes/answers.js',
    find: 'findId(replica.window, event.id, fingerprint) === SUCCESS',
    replace: 'true',
    profile: 'pauses, queues, priorities',
    seeds: 40,
  },
  {
    name: 'lists: a worker reads the wrong line',
    file: 'client/calls/job-lines.js',
    find: 'split[index]',
    replace: 'split[0]',
    profile: 'amqp',
    seeds: 40,
  },
]
