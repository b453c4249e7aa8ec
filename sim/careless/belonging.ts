/**
 * Tries the rules of protocol/belonging.ts on drawn mistakes. Each scene knows the truth, gives a process only what it
 * could see, and checks where it ends up. There are no sockets and no time here; e2e/nodes/strangers has those.
 */
import {
  areApart,
  areDifferentClusters,
  type Clues,
  clusterOfProcess,
  type Folder,
  isOriginalOf,
  judgeNode,
  mayConnect,
  mayPublish,
  UNDECIDED,
} from '../../src/protocol/belonging.ts'
import { foundOn, restoredIdentity } from '../../src/protocol/restored.ts'
import { createRandom, type Random } from '../random.ts'
import { REF_SCENES, type Scene } from './refs.ts'

export const BELONGING = 'belonging'

const ROUNDS = 200
const OURS = 'production'
const RESTORED = restoredIdentity(OURS, 'abc', { position: 1, views: 1 })
const THEIRS = foundOn(RESTORED, 'staging')
const AT_OUR_REF = `${UNDECIDED}1`
const AT_THEIR_REF = `${UNDECIDED}2`

/** What some peers answer, of which any may be silent. */
const answersOf = (random: Random, clusters: readonly string[]): (string | null)[] =>
  clusters.map((cluster) => (random.chance(0.4) ? null : cluster))

const times = (count: number, cluster: string): string[] => Array.from({ length: count }, () => cluster)
const folderOf = (cluster: string, isNewcomer: boolean): Folder => ({ cluster, isNewcomer, lone: null })

const memberAmongStrangers: Scene = (random, check) => {
  const total = random.between(2, 7)
  const strangers = random.between(0, total >> 1)
  const answers = answersOf(random, [...times(strangers, THEIRS), ...times(total - 1 - strangers, OURS)])
  check(judgeNode(folderOf(OURS, false), answers) === 'go', 'J2: strangers without a majority hold up a member')
}

const strangerAmongMembers: Scene = (random, check) => {
  const total = random.between(3, 7)
  const lone = random.pick(['used', 'unused', null] as const)
  const answers = answersOf(random, times(total - 1, OURS))
  const witnesses = answers.filter((one) => one !== null).length
  const verdict = judgeNode({ cluster: THEIRS, isNewcomer: lone === null || random.chance(0.5), lone }, answers)
  if (2 * witnesses > total) check(verdict === 'stop', 'J2: a stranger does not stop')
  else if (witnesses > 0 || lone === 'unused') check(verdict === 'wait', 'J1: a stranger serves')
}

const growth: Scene = (random, check) => {
  const peers = times(random.between(1, 4), '')
  const lone = random.pick(['used', 'unused'] as const)
  const answers = lone === 'used' ? answersOf(random, peers) : peers
  check(judgeNode({ cluster: OURS, isNewcomer: true, lone }, answers) === 'go', 'a cluster of one cannot grow')
}

const emptyOrRestoredNode: Scene = (random, check) => {
  const peers = [random.pick([OURS, THEIRS]), random.pick([OURS, THEIRS])]
  const isSplit = peers[0] !== peers[1]
  check(judgeNode(folderOf('', true), peers) === (isSplit ? 'wait' : 'go'), 'J3: an empty node decides wrongly')
  const isStopped = judgeNode(folderOf(RESTORED, true), peers) === 'stop'
  check(isStopped === !peers.includes(THEIRS), 'J2: a restored node decides wrongly')
  check(judgeNode(folderOf(OURS, false), times(2, RESTORED)) === 'go', 'J2: backups stop their origin')
}

const connections: Scene = (random, check) => {
  const ours = random.pick([OURS, AT_OUR_REF])
  const theirs = random.pick([THEIRS, AT_THEIR_REF])
  check(
    !mayConnect(ours, theirs) && areDifferentClusters(OURS, THEIRS),
    'J1: requests or files pass between two clusters',
  )
  check(!mayPublish(THEIRS, ours, random.pick([AT_THEIR_REF, null])), 'J1: a stranger publishes')
  check(mayConnect(ours, '') && mayConnect('', ours) && mayPublish(OURS, '', null), 'an older release is refused')
  check(!areDifferentClusters(OURS, ours) && mayPublish(OURS, ours, AT_OUR_REF), 'a process that starts is refused')
}

