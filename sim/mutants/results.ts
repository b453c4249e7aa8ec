/** Errors in the poll for many results, in the servers and the library, which sim/amqp/ledger/results.ts must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, file: string, find: string, replace: string]

const SERVER = 'server/queues/results.js'
const CLIENT = 'client/queues/awaited.js'

const ROWS: readonly Row[] = [
  ['a lagging server lists jobs', 'server/queues/read-replies.js', 'stale || asked.length === 0', 'asked.length === 0'],
  ["an erased result comes with its neighbour's", SERVER, 'this.isHidden(seen.n) ||', ''],
  [
    'the jobs of a line get its first result',
    SERVER,
    '{ queue, result, large })',
    '{ queue, result: done[0].result, large })',
  ],
  ['a reply has no limit', SERVER, 'this.#bytes <= LIMITS.leaseBytes', 'true'],
  ['any high number counts as backlog', SERVER, '!waiting.has(seen.n)', '!unloaded.includes(seen.n)'],
  ['an error is left out', SERVER, 'error === undefined ?', 'true ?'],
  ['only its first job wakes a poll', 'services/queues/waking.js', 'jobs.some(', 'jobs.slice(0, 1).some('],
  ['one abort ends a shared poll', CLIENT, 'readers.every(', 'readers.some('],
  ['a poll has any number of jobs', CLIENT, 'others.length < LIMITS.awaitedJobs', 'true'],
]

export const RESULT_MUTANTS: readonly Mutant[] = ROWS.map(([name, file, find, replace]) => ({
  name: `results: ${name}`,
  profile: 'amqp results',
  seeds: 200,
  file,
  find,
  replace,
}))
