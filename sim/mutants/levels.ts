/** Mutants of the code that raises the feature level. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

const MIXED = { profile: 'calm, cuts, mixed', seeds: 100 }
const KEYS = { profile: 'crashes, mixed, keys', seeds: 100 }

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'U2: a pledge that is not on the disk',
    file: 'core/views/levels.js',
    find: "replica.effects.push({ type: 'requireLevel', level });",
    replace: '',
    ...MIXED,
  },
  {
    name: 'U2: a pledge that the others are not told of',
    file: 'core/views/levels.js',
    find: 'atLevel(app.writes, requiredLevel)',
    replace: 'app.writes',
    ...MIXED,
  },
  {
    name: 'U3: the level rises in spite of HOLD_RULES',
    file: 'protocol/levels.js',
    find: 'offer.holds ? (',
    replace: 'false ? (',
    ...MIXED,
  },
  {
    name: 'U3: the level rises while a server is away',
    file: 'core/views/levels.js',
    find: '[...ranks, ...members',
    replace: '[...members',
    ...MIXED,
  },
  {
    name: 'U5: the level never rises',
    file: 'core/replica.js',
    find: '!isRaiseDue(replica)',
    replace: 'true',
    ...MIXED,
  },
  {
    name: 'U7: clients are served before the rise',
    file: 'core/writes/admit.js',
    find: '!isGated(app.rules, levelOf(state))',
    replace: 'true',
    ...KEYS,
  },
  {
    name: 'U7: a server works beside a release without the gate',
    file: 'upgrade/gate.js',
    find: '|| hasGate(other)',
    replace: '|| true',
    ...KEYS,
  },
  {
    name: 'U3: HOLD_RULES holds only earlier releases',
    file: 'protocol/levels.js',
    find: '? SERVED_LEVEL : OLDEST_LEVEL',
    replace: '? offer.knows : OLDEST_LEVEL',
    ...KEYS,
  },
  {
    name: 'U6: an id from before the rise gets a scope',
    file: 'core/writes/key-ids.js',
    find: 'isSharedId(engine, write.id) ?',
    replace: 'false ?',
    ...KEYS,
  },
]
