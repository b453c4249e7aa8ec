/** Mutants of the guards against an operator's mistakes (src/core/ref/INVARIANTS.md). */
import type { Mutant } from './mutant.ts'

export const CARELESS_MUTANTS: readonly Mutant[] = [
  {
    name: 'J1: ref registers a stranger',
    file: 'core/ref/ref.js',
    find: 'if (!mayBeSame(cluster, state.cluster))',
    replace: 'if (false)',
  },
  {
    name: 'J1: ref reserves a rank for a stranger',
    file: 'core/ref/ranks.js',
    find: 'disks?.length && found.length === 0',
    replace: 'false',
  },
  {
    name: 'J1: a ref without a state takes marks from a stranger',
    file: 'core/ref/state.js',
    find: 'report.cluster !== NO_CLUSTER && report.cluster !== state.cluster',
    replace: 'false',
  },
  {
    name: 'J2: a foreign ref counts as present',
    file: 'core/ref/trust.js',
    find: 'if (isOfOtherCluster(own.cluster, answer))',
    replace: 'if (isOfOtherCluster(own.cluster, answer) && !trust.isVouchedFor)',
  },
  {
    name: 'J2: a foreign ref stops servers that have each other',
    file: 'core/ref/trust.js',
    find: 'if (own.hearsOthers)',
    replace: 'if (false)',
  },
  {
    name: 'J2: a cluster of one stops a server that waits for its peers',
    file: 'core/ref/trust.js',
    find: 'majorityIn(answer) > 1',
    replace: 'true',
  },
  {
    name: 'J2: a stranger waits for ever',
    file: 'core/ref/trust.js',
    find: 'trust.outnumberedMs > ALONE_MS + SLACK_FACTOR * own.slackMs',
    replace: 'false',
  },
  {
    name: 'J2: a single stranger goes on as its own cluster for a while',
    file: 'core/ref/trust.js',
    find: 'own.total === 1 || ',
    replace: '',
  },
  {
    name: 'J2: a server that was started alone goes on beside the majority',
    file: 'core/ref/trust.js',
    find: 'isCluster(answer.outvoted)',
    replace: 'false',
  },
  {
    name: 'J2: strangers outvote a cluster of the configured size',
    file: 'core/ref/foreign-servers.js',
    find: 'state.ranks.length < majority',
    replace: 'true',
  },
  {
    name: 'J3: an empty server joins a contested cluster',
    file: 'core/ref/ref.js',
    find: ' && isContested(state)',
    replace: ' && false',
  },
  {
    name: 'J3: an empty disk helps a stranger to win a ref without a state',
    file: 'core/ref/ranks.js',
    find: 'exact.length >= ',
    replace: 'fitting.length >= ',
  },
  {
    name: 'J4: a fresh member does not outdate the earlier disk',
    file: 'core/ref/state.js',
    find: ', replacedIn)',
    replace: ')',
  },
  {
    name: 'J4: a restart forgets the marks',
    file: 'core/ref/marks.js',
    find: 'raise(state, Number(rank), mark);',
    replace: ';',
  },
  {
    name: 'J4: an issuer ignores the marks that servers have seen',
    file: 'core/ref/marks.js',
    find: 'if (!isHeard)',
    replace: 'if (false)',
  },
  {
    name: 'J5: two processes keep one rank',
    file: 'core/ref/trust.js',
    find: 'trust.rivalledMs > RIVAL_MS + SLACK_FACTOR * own.slackMs',
    replace: 'false',
  },
  {
    name: 'J5: empty servers oust members that have not reported yet',
    file: 'core/ref/next-view.js',
    find: ' && !mayOustLiving(state, joiners, now)',
    replace: '',
  },
  {
    name: 'J6: a ref that restarts forgets the folders that were found',
    file: 'core/ref/ref.js',
    find: 'state.found.set(name, found);',
    replace: ';',
  },
].map((mutant) => ({ ...mutant, profile: 'careless', seeds: 100 }))
