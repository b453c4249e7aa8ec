/** Mutants of R10: a finally refused write has no effect, and a write that was answered OK is not refused. */
import type { Mutant } from './mutant.ts'

const LATE = { profile: 'late copies', seeds: 60 }

export const REFUSAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'R10: told without being recorded',
    file: 'core/writes/refusals.js',
    find: 'if (isRetriable(refusal.code))',
    replace: 'if (true)',
    ...LATE,
  },
  {
    name: 'R10: told before every member holds it',
    file: 'core/writes/refusals.js',
    find: 'if (waiter.seq > receivedByAllSeq)',
    replace: 'if (false)',
    ...LATE,
  },
  {
    name: 'R10: told before what was made meanwhile is ordered',
    file: 'core/writes/refusals.js',
    find: 'waitForState(replica, { refused: waiter })',
    replace: 'answerRefused(replica, waiter)',
    profile: 'late copies, moody',
    seeds: 20,
  },
  {
    name: 'R10: told as soon as it is ordered',
    file: 'core/writes/answers.js',
    find: 'if (isRecorded(known) && log === REFUSALS)\n        return;',
    replace: `if (isRecorded(known) && log === REFUSALS) {
      replica.requests.writes.delete(id);
      for (const replyTo of waiter.replyTos) reply(replica, replyTo, outcomeOf(replica, known, waiter));
      return forgetDropped(replica);
    }`,
    ...LATE,
  },
  {
    name: 'R10: made all the same where it is held',
    file: 'core/writes/refusals.js',
    find: 'if (seq !== undefined && seq > origin.orderedSeq)',
    replace: 'if (false)',
    ...LATE,
    seeds: 300,
  },
  {
    name: 'R10: made all the same where it is ordered',
    file: 'core/writes/requests.js',
    find: 'codeOf(knownOutcome) ?? ',
    replace: '',
    ...LATE,
  },
  {
    name: 'R10: an event behind it has no effect',
    file: 'core/writes/ordering.js',
    find: 'const mayCount = isRecorded(knownOutcome) || ',
    replace: 'const mayCount = ',
    ...LATE,
  },
  {
    name: 'R10: a restart takes it for an outcome like others',
    file: 'core/restart/remember.js',
    find: 'outcomeOfLine(line)',
    replace: "outcomeOfLine({ ...line, log: '' })",
    ...LATE,
  },
]
