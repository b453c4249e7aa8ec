/** Errors in the conversion of plain queues, which the ledger of sim/amqp/conversion must find. */
import type { Mutant } from './mutant.ts'

function mutant(name: string, file: string, find: string, replace: string): Mutant {
  const path = `services/queues/conversion/${file}.js`
  return { name: `conversion: ${name}`, profile: 'amqp conversion', seeds: 100, file: path, find, replace }
}

export const CONVERSION_MUTANTS: readonly Mutant[] = [
  mutant('Q111: a plain worker gets a kept job', 'kept', 'needsConversion(queue) && (', 'false && ('),
  mutant('Q111: a caught step is retried before the conversion', 'kept', "?.state !== 'dead'", '?.state !== 0'),
  mutant('Q113: a kept job stays set aside', 'convert', 'job.due === NEVER', 'false'),
  mutant('Q114: an answered signal is unread', 'record', 'waits.deleteSignal(n, name, position)', 'null'),
  mutant('Q114: one signal has answered two waits', 'record', '!spent.has(wait.name) ||', 'true ||'),
  mutant(
    'Q115: a failure that was not reported is not final',
    'record',
    'earliestFailureOf(allQueues, step) < wentOnAt',
    'false',
  ),
  mutant('Q115: a step without a link makes no failure final', 'record', 'findings.lastUnlinkedOf(n)', '0'),
  mutant('Q110: a step dies because its queue is plain', 'kept', 'kept === undefined', 'true'),
]
