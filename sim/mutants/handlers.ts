/** Errors in the cancellation of workflows and in the limits of runs, which sim/amqp/handlers must find. */
import type { Mutant } from './mutant.ts'

const inFolder =
  (folder: string) =>
  (name: string, file: string, find: string, replace: string): Mutant => {
    const path = `${folder}/${file}.js`
    return { name: `handlers: ${name}`, profile: 'amqp handlers', seeds: 100, file: path, find, replace }
  }

const server = inFolder('services/queues')
const library = inFolder('client/queues/workflows')

export const HANDLER_MUTANTS: readonly Mutant[] = [
  library(
    'a group ends before its losers',
    'branches',
    '!branches.every(isDone)',
    '!(group.first || branches.every(isDone))',
  ),
  library('inner branches are not cancelled', 'branches', "if (group.method !== 'shield')", 'if (false)'),
  library('a shield is interrupted', 'branches', "if (group.method !== 'shield')", 'if (true)'),
  library(
    'a clean-up is cancelled again',
    'branches',
    "branch.state !== 'live' ||",
    "(branch.state !== 'live' && (branch.state !== 'cancelled' || branch.isStopping || branch.group === null)) ||",
  ),
  library("a clean-up's error is swallowed", 'branches', 'failed !== undefined', 'false'),
  library('a run is not signalled', 'runs', 'controller.abort(operation.call.cancelledWith)', 'null'),
  library('an operation throws before all have ended', 'replay', 'left.size > 0', 'false'),
  library('a slow run does not watch', 'runs', 'endings.watchAll()', 'null'),
  library('the deadline is not sent', 'execution', 'host.deadlineAt === undefined ||', 'true ||'),
  library('the ids of runs follow numbers', 'ids', "kind === 'run' && isNumbered", "kind === 'run'"),
  library("a run's attempts are ignored", 'runs', 'attempts, backoff_ms', 'backoff_ms'),
  library("a run's time limit is ignored", 'runs', 'run.options.timeoutMs ??', ''),
  server('Q124: a leased step is dropped at once', 'steps/stopping', 'queue.jobs.get(n)?.state !== LEASED', 'true'),
  server(
    'Q124: a waiting step is not dropped',
    'steps/stopping',
    'return dropStep(allQueues, queue, n, now)',
    'return',
  ),
  server('Q124: a stopping step runs again', 'steps/stopping', 'if (job !== undefined)', 'if (false)'),
  server("Q124: a stopping step's worker is not told", 'extend', 'stopping === undefined', 'true'),
  server(
    'Q123: a child is dropped without its clean-up',
    'workflows/interrupt',
    'mayHaveBegun(target, step.n)',
    'false',
  ),
  server('Q123: a cancellation wakes nobody', 'workflows/cancel', 'wake(allQueues, queue, n, now)', 'null'),
  server('Q104: a late signal is kept', 'workflows/signals', '!isWorkflow ||', 'true ||'),
]
