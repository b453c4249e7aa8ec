/** Errors in workflows and their records, which the ledgers of sim/amqp/records must find. */
import type { Mutant } from './mutant.ts'

const inFolder =
  (folder: string) =>
  (name: string, file: string, find: string, replace: string): Mutant => {
    const path = `${folder}/${file}.js`
    return { name: `records: ${name}`, profile: 'amqp records', seeds: 150, file: path, find, replace }
  }

const server = inFolder('services/queues')
const library = inFolder('client/queues')

export const RECORD_MUTANTS: readonly Mutant[] = [
  server('Q98: a plain worker is not told why', 'take', 'queue.isWorkflow !== (request.workflow === true)', 'false'),
  server('Q119: a closed job loses its name', 'dedupe-names', 'closedNames?.find(hash) ?? 0', '0'),
  server('Q99: an open job loses its name', 'dedupe-names', 'names?.find(hash) ?? 0', '0'),
  server(
    'Q99: a plain job loses its name',
    'name-keeping',
    'if (!isOpen && (tag === 0',
    'if (isOpen ? queue.jobs.has(Math.floor(entry)) : (tag === 0',
  ),
  server('Q100: a retry forgets finished runs', 'workflows/reopening', "run.state === 'failed' && run.end", 'run.end'),
  server('Q100: a workflow with a record is fresh', 'workflows/running', '!queue.waits?.hasWaited(n) &&', ''),
  server('Q101: a retry reopens a final run', 'workflows/reopening', "'failed' && run.end > final", "'failed'"),
  server(
    'Q101: a retry reopens a final step',
    'workflows/reopening',
    'hasFailed(step) && step.end > final',
    'hasFailed(step)',
  ),
  server('Q101: a retry does not reopen a run', 'workflows/reopening', 'records.deleteRun(run)', 'null'),
  server(
    'Q101: a dropped workflow is started anew',
    'workflows/reopening',
    '?.isWorkflow === true',
    '?.isWorkflow === 0',
  ),
  server(
    'Q101: a drop changes a failure',
    'steps/links',
    "{ state: 'failed', isCaught",
    "{ state: 'dropped', isCaught",
  ),
  server('Q101: a deadline takes the error of a step', 'steps/links', "&& state !== 'dead')", ')'),
  server("Q102: a workflow's step is retried alone", 'workflows/reopening', 'step.workflow.hasRecord))', 'false))'),
  server('Q102: a final step stays a dead job', 'workflows/going-on', "step?.state === 'dead')", 'false)'),
  server('Q102: a parked workflow waits behind its dead step', 'workflows/outcomes', "step?.state !== 'dead'", 'true'),
  server('Q103: a workflow that has compensated is retried', 'workflows/reopening', 'cause <= final', 'false'),
  server('Q104: a signal ends all later waits', 'workflows/signals', 'waits.deleteSignal(n, name, position)', 'null'),
  server('Q104: the newest signal comes first', 'waits/tables', 'a.position - b.position', 'b.position - a.position'),
  server('Q104: a double click counts twice', 'waits/signal', 'data.dedupe !== undefined', 'false'),
  server('Q104: no signal is said to be taken', 'waits/signal', "fate === 'taken'", 'false'),
  server('Q105: a new round loses a signal', 'workflows/signals', 'position > 0', 'false'),
  server('Q105: a new round keeps its runs', 'waits/tables', 'this.records?.forgetEntries(job)', 'null'),
  server('Q106: progress gives no attempts back', 'workflows/going-on', 'Math.min(job.attempt, 1)', 'job.attempt'),
  server('Q106: a run has too many attempts', 'workflows/run', 'failures >= attempts', 'failures > attempts'),
  server(
    'Q106: a failed run wakes nobody',
    'waits/parking',
    'queue.waits.records?.dueTimesOf(n) ?? []',
    'Array.from(queue.waits.records?.dueTimesOf(n) ?? [], () => NEVER)',
  ),
  server('Q107: a diverged workflow is handed out', 'workflows/outcomes', 'due, now)', 'now, now)'),
  server('Q108: the record of a closed workflow stays', 'waits/tables', 'this.records?.forget(job)', 'null'),
  library('a replay turns progress back', 'workflows/attempt', 'this.holdProgress()', 'null'),
  library('a workflow that waits keeps its worker', 'workflows/execution', 'this.#park();', 'this.#endings.watch();'),
  library('a workflow parks during its run', 'workflows/execution', '!this.#runs.isIdle || !this', '!this'),
  library('an undo begins before its cause is final', 'workflows/runs', 'after > this.#final', 'false'),
  library('a step does not say what the handler has had', 'workflows/senders', 'after: this.#after', 'after: 0'),
  library(
    'a run that has lost a race is tried again',
    'workflows/runs',
    'const work = hasLost ?',
    'const work = false ?',
  ),
  library(
    'a branch that has lost a race goes on',
    'workflows/branches',
    'this.#doomed.set(branch, error)',
    "branch.state = 'live'",
  ),
  library('a changed replay runs on', 'workflows/replay', 'new Set(record)', 'new Set()'),
  library('a run has the same id in each round', 'workflows/ids', 'id, round, kind', 'id, kind'),
  library('a wait that has lost a race swallows its signal', 'workflows/replay', 'if (!isSignal)', 'if (true)'),
  library(
    'a wait that only losers await swallows its signal',
    'workflows/replay',
    'isSignal && isLeft(owner)',
    'false',
  ),
  library('a new round loses a held signal', 'workflows/execution', 'unread: this.#replay.unread', 'unread: []'),
]
