/** Mutants of the code that raises the feature level. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

const MIXED = { profile: 'calm, cuts, mixed', seeds: 100 }
const KEYS = { profile: 'calm, batches, mixed, keys', seeds: 100 }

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
    find: 'offer === null || offer.holds',
    replace: 'offer === null',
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
    name: "U6: a key's write is taken between the pledge and the rise",
    file: 'core/writes/requests.js',
    find: 'isPaused(replica)',
    replace: 'false',
    ...KEYS,
  },
  {
    name: "U6: a key's raw batch is taken between the pledge and the rise",
    file: 'core/raw/take.js',
    find: 'isPaused(replica)',
    replace: 'false',
    ...KEYS,
  },
  {
    name: 'U6: an id from before the rise gets a scope',
    file: 'core/writes/key-ids.js',
    find: 'isShared(engine, write) ?',
    replace: 'false ?',
    ...KEYS,
  },
]
