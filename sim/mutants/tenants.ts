/** Errors in `dedupe_until`, `dead_to`, `per_key` and `dead_since`, which sim/amqp/ledger/tenants.ts must find. */
import type { Mutant } from './mutant.ts'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => {
  return { name, profile: 'amqp tenants', seeds: 100, file: `services/queues/${file}.js`, find, replace }
}

export const TENANT_MUTANTS: readonly Mutant[] = [
  mutant('Q45: a running job keeps a name until taken', 'dedupe-names', '(flags & UNTIL_TAKEN) !== 0', 'false'),
  mutant('Q45: a take ends a name until closed', 'dedupe-names', '(flags & UNTIL_TAKEN) !== 0', 'true'),
  mutant("Q46: two servers' reports both count", 'reports/report', 'deaths.n !== body.follows', 'false'),
  mutant('Q46: only a take finds a crash', 'reports/report', '?.filter(isFatal)', '?.filter(() => false)'),
  mutant('Q46: a quick drop hides a crash', 'manage', 'ends.length > 0', 'false'),
  mutant('Q47: a delayed job needs no place', 'leasing', 'stateWhenDue(queue, job)', 'READY'),
  mutant(
    'Q47: a dead job keeps its place',
    'transitions',
    '|| state === LEASED',
    '|| state === LEASED || state === DEAD',
  ),
  mutant('Q48: the oldest ready job comes first', 'jobs', 'job.readyOrder - job.priority', '0 - job.priority'),
  mutant('Q49: only the request of a group is checked', 'manage', '!isCount(since)', 'true'),
  mutant('Q56: a free place wakes no packed job', 'transitions', 'return wakeKey(queue, key)', 'return'),
  mutant('Q57: the last timer stays packed', 'packing/policy', ' || unpackTimer(queues, queue)', ''),
  mutant('Q59: a job that was dropped in the backlog is loaded', 'feed', '!isMarkedDropped(queue, message.n)', 'true'),
  mutant('Q60: packed dead jobs never expire', 'dead-expiry', 'dueBy(DEAD, time)', 'dueBy(DEAD, 0)'),
  mutant('Q60: dead jobs expire by the wall clocks', 'dead-expiry', 'lastAsOldAs(state, keepMs);', 'Infinity;'),
  // The request and the event each have this check.
  mutant(
    'Q62: a release revives a dead job',
    'finish',
    'import { handsOverSteps, refusesReleaseOfDead }',
    'const refusesReleaseOfDead = () => false; findDeadReleased = () => undefined; import { handsOverSteps }',
  ),
  mutant('Q61: no job waits for an overtaker', 'jobs', ' || queue.overtakers?.has(job.key)', ''),
  mutant('Q61: an overtaken job waits for ever', 'feed', 'freeOvertaken(queue, now)', ''),
]
