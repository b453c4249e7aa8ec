/** Mutants of the code that removes data. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

export const CUT_MUTANTS: readonly Mutant[] = [
  {
    name: 'K5: snapshot without the id window',
    file: 'core/archive/snapshot.js',
    find: 'const window = showWindow(r.window);',
    replace: 'const window = [];',
    profile: 'calm, cuts',
    seeds: 3,
  },
  {
    name: 'K3: deleting before agreement',
    file: 'core/archive/keeper.js',
    find: 'const { isErased, erasures } = staged.manifest;',
    replace: "return { type: 'switch', to: staged }; const { isErased, erasures } = staged.manifest;",
    profile: 'calm, cuts',
    seeds: 3,
  },
  {
    name: 'K9: rebase that drops the journal',
    file: 'core/archive/switch.js',
    find: 'const events = r.origins.get(origin);',
    replace: 'const events = r.origins.get(origin); if (events) events.held = Math.min(events.held, events.ordered);',
    profile: 'all down, cuts',
    seeds: 100,
  },
  {
    name: 'K8: cut before the barrier',
    file: 'core/archive/keeper.js',
    find: ' || !k.barrier.isPassed()',
    replace: '',
    profile: 'slow disks, cuts',
    seeds: 100,
  },
  {
    name: 'K8: clean with a recycled journal file',
    file: 'core/archive/keeper.js',
    find: 'if (sight.isUnclean)',
    replace: 'if (false)',
    profile: 'calm, cuts',
    seeds: 5,
  },
  {
    name: 'K6: floor past a queue',
    file: 'core/archive/expiry.js',
    find: ' || n > cursor.most',
    replace: '',
    profile: 'calm, queues, cuts',
    seeds: 10,
  },
  {
    name: 'K10: vote for a time that has not come',
    file: 'core/archive/keeper.js',
    find: 'time < now && ',
    replace: 'false && ',
    profile: 'calm, cuts',
    seeds: 300,
  },
]
