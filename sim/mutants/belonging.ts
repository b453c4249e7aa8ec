/** Mutants of the rules by which connections and nodes tell a stranger. */
import type { Mutant } from './mutant.ts'

const TRUST = 'core/ref/trust'

const CHANGES: readonly [name: string, find: string, replace: string, file?: string][] = [
  ['another cluster is the original', ' && other.cluster === own.cluster', ''],
  ['another rank is the original', ' && other.rank === own.rank', ''],
  ['a renamed host is its own original', 'other.instance !== own.instance', 'true'],
  ['no folder has an original', 'other.instance !== own.instance', 'false'],
  ['half of a list is no copy', '2 * shared <=', '2 * shared <'],
  ['two copies dial the original', 'shared === 0', 'false'],
  ['a longer list is a copy', 'Math.min(', 'Math.max('],
  ['the first follower wins an empty ref', '!isChoiceClear(state, reportedCluster)', 'false', 'core/ref/followers'],
  ['a follower of another log is counted', 'log !== state.log', 'false', 'core/ref/followers'],
  ['a server follows any log', 'log !== answer.log', 'false', TRUST],
  ['a lone ref stops a follower', 'majorityIn(answer) > 0', 'true', TRUST],
  ['a new follower ignores its ref', '!trust.isVouchedFor || ', '', TRUST],
  ['no ref is deserted', 'reportsOf(state).length < majority', 'false', 'core/ref/foreign-servers'],
  ['a ref with a majority is deserted', 'reportsOf(state).length < majority', 'true', 'core/ref/foreign-servers'],
  ['an undecided process counts as a cluster', ' && !name.startsWith(UNDECIDED)', ''],
  ['a backup counts as a cluster', ' && !isUnfounded(name)', ''],
  ['nobody is a stranger', 'isFounded(b) && a !== b', 'false'],
  ['an undecided broker takes anybody', '|| a === b', '|| !areDifferentClusters(a, b)'],
  ['an older release is refused', "b === '' || ", ''],
  ['an undecided proxy takes anybody', 'proxy === atOwnRef', '!isFounded(proxy)'],
  ['a proxy that starts gets nothing', ' || proxy === atOwnRef', ''],
  ['half of the peers stop a node', '.length > total', '.length >= total'],
  ['only the peers that answer count', '= majorityOf(names, total)', '= majorityOf(names, names.length)'],
  ['a restored node does not know its cluster', ' && !isFoundedOn(theirs, folder)', ''],
  ['no majority stops a node', 'contradicts(majority, cluster)', 'false'],
  ['an empty node joins one of two clusters', '.size > 1', '.size > 2'],
  ['an unused lone node serves', "lone === 'unused'", 'false'],
  ['a used lone node cannot grow', "lone === 'unused'", 'lone !== null'],
  ['a contradicted newcomer serves', 'isNewcomer || ', ''],
  ['a contradicted lone node serves at its second start', ' || lone !== null', ''],
  ['a broker leaves the server beside it', 'running ?? ', ''],
  ['a broker leaves its noted cluster while that calls', 'ifHeard(noted) ?? ', ''],
  ['a broker leaves the cluster of its folder while that calls', 'ifHeard(folder) ?? ', ''],
  ['a broker moves before its servers can call', 'clues.hasListened && ', ''],
  ['a lone server overrules a folder', 'clues.isRefBacked', 'true'],
  ['a ref without servers takes a broker', 'ifHeard(ref)', 'ref'],
  ['a stale folder counts for ever', 'ifHeard(ref)', 'undefined'],
  ['a broker forgets its note', 'living ?? noted ?? ', 'living ?? '],
  ['a stranger ends a guess', 'ifHeard(clues.guessed) ?? ', ''],
  ['a broker guesses at once', 'clues.mayGuess', 'true'],
  ['a broker takes the first of two clusters', 'more.length === 0', 'true'],
]

/** The profile of sim/amqp/newcomers.ts. */
export const NEWCOMERS = 'newcomers'

const OF_LISTENERS: readonly [name: string, find: string, replace: string][] = [
  ['a new listener trusts the stored term', '#mayBeCopy = true', '#mayBeCopy = false'],
  ['a new listener takes a heartbeat for a renewal', 'isHeard && !this.#mayBeCopy', 'isHeard'],
  ['a new listener gives no time for a renewal', 'isHeard ? PROOF_MS : 0', '0'],
  ['a new listener never trusts a term', 'this.#mayBeCopy = false', ''],
]

export const BELONGING_MUTANTS: readonly Mutant[] = [
  ...CHANGES.map(([name, find, replace, file = 'protocol/belonging']) => ({
    name,
    find,
    replace,
    file,
    profile: 'belonging',
  })),
  ...OF_LISTENERS.map(([name, find, replace]) => ({
    name,
    find,
    replace,
    file: 'amqp/listener/listener',
    profile: NEWCOMERS,
  })),
].map((one) => ({ ...one, name: `belonging: ${one.name}`, file: `${one.file}.js`, seeds: 5 }))
