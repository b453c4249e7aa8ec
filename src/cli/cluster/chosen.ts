/** Finds out which cluster a command is meant for, so that a foreign process at one of its addresses gets nothing. */
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Config } from '../../platform/config/config.ts'
import { showPeer } from '../../platform/config/peers.ts'
import { awaitsFounding, clustersIn } from '../../platform/disk/marks.ts'
import { clusterKeyFile } from '../../platform/keys/cluster-key.ts'
import { type Belonging, undecidedAt } from '../../platform/net/own-cluster.ts'
import { dial } from '../../platform/net/zmtp/zmtp.ts'
import { avoidFormerPeers, formerPeers, listLeft } from '../../platform/process/former-peers.ts'
import { notedPeers } from '../../platform/process/peers-note.ts'
import { isFounded, majorityOf } from '../../protocol/belonging.ts'
import type { Cluster } from '../../protocol/replica.ts'
import { Failure } from '../failure.ts'
import { say } from '../terminal/output.ts'
import { clientCredentials } from './keys.ts'

const LIMIT_MS = 1500

/** @throws {Failure} if the brokers are of several clusters, and nothing says which one is meant */
export async function chooseCluster(config: Config, mayBeUnclear: boolean): Promise<Belonging> {
  if (isOwnNode(config)) avoidFormerPeers(config)
  else if (!mayBeUnclear) requireNoFormerPeer(config)
  const names = ofOwnFolder(config) === undefined && config.brokerUrls.length > 1 ? await askBrokers(config, true) : []
  const founded = [...new Set(names.filter(isFounded))]
  // The folder of an empty node must not give its keys to the only foreign cluster that answers.
  const ofBrokers = isOwnNode(config)
    ? (majorityOf(names, names.length) ?? undecidedAt(config.refUrl))
    : majorityOf(names, names.filter((one) => one !== '').length)
  let name = ofOwnFolder(config) ?? clustersIn(config.dataDir).find((one) => founded.includes(one)) ?? ofBrokers ?? ''
  if (name === '' && founded.length > 1 && !mayBeUnclear)
    throw new Failure(`${describeBrokers(config, names)} — correct PEERS or BROKER_URL`)
  const said = new Set<unknown>()
  let isLooking = false
  // A worker may outlive a restore.
  const lookAgain = async (): Promise<void> => {
    isLooking = true
    name = ofOwnFolder(config) ?? majorityOf(await askBrokers(config, true), config.brokerUrls.length) ?? name
    setTimeout(() => (isLooking = false), LIMIT_MS).unref()
  }
  return {
    name: () => name,
    onMeeting({ cluster }) {
      if (!isLooking && name !== '' && isFounded(cluster) && cluster !== name) void lookAgain()
    },
    warn(_, { why } = {}) {
      if (!said.has(why)) say(`${why}, so it is left out`)
      said.add(why)
    },
  }
}

const isOwnNode = ({ dataDir, peers }: Config): boolean =>
  peers.length > 1 && notedPeers(dataDir) === peers.map(showPeer).join()

/** The folder may be a copy, and that peer a host of the original, which has the same identity (J9). */
function requireNoFormerPeer(config: Config): void {
  const { dataDir, peers } = config
  if (peers.length < 2 || !clustersIn(dataDir).some(isFounded)) return
  const former = [...formerPeers(dataDir), ...listLeft(config)]
  const found = peers.map(showPeer).find((entry) => former.includes(entry))
  if (found !== undefined)
    throw new Failure(`${dataDir} may be a copy of the cluster that runs on ${found} — correct PEERS or DATA_DIR`)
}

/** DATA_DIR has a default. So it counts only if its node has these peers, or if the command uses its keys. */
function ofOwnFolder(config: Config): Cluster | undefined {
  const { dataDir, keysDir, access, refUrl } = config
  const usesKeys = access === 'keys' && dirname(keysDir) === dataDir && existsSync(clusterKeyFile(keysDir))
  if (!usesKeys && !isOwnNode(config)) return undefined
  const found = clustersIn(dataDir).filter(isFounded)
  if (found.length === 1) return found[0]
  return awaitsFounding(dataDir) ? undecidedAt(refUrl) : undefined
}

/**
 * What each broker names in its handshake; empty if it names nothing in time.
 * @param isHurried whether a majority that agrees is enough
 */
export async function askBrokers(config: Config, isHurried = false): Promise<Cluster[]> {
  const names = config.brokerUrls.map(() => '')
  let credentials: ReturnType<typeof clientCredentials>
  try {
    credentials = clientCredentials(config)
  } catch {
    // The command itself says that it has no key, if it needs one.
    return names
  }
  const waiting = new Set(names.keys())
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      for (const connection of connections) connection.close()
      resolve([...names])
    }
    const timer = setTimeout(end, LIMIT_MS)
    const connections = config.brokerUrls.map((url, index) => {
      const take = (cluster: Cluster): void => {
        if (waiting.delete(index)) names[index] = cluster
        if (waiting.size === 0 || (isHurried && majorityOf(names, names.length) !== undefined)) end()
      }
      // `onRoom` also tells of an attempt that has failed.
      return dial(url, {
        port: 'clients',
        credentials,
        heartbeats: false,
        onNamed: take,
        onRoom: () => take(''),
        onMessage() {},
      })
    })
  })
}

export const describeBrokers = ({ brokerUrls }: Config, names: readonly Cluster[]): string =>
  names.flatMap((name, index) => (isFounded(name) ? `${brokerUrls[index]} belongs to cluster ${name}` : [])).join(', ')
