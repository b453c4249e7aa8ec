/**
 * Compares the cluster of a node's folder with those of its peers (J2 and J3). The first comparison comes before any
 * role starts, because the folder of a cluster of one needs no peer in order to serve.
 *
 * A node stops if a majority has another cluster. If a minority has, it warns and serves; with a new list, or as a
 * cluster of one, it first waits for a majority that agrees. An empty node waits while its peers disagree without a
 * majority. If no peer answers, a node starts, but one that has run alone without a client's write waits for a
 * majority.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Config } from '../../platform/config/config.ts'
import { othersOf, type Peer, readPeer, showPeer } from '../../platform/config/peers.ts'
import { awaitsFounding, clusterOfFolder, clusterOfRestored } from '../../platform/disk/marks.ts'
import type { ClusterKey } from '../../platform/keys/cluster-key.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { settleCluster } from '../../platform/net/own-cluster.ts'
import { notedPeers } from '../../platform/process/peers-note.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import { contradicts, isFounded, judgeNode, majorityOf } from '../../protocol/belonging.ts'
import { isMap } from '../../protocol/envelope.ts'
import { type Cluster, isCluster, NO_CLUSTER } from '../../protocol/replica.ts'
import type { Membership } from '../../rabbitmq/settings/membership.ts'
import { hasOneServer } from '../../ref/state-file.ts'
import { loneFolder } from './lone-folder.ts'
import { askNode, type Identity } from './waiting.ts'

/** The pauses between two comparisons: until a majority agrees, and afterwards. */
const UNSURE_MS = 1000
const SURE_MS = 10_000
/** A folder that has run alone waits this long for silent peers, which may be starting too. */
const PATIENCE_MS = 3000
const START_THEM = 'check the list of peers, and start those that are missing'
const UNUSED = 'it has only run alone, has no data of clients, and too few of its peers answer'

type Answer = { peer: Peer; cluster: Cluster; peers: string; access?: unknown }
type Node = { config: Config; identity: Identity; clusterKey: ClusterKey; logger: Logger; fatal(why: string): never }

export const clusterOfNode = ({ dataDir, name }: Config): Cluster =>
  clusterOfFolder(join(dataDir, name)) || clusterOfRestored(dataDir)

/** Resolves when the node may start its roles, and goes on comparing. */
export async function watchForForeignPeers(node: Node, { beginsAlone, isMember }: Membership = {}): Promise<void> {
  const { config, identity, logger } = node
  settleCluster(clusterOfNode(config))
  if (config.peers.length === 1) return
  const noted = notedPeers(config.dataDir)
  const isRestored = awaitsFounding(config.dataDir)
  const lone = beginsAlone && hasOneServer(config.dataDir) ? 'used' : loneFolder(config)
  const mayBeAlone = noted === null || lone !== null
  const patientUntil = mayBeAlone && isFounded(clusterOfNode(config)) ? performance.now() + PATIENCE_MS : 0
  let told = ''
  const warn = (text: string): void => {
    if (text !== told && text !== '') logger.warn(text)
    told = text
  }
  const compare = async (isStarting: boolean): Promise<'sure' | 'unsure' | 'wait'> => {
    const answers = await askPeers(node, isStarting)
    const own = clusterOfNode(config)
    const names = answers.map(({ cluster, peers }) => (peers === '' ? null : cluster))
    const verdict = judgeNode({ cluster: own, isNewcomer: noted !== identity.peers, lone }, names)
    const what = describeDifference(config, own, answers)
    if (verdict === 'stop')
      node.fatal(
        `${what}, so this node stops. Correct its peers, or give it another DATA_DIR to join theirs. ${KEEP_IT}`,
      )
    if (isStarting) {
      const why = verdict === 'wait' ? (what ?? UNUSED) : isFounded(own) ? null : await whyNoPlace(node, answers)
      const ofPeers = why === null ? null : `${why}; ${START_THEM}`
      const reason = ofPeers ?? (isMember && own === NO_CLUSTER ? whyOtherAccess(node, answers) : null)
      if (reason !== null) {
        warn(`this node waits: ${reason}`)
        return 'wait'
      }
    }
    warn(own !== NO_CLUSTER && what !== null ? `a peer is foreign, and is ignored: ${what}` : '')
    // An empty node's broker and listener can serve before its server has joined.
    if (own === NO_CLUSTER && !isRestored) {
      const alike = answers.filter(({ peers }) => peers === identity.peers).map(({ cluster }) => cluster)
      settleCluster(majorityOf(alike, config.peers.length) ?? NO_CLUSTER)
    }
    if (isAgreed(config, answers)) return 'sure'
    return performance.now() < patientUntil && answers.some(({ peers }) => peers === '') ? 'wait' : 'unsure'
  }
  while ((await compare(true)) === 'wait') await sleep(UNSURE_MS)
  const goOn = async (): Promise<void> => {
    for (let ms = UNSURE_MS; ; ms = (await compare(false)) === 'sure' ? SURE_MS : UNSURE_MS) await sleep(ms)
  }
  void goOn()
}

