/**
 * Makes one cluster of the containers that were one under RabbitMQ.
 *
 * - A container joins the others, or runs alone if no other can run, or stops. So no two are separate brokers.
 * - A folder that has run with PEERS and without this keeps its key, its peers and its ACCESS.
 * - Only the first of the peers begins alone, and only while no other has an address. The others join it when they come.
 */

import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { KEY_OF_COOKIE } from '../../platform/config/access.ts'
import type { Environment } from '../../platform/config/config.ts'
import { itemsOf } from '../../platform/config/variable.ts'
import { awaitsFounding, usedFolders } from '../../platform/disk/marks.ts'
import { clusterKeyFile, isDamagedKeyFile, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { isUnused } from '../../platform/keys/unused.ts'
import { notedNodes } from '../../platform/process/peers-note.ts'
import { hasOneServer } from '../../ref/state-file.ts'
import { COOKIE_FILES, COOKIE_VARIABLES, findCookie, isWeak, secretOfCookie } from './cookie.ts'
import { type Discovery, discover, type Network, ownHost, ownNetwork, targetSizeIn } from './discovery.ts'
import { MEMBERSHIP, type Membership, membershipIn } from './membership.ts'
import type { Settings } from './read.ts'
import { findObstacle, REPLICA_PORT } from './replicas.ts'

/** How long a container looks for the others. `docker compose up` starts them all in less. */
const PATIENCE_MS = 15_000
const AGAIN_MS = 500
/** A container that has begun alone, with a key of its own, cannot join the others. */
const WITH_EMPTY_VOLUMES = ', with empty volumes, after you have consumed the messages of any that has run'
const TO_RUN_ALONE =
  'To run alone, with the data of this volume, remove that setting; see CHANGELOG.md#replicas-that-cannot-join'

/**
 * An empty file, which says that the folder's key and defaults follow RabbitMQ's settings. Every release restores a
 * backup beside a name with `._`.
 */
const markIn = (dataDir: string): string => join(dataDir, '._rabbitmq-cluster')

type Container = {
  env: Environment
  settings: Settings
  network: Network
  patienceMs: number
  replicaPort: number
  cookie(): string | undefined
  note(text: string): void
  dataDir: string
  keysDir: string
}

/**
 * @param env it must have DATA_DIR
 * @returns the variables to set. With PEERS among them, the node gets the ACCESS and the ports of a lone container.
 * @throws {StartError}
 */
export async function joinRabbitCluster(
  settings: Settings,
  env: Environment,
  note: (text: string) => void,
  { network = ownNetwork(), patienceMs = PATIENCE_MS, cookieFiles = COOKIE_FILES, replicaPort = REPLICA_PORT } = {},
): Promise<Environment> {
  const dataDir = env.DATA_DIR!
  const container = {
    env,
    settings,
    network,
    patienceMs,
    replicaPort,
    cookie: () => findCookie(settings, env, cookieFiles),
    note,
    dataDir,
    keysDir: env.KEYS_DIR || join(dataDir, 'keys'),
  }
  const variables = await (env.PEERS ? withGivenPeers(container, env.PEERS) : withoutPeers(container))
  if (!isMarked(container) || hasOwnSecret(env))
    for (const name of COOKIE_VARIABLES) if (env[name]) note(`the environment: ${name} has no effect`)
  const hasPeers = variables.PEERS !== undefined || notedNodes(dataDir) !== null
  // A lone container takes no weak cookie, and its programs may use the console's port.
  if (hasPeers && isMarked(container) && !hasOwnSecret(env)) variables[KEY_OF_COOKIE] = '1'
  const targetSize = targetSizeIn(settings)
  return targetSize > 1 ? { ...variables, ...told({ ...membershipIn(variables), targetSize }) } : variables
}

const hasOwnSecret = (env: Environment): boolean => Boolean(env.CLUSTER_SECRET || env.CLUSTER_SECRET_FILE)
const isMarked = ({ dataDir }: Container): boolean => existsSync(markIn(dataDir))

/** Without a secret or a key, such a node could not start at all, so the cookie changes no set-up that works. */
function withGivenPeers(container: Container, peers: string): Environment | Promise<Environment> {
  const { env, keysDir, network } = container
  const lacksSecret = !hasOwnSecret(env) && !existsSync(clusterKeyFile(keysDir)) && itemsOf(peers).length > 1
  if (!isMarked(container) && !(lacksSecret && container.cookie())) return {}
  const [hosts, own] = [itemsOf(peers.toLowerCase()), env.PEER_NAME || ownHost(env, network)]
  const self = hosts.find((host) => host === own || host.startsWith(`${own}.`))
  return asMember(container, hosts, self)
}

async function withoutPeers(container: Container): Promise<Environment> {
  const { env, settings, network, dataDir, note } = container
  const found = await discover(settings, env, network)
  const isNew = usedFolders(dataDir).length === 0
  if (isNew && isMarked(container)) rmSync(markIn(dataDir))
  if (found === null) return {}
  // The node says that it has forgotten its peers.
  if (!isNew && notedNodes(dataDir) !== null && !(found.kind === 'listed' && isMarked(container))) return {}
  const hasSecret = (): boolean => hasOwnSecret(env) || container.cookie() !== undefined
  if (found.kind === 'listed' && (isNew ? hasSecret() : isMarked(container))) {
    if (found.peers.length === 2) note('a cluster of two nodes stops when either fails; add a third to the list')
    return asMember(container, found.peers, found.self)
  }
  // A container that may stay alone gets no key that is easier to guess than its own.
  const isSafe = (): boolean => hasOwnSecret(env) || !isWeak(container.cookie() ?? '')
  if (found.kind === 'replica') await requireOnlyReplica(container, found, isNew, isSafe)
  else if (found.kind !== 'first') throw refusal(found, isSafe(), isNew)
  // The cluster can grow from this container once it has the peers.
  return (isNew ? isSafe() : isMarked(container)) ? secretFor(container) : {}
}

/** @throws {StartError} */
async function requireOnlyReplica(
  { env, network, patienceMs, replicaPort: port }: Container,
  { source, peers, listReplicas: list }: Extract<Discovery, { kind: 'replica' }>,
  isNew: boolean,
  isSafe: () => boolean,
): Promise<void> {
  const replicas = { list, own: network.addresses, host: env.BIND_HOST || '0.0.0.0', port, patienceMs }
  const obstacle = await endingOnSignal(() => findObstacle(replicas, isNew))
  if (obstacle === null) return
  const problem =
    'earlier' in obstacle
      ? `belongs to one cluster with ${obstacle.earlier}, but it would be a separate broker, whose messages the other does not get. Run one replica, and stop it before the next starts, as the strategy Recreate does`
      : `belongs to a cluster, and cannot rule out that another replica runs, because ${obstacle.doubt}`
  throw new StartError(
    `by ${source}, this container ${problem}. ` +
      `For a cluster, give every container a lasting name, as a StatefulSet does, ${peers.length === 0 ? 'PEERS with those names' : `PEERS=${peers.join()} (correct it so that it names them all)`} and the same random RABBITMQ_ERLANG_COOKIE` +
      `${isNew && isSafe() ? '' : `. Create them all anew${WITH_EMPTY_VOLUMES}`}. ${TO_RUN_ALONE}`,
  )
}

function refusal(found: Discovery, hasSecret: boolean, isNew: boolean): StartError {
  const { kind, source, peers } = found
  if (found.kind === 'apart' && found.isBeyondSize && isNew)
    return new StartError(
      'this pod lies beyond the stated size of its cluster, so it would be a separate broker, whose messages the others do not get. ' +
        'Raise cluster_formation.target_cluster_size_hint to the number of replicas, and restart the pods one by one',
    )
  const line = peers.length === 0 ? 'PEERS, with a PORT_OFFSET for each node of one host,' : `PEERS=${peers.join()}`
  const steps = [
    ...(kind === 'listed' ? [] : [peers.length === 0 ? line : `${line} (correct it so that it names them all)`]),
    ...(hasSecret && kind !== 'listed' ? [] : ['the same random RABBITMQ_ERLANG_COOKIE']),
  ]
  const isFirstReady = isNew && hasSecret && source.startsWith('the peer discovery')
  return new StartError(
    `by ${source}, this container belongs to a cluster, but it would be a separate broker, whose messages the others do not get. ` +
      `Give every container ${steps.join(' and ')}, and create them all anew${isFirstReady ? '' : WITH_EMPTY_VOLUMES}. ${TO_RUN_ALONE}`,
  )
}

/** @param self undefined if the node must find itself by its address */
async function asMember(container: Container, peers: string[], self: string | undefined): Promise<Environment> {
  const { env, dataDir, note } = container
  const secret = secretFor(container)
  const mayFound = self === peers[0] && peers.length > 1 && !env.LOG_URL && !awaitsFounding(dataDir)
  const isEmpty = usedFolders(dataDir).length === 0
  const beginsAlone = mayFound && (isEmpty ? !(await anyHasAddress(container, peers.slice(1))) : hasOneServer(dataDir))
  if (beginsAlone) note(`until ${peers.slice(1).join(' or ')} joins, this node has the only copy of each message`)
  return {
    ...secret,
    ...told({ isMember: true, beginsAlone }),
    PEERS: peers.join(),
    PEER_NAME: env.PEER_NAME || self || '',
    ADVERTISE_HOST: env.ADVERTISE_HOST ?? '',
  }
}

const told = (membership: Membership): Environment => ({ [MEMBERSHIP]: JSON.stringify(membership) })

/** Marks the folder. A key that a cluster has used stays, so a new cookie locks no node out. */
function secretFor(container: Container): Environment {
  const { env, dataDir, keysDir, note } = container
  try {
    mkdirSync(dataDir, { recursive: true })
    if (!existsSync(markIn(dataDir))) writeFileSync(markIn(dataDir), '', { flush: true })
  } catch (error) {
    throw new StartError(`${dataDir} cannot be written (${(error as NodeJS.ErrnoException).code})`)
  }
  const cookie = hasOwnSecret(env) ? undefined : container.cookie()
  if (cookie === undefined) return {}
  const [secret, file] = [secretOfCookie(cookie), clusterKeyFile(keysDir)]
  if (existsSync(file) && !isUnused(file) && !isDamagedKeyFile(file) && readClusterKey(keysDir).reveal() !== secret) {
    note(
      `the cluster keeps its key, which is not that of this Erlang cookie; a new node needs ${file} in CLUSTER_SECRET_FILE. If the first cookie was easy to guess, do not publish that node's port 8080`,
    )
    return {}
  }
  // Keys are for clients of the native ports, where the cluster's key has all rights.
  if (isWeak(cookie) && env.ACCESS === 'keys')
    throw new StartError(
      'with ACCESS=keys, the Erlang cookie must not be easy to guess; give every container the same random RABBITMQ_ERLANG_COOKIE, after compasso keys retire if it has run',
    )
  if (isWeak(cookie))
    note(
      "the Erlang cookie is easy to guess, and it is the cluster's secret. So publish only the ports of AMQP, management and Prometheus; the others take the place of Erlang's. A new cluster should get a random cookie",
    )
  return { CLUSTER_SECRET: secret }
}

/** The first process of a container ignores a signal for which it has no handler. */
async function endingOnSignal<Result>(wait: () => Promise<Result>): Promise<Result> {
  const end = (): never => process.exit(0)
  process.on('SIGTERM', end).on('SIGINT', end)
  try {
    return await wait()
  } finally {
    process.off('SIGTERM', end).off('SIGINT', end)
  }
}

/** A container has an address only while it runs. */
function anyHasAddress({ network, patienceMs, note }: Container, hosts: readonly string[]): Promise<boolean> {
  const lookUp = async (host: string): Promise<true> => {
    if ((await network.addressesOf(host)).length === 0) throw new Error('no address')
    return true
  }
  return endingOnSignal(async () => {
    for (let [until, isFirst] = [performance.now() + patienceMs, true]; ; isFirst = false) {
      const isLast = performance.now() >= until
      if (await Promise.any(hosts.map(lookUp)).catch(() => false)) return true
      if (isLast) return false
      if (isFirst) note(`there is no address for ${hosts.join(', ')}; waiting up to ${patienceMs / 1000} s for one`)
      await sleep(AGAIN_MS)
    }
  })
}
