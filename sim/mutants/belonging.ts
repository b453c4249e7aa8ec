/** Mutants of the rules by which connections and nodes tell a stranger. */
import type { Mutant } from './mutant.ts'

const CHANGES: readonly [name: string, find: string, replace: string][] = [
  ['an undecided process counts as a cluster', ' && !name.startsWith(UNDECIDED)', ''],
  ['a backup counts as a cluster', ' && !isUnfounded(name)', ''],
  ['nobody is a stranger', 'isFounded(b) && a !== b', 'false'],
  ['an undecided broker takes anybody', '|| a === b', '|| !areStrangers(a, b)'],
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

export const BELONGING_MUTANTS: readonly Mutant[] = CHANGES.map(([name, find, replace]) => ({
  name: `belonging: ${name}`,
  file: 'protocol/belonging.js',
  find,
  replace,
  profile: 'belonging',
  seeds: 5,
}))