/** Null if no peer has another cluster than this node's folder. */
function describeDifference({ dataDir }: Config, own: Cluster, answers: readonly Answer[]): string | null {
  const theirs = answers
    .filter(({ cluster }) => (own === NO_CLUSTER ? isFounded(cluster) : contradicts(cluster, own)))
    .map(({ peer, cluster }) => `${showPeer(peer)} has cluster ${cluster}`)
  const content =
    own === NO_CLUSTER ? 'is empty' : isFounded(own) ? `belongs to cluster ${own}` : 'has a restored backup'
  return theirs.length === 0 ? null : `this node's folder ${dataDir} ${content}, but ${theirs.join(' and ')}`
}

function isAgreed(config: Config, answers: readonly Answer[]): boolean {
  const own = clusterOfNode(config)
  return majorityOf([own, ...answers.map(({ cluster }) => cluster)], config.peers.length) === own
}

const silent = (peer: Peer): Answer => ({ peer, cluster: NO_CLUSTER, peers: '' })

/** @param isHurried whether a majority that agrees is enough, so that a lost host delays no start */
function askPeers(node: Node, isHurried: boolean): Promise<Answer[]> {
  const answers = othersOf(node.config).map(silent)
  return new Promise((resolve) => {
    const asked = answers.map(async ({ peer }, index) => {
      answers[index] = await askPeer(node, peer)
      if (isHurried && isAgreed(node.config, answers)) resolve([...answers])
    })
    void Promise.all(asked).then(() => resolve(answers))
  })
}

async function askPeer({ config, identity }: Node, peer: Peer): Promise<Answer> {
  const its = await askNode(peer, config).catch(() => null)
  if (!isMap(its) || its.key !== identity.key) return silent(peer)
  const { cluster } = its
  return { peer, cluster: isCluster(cluster) ? cluster : NO_CLUSTER, peers: String(its.peers), access: its.access }
}

/**
 * Under RabbitMQ, only one container needs to define the users. Here the others would then admit `guest`, and anybody
 * on the native ports. So a new one first learns what its cluster has. One with users goes by the members, or else by
 * the first peer, because any other open one waits too.
 */
function whyOtherAccess({ config: { peers, peerName }, identity }: Node, answers: readonly Answer[]): string | null {
  const next = 'give every container the same users, definitions file and ACCESS'
  const [first] = peers as [Peer]
  const members = answers.filter(({ cluster, access }) => access && isFounded(cluster))
  const deciding = members.length > 0 ? members : answers.filter(({ peer, access }) => access && peer === first)
  const closed = answers.find(({ access }) => access === 'passwords' || access === 'keys')
  const open = deciding.find(({ access }) => access === 'open')
  if (identity.access === 'open' && closed !== undefined)
    return `${showPeer(closed.peer)} checks logins, but this container would admit anybody; ${next}`
  if (identity.access !== 'open' && open !== undefined)
    return `${showPeer(open.peer)} admits anybody, so this container's logins would protect nothing; ${next}`
  return deciding.length > 0 || showPeer(first) === peerName
    ? null
    : `${showPeer(first)} does not answer with this secret; ${START_THEM}`
}

/** An empty node joins the cluster of its first peer. It must not if a running member has its place there. */
async function whyNoPlace(node: Node, answers: readonly Answer[]): Promise<string | null> {
  const { peers, peerName } = node.config
  const place = peers.findIndex((peer) => showPeer(peer) === peerName)
  const first = answers.find(({ peer }) => peer === peers[0])
  const holder = readPeer(first?.peers.split(',')[place] ?? '')
  if (first === undefined || holder === null || showPeer(holder) === peerName || !isFounded(first.cluster)) return null
  if ((await askPeer(node, holder)).cluster !== first.cluster) return null
  return `${showPeer(first.peer)} has cluster ${first.cluster}, in which ${showPeer(holder)} runs as peer number ${place + 1}`
}
