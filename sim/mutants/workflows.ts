/** Errors in steps and stops, in the servers and the library, which sim/amqp/ledger/workflows.ts must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, file: string, find: string, replace: string]

const SERVER = 'services/queues/steps'
const CLIENT = 'client/queues'

const ROWS: readonly Row[] = [
  [
    'a parent is done before its steps are stored',
    `${CLIENT}/workflows/execution.js`,
    '!this.#runs.isIdle || !this.#senders.isIdle',
    '!this.#runs.isIdle',
  ],
  ['a parent that has lost its lease adds steps', `${SERVER}/line.js`, 'job.lease === lease', 'true'],
  [
    'the steps of a dropped parent run on',
    `${SERVER}/links.js`,
    'allQueues.workflows.dropped.push(workflow)',
    'unlink(allQueues, workflow)',
  ],
  ['a dropped step in the backlog runs', `${SERVER}/stopping.js`, 'queue.cancelled.add(n)', 'void 0'],
  ['a dropped job gets no signal', `${CLIENT}/lease/lease.js`, 'job.abort(refusal)', 'void 0'],
  [
    'close waits only 5 s for handlers',
    'client/client.js',
    'await stopWorkers(graceMs)',
    'await stopWorkers(CLOSE_MS)',
  ],
  [
    'a stop gives back a workflow that works',
    `${CLIENT}/workflows/execution.js`,
    'stopping.aborted && this.#runs.isIdle &&',
    'stopping.aborted &&',
  ],
  ['a retry leaves the steps dead', `${SERVER}/cascade.js`, "!isDead(queue, job, event.now, 'event')", 'true'],
]

export const WORKFLOW_MUTANTS: readonly Mutant[] = ROWS.map(([name, file, find, replace]) => ({
  name: `workflows: ${name}`,
  profile: 'amqp workflows',
  seeds: 400,
  file,
  find,
  replace,
}))
