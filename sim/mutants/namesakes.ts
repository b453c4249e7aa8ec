/** Errors by which a queue inherits from a deleted one, which sim/amqp/programs/namesakes.ts must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, file: string, find: string, replace: string, profile?: string]

const RULES = 'services/queues/deletions.js'
const LOOKUP = 'server/queues/deletions.js'

const ROWS: readonly Row[] = [
  ['a queue begins at the oldest message', LOOKUP, 'Math.max(deletedAt,', 'Math.max(0,'],
  ['a queue skips the jobs since the deletion', LOOKUP, 'Math.max(deletedAt,', 'Math.max(deletedAt && upTo,'],
  ['a lagging server makes the queue again', RULES, '!hasChosenBeginning(body) &&', 'false &&'],
  ['the names of a deleted queue stay in use', RULES, 'if (isLast)', 'if (false)'],
  ['history shows a deleted AMQP queue', RULES, 'isGone ? lastMessage : 0', '0'],
  ['the deletions of the last release count for nothing', RULES, 'from === 0 ||', 'true ||', 'amqp namesakes, mixed'],
]

export const NAMESAKE_MUTANTS: readonly Mutant[] = ROWS.map(([name, file, find, replace, profile]) => ({
  name: `namesakes: ${name}`,
  profile: profile ?? 'amqp namesakes',
  seeds: 100,
  file,
  find,
  replace,
}))
