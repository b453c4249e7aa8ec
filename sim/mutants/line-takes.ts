/** Mutants of the lines that take jobs, and of the handovers of release 0.5.0. */
import type { Mutant } from './mutant.ts'

const mutantsIn =
  (group: string, file: string, profile = 'pauses, queues, terms') =>
  (name: string, find: string, replace: string): Mutant => {
    return { name: `${group}: ${name}`, file, find, replace, profile, seeds: 400 }
  }

const ofLine = mutantsIn('line takes', 'services/queues/line-takes.js')
const ofFinish = mutantsIn("a worker's finish", 'services/queues/line-takes.js', 'pauses, queues, large, finishes')
const ofHandover = mutantsIn('handovers', 'services/queues/upgrade/handover.js')

export const LINE_TAKE_MUTANTS: readonly Mutant[] = [
  ofLine('Q19, a message of an old term counts', 'isOfOldTerm(fields, state)', 'false'),
  ofLine(
    'Q22, a message is leased in another queue',
    'queueOfHolder(state.queues.channels.get(fields.channel), fields)',
    'fields.holder && state.queues.channels.get(fields.channel)?.queues[0]',
  ),
  ofLine('Q122, a line takes more than its max', ': { max, worker: holder', ': { max: max + 1, worker: holder'),
  ofLine("Q122, a line's lease is not of the term", 'worker: holder, term, turn,', 'worker: holder, turn,'),
  ofFinish('Q122, it takes more than its max', 'max, ahead, worker:', 'max: max + 1, ahead, worker:'),
  ofFinish('Q7, it takes a suspect', 'busy: true', 'busy: false'),
  ofFinish('H6, it takes a large job', 'busy: true', 'busy: true, large: true'),
  ofHandover('Q23, a message overtakes a stray lease', 'strayLeaseOf(queue, known) !== undefined', 'false'),
  ofHandover("Q24, the term's overdue leases stay overdue", 'keepLeasesOfTerm(queue, now);', ''),
  ofHandover('Q95, a message overtakes a ready job', 'ready.size !== 1 || ', ''),
  ofHandover('Q95, a message leases another job', 'nextJobOf(queue)?.n !== n || ', ''),
  ofHandover('Q95, a message overtakes a delayed job that is due', '!isOver(timers.first?.due) && ', ''),
  ofHandover('Q95, a message overtakes the job of an overdue lease', '!isOver(deadlines.first?.until) && ', ''),
]
