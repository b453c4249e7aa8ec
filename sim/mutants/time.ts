/** Mutants of the clocks and of their coordination. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

const clocks = { profile: 'clocks', seeds: 100 }

export const TIME_MUTANTS: readonly Mutant[] = [
  {
    name: 'time: corrected without half the round trip',
    file: 'core/time/berkeley.js',
    find: 'offset: reading.raw - (asked + half)',
    replace: 'offset: reading.raw - answered',
    ...clocks,
  },
  {
    name: 'time: drift is no error',
    file: 'core/time/physical.js',
    find: 'return half + (ppm / 1e6) * (rawAt(clock, mono) - since)',
    replace: 'return half',
    ...clocks,
  },
  {
    name: 'time: outliers are averaged, too',
    file: 'core/time/berkeley.js',
    find: 'let best = [];',
    replace: 'let best = [...clocks];',
    ...clocks,
  },
  {
    name: 'time: the clock steps',
    file: 'core/time/physical.js',
    find: 'Math.abs(pending) <= maxChangeMs ? clock.goal',
    replace: 'true ? clock.goal',
    ...clocks,
  },
  {
    name: 'time: a clock that is far behind does not step',
    file: 'core/time/physical.js',
    find: 'clock.adjust = afterStep(clock.adjust, goal);',
    replace: '',
    ...clocks,
  },
  {
    name: 'time: a clock that is set steps',
    file: 'core/time/physical.js',
    find: 'clock.adjust -= ms;',
    replace: '',
    ...clocks,
  },
  {
    name: 'time: a correction for the clock before it was set is taken',
    file: 'core/time/physical.js',
    find: 'if (epoch !== clock.epoch)',
    replace: 'if (false)',
    ...clocks,
  },
  {
    name: 'time: measurements outlive a jump of the own clock',
    file: 'core/time/rounds.js',
    find: 'if (clock.epoch !== rounds.epoch) {',
    replace: 'if (false) {',
    ...clocks,
  },
  {
    name: 'time: a coordinator stays it in the next view',
    file: 'core/time/timekeeper.js',
    find: 'timekeeper.rounds = null;',
    replace: '',
    ...clocks,
  },
  {
    name: 'time: what another term says is believed',
    file: 'core/time/timekeeper.js',
    find: '!sameView(message.view, view)',
    replace: 'false',
    ...clocks,
  },
]