/** Our broker restarts, while a stranger calls it. */
const restartedBroker: Scene = (random, check) => {
  const memory = random.pick(['running', 'noted', 'folder', 'guessed', null] as const)
  const ref = random.pick([OURS, THEIRS, undefined])
  const areOursUp = random.chance(0.5)
  const hasListened = random.chance(0.5)
  const isRefBacked = random.chance(0.5)
  const heard = areOursUp && hasListened ? [THEIRS, OURS] : [THEIRS]
  const mayGuess = ref === undefined && hasListened
  const own = clusterOfProcess({ ...(memory && { [memory]: OURS }), ref, heard, hasListened, isRefBacked, mayGuess })
  // These cases are listed in src/protocol/belonging.ts.
  const looksRestored = ref === THEIRS && !areOursUp && (memory === 'noted' || (memory === 'folder' && isRefBacked))
  const hasNoWitness = (memory === null || memory === 'guessed') && (ref === THEIRS || (!ref && !areOursUp))
  if (looksRestored || hasNoWitness) return
  check(own !== THEIRS, 'J1: a broker serves a stranger')
  if (hasListened && (memory !== null || ref === OURS)) check(own === OURS, 'J2: a stranger holds up a broker')
}

/** What the broker's DATA_DIR says is out of date. */
const outlivingBroker: Scene = (random, check) => {
  const stale = random.pick(['noted', 'folder'])
  const clues: Clues = { [stale]: THEIRS, heard: [OURS], hasListened: true, isRefBacked: true, mayGuess: false }
  check(clusterOfProcess({ ...clues, ref: OURS }) === OURS, 'a broker stays with a cluster that is gone')
  check(clusterOfProcess({ ...clues, ref: 'third' }) === THEIRS, 'J2: a ref alone takes a broker')
}

/** Some nodes of a list get other hosts, and others are added. */
const changedList: Scene = (random, check) => {
  const old = Array.from({ length: random.between(2, 7) }, (_, index) => `old-${index}`)
  const moved = random.between(0, old.length)
  const list = old.map((host, index) => (index < moved ? `new-${index}` : host))
  if (2 * moved > old.length) check(areApart(old, list), 'J9: a majority of copies dials the original')
  else if (2 * moved < old.length || moved === 1) check(!areApart(old, list), 'a moved node avoids its cluster')
  else check(areApart(old, list), 'J9: copies of half of the nodes dial the original')
  check(!areApart(old, [...old, ...times(random.between(1, 7), 'added')]), 'a cluster that grows avoids itself')
}

/** A folder starts at a new address, and asks who is at its old one. */
const newAddress: Scene = (random, check) => {
  const own = { cluster: OURS, rank: random.between(1, 3), instance: 'own' }
  const original = { ...own, instance: 'other' }
  const afterMove = random.pick([null, own, { ...original, rank: own.rank + 1 }, { ...original, cluster: THEIRS }])
  check(isOriginalOf(own, original), "J10: a copy dials its original's peers")
  check(!isOriginalOf(own, afterMove), 'a moved server avoids its cluster')
}

const SCENES = [
  ...REF_SCENES,
  newAddress,
  changedList,
  memberAmongStrangers,
  strangerAmongMembers,
  growth,
  emptyOrRestoredNode,
  connections,
  restartedBroker,
  outlivingBroker,
]

/** @returns the failures */
export function tryBelonging(seed: number): string[] {
  const random = createRandom(seed)
  const failures = new Set<string>()
  for (let round = 0; round < ROUNDS; round++)
    for (const scene of SCENES) scene(random, (holds, otherwise) => holds || failures.add(otherwise))
  return [...failures]
}
