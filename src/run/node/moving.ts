/**
 * Keeps a copy of a folder away from the original cluster, which has the same identity and secret (J9). A node cannot
 * tell a copy from a move, so it treats both alike. Only the side that has moved acts, so the original never waits,
 * and may be of any release. An empty node takes the note of former peers from its peers.
 *
 * A copy can still meet its original if its list keeps a majority of the original's, or one of two, and the node that
 * it replaces is not heard; or if it lists a host of the original that is silent at its start, and that its folder does
 * not know by that name.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Config } from '../../platform/config/config.ts'
import { othersOf, type Peer, readPeer, showPeer } from '../../platform/config/peers.ts'
import { awaitsFounding } from '../../platform/disk/marks.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { ownCluster } from '../../platform/net/own-cluster.ts'
import {
  avoidFormerPeers,
  entriesOf,
  formerPeers,
  listLeft,
  noteFormerPeers,
} from '../../platform/process/former-peers.ts'
import { notedPeers } from '../../platform/process/peers-note.ts'
import { areApart, areDifferentClusters, isFounded, readClusterName } from '../../protocol/belonging.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { clusterOfNode } from './foreign-peers.ts'
import { advertisedEntry, lastLoneEntry, storedEntries } from './stored-addresses.ts'
import { askNode, type Identity } from './waiting.ts'

const AGAIN_MS = 1000
const ADVICE =
  'A copy of a cluster must list no host of the original. To move a cluster, stop its nodes, and start all with the new list'

/** `showFormer` sets the field `formerPeers` of `/healthz`. */
type Node = { config: Config; identity: Identity; logger: Logger; showFormer(list: string): void }

/** Resolves when the node may note its peers and start its roles. @throws {StartError} */
export async function leaveFormerPeers(node: Node): Promise<void> {
  const { config, identity } = node
  const hasData = isFounded(clusterOfNode(config))
  const former = hasData ? [...leftEarlier(config), ...(await findLeft(node))] : []
  if (notedPeers(config.dataDir) !== identity.peers && !awaitsFounding(config.dataDir))
    await waitForPeers(node, (peer) => whyNotWith(node, peer, former), ADVICE)
  const present = [...config.peers.map(showPeer), advertisedEntry(config)]
  const avoided = former.filter((entry) => !present.includes(entry))
  keep(node, avoided)
  avoidFormerPeers(config)
  // An empty node will get the old views, so it must have the former peers first. Each side shows before it asks.
  if (!hasData) await inherit(node)
  else if (avoided.length > 0) await waitForPeers(node, (peer) => whyUnaware(node, peer), 'It asks every second')
}

function keep({ config, showFormer }: Node, former: readonly string[]): void {
  noteFormerPeers(config.dataDir, former)
  showFormer(formerPeers(config.dataDir).join())
}

async function waitForPeers(node: Node, whyNot: (peer: Peer) => Promise<string | null>, advice: string): Promise<void> {
  for (let told = ''; ; await sleep(AGAIN_MS)) {
    const why = (await Promise.all(othersOf(node.config).map(whyNot))).filter((one) => one !== null).join('; ')
    if (why === '') return
    if (why !== told) node.logger.warn(`this node waits: ${why}. ${advice}`)
    told = why
  }
}

/** Resolves after the first round, and goes on while the folder is empty. */
async function inherit(node: Node): Promise<void> {
  const answers = await Promise.all(othersOf(node.config).map((peer) => ask(node, peer)))
  const former = answers.flatMap((its) => (isAlike(node, its) ? entriesOf(String(its.formerPeers ?? '')) : []))
  keep(node, [...formerPeers(node.config.dataDir), ...former])
  if (!isFounded(clusterOfNode(node.config))) setTimeout(() => void inherit(node), AGAIN_MS)
}

async function whyUnaware(node: Node, peer: Peer): Promise<string | null> {
  const its = await ask(node, peer)
  const isUnaware = isAlike(node, its) && its.formerPeers === '' && !isFounded(readClusterName(its.cluster))
  return isUnaware ? `the empty node ${showPeer(peer)} has not learned yet that this folder has moved` : null
}

/** A folder that is back at its old ADVERTISE_HOST needs those of the others again, which no list names. */
function leftEarlier(config: Config): string[] {
  const former = formerPeers(config.dataDir)
  const own = advertisedEntry(config)
  return own !== config.peerName && former.includes(own) ? [] : former
}

/** The peers that the folder leaves with this start. */
async function findLeft(node: Node): Promise<string[]> {
  const { config } = node
  if (notedPeers(config.dataDir) === null) return lastLoneEntry(config)
  const left = listLeft(config)
  if (left.length === 0 || (await holderIn(node, left)) === 'self') return []
  // With ADVERTISE_HOST, the views have other addresses than the list. Those may have moved along.
  const stored = await storedEntries(config)
  return stored.includes(advertisedEntry(config)) ? left : [...left, ...stored]
}

/** Null if nothing suggests that this peer is part of the original. */
async function whyNotWith(node: Node, peer: Peer, former: readonly string[]): Promise<string | null> {
  const name = showPeer(peer)
  const its = await ask(node, peer)
  if (its === null)
    return former.includes(name) ? `${name} was a peer of this folder on other hosts, and does not answer` : null
  if (its.peers === node.identity.peers || !mayShareData(node, its)) return null
  const theirs = entriesOf(String(its.peers))
  const holder = await holderIn(node, theirs)
  const isOriginal = holder === 'twin' || (holder === 'none' && areApart(theirs, entriesOf(node.identity.peers)))
  return isOriginal ? `${name} runs with the peers ${theirs.join()}` : null
}

/** Who runs in this node's place of another list. It may be this node, under another name of its host. */
async function holderIn(node: Node, list: readonly string[]): Promise<'self' | 'twin' | 'none'> {
  const { config, identity } = node
  const place = config.peerName === null ? 0 : config.peers.map(showPeer).indexOf(config.peerName)
  if (list[place] === config.peerName) return 'self'
  const holder = readPeer(list[place] ?? '')
  const its = holder && (await ask(node, holder))
  if (its === null || its.server !== identity.server || !mayShareData(node, its)) return 'none'
  return its.peers === identity.peers ? 'self' : 'twin'
}

const isAlike = (node: Node, its: Data | null): its is Data =>
  its?.peers === node.identity.peers && mayShareData(node, its)

const mayShareData = ({ identity }: Node, its: Data): boolean =>
  its.key === identity.key && !areDifferentClusters(ownCluster(), readClusterName(its.cluster))

async function ask({ config }: Node, peer: Peer): Promise<Data | null> {
  const its = await askNode(peer, config).catch(() => null)
  return isMap(its) && its.role === 'node' ? its : null
}
