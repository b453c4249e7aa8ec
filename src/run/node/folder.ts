import { join } from 'node:path'
import { commandName, isInImage, salvageCommand, startCommand } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { isOnLoopback } from '../../platform/config/peers.ts'
import { clusterOfFolder } from '../../platform/disk/marks.ts'
import { notedNodes, notedPeers } from '../../platform/process/peers-note.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import { areDifferentClusters } from '../../protocol/belonging.ts'
import { shellWord } from '../../protocol/display/shell.ts'
import { type Cluster, NO_CLUSTER } from '../../protocol/replica.ts'
import { loadState, stateFile } from '../../ref/state-file.ts'

const rankOf = (name: string): number => Number(name.slice('server-'.length))

/** The way to start a folder that no single node can run. */
function howItHasRun(dataDir: string, folders: readonly string[]): string {
  const peers = notedNodes(dataDir)
  if (peers !== null) return `give --peers ${peers}`
  if (notedPeers(dataDir) !== null || folders.length === 1) return 'start its processes as before, or give --peers'
  const launcher = isInImage() ? "the image's command cluster" : `DATA_DIR=${shellWord(dataDir)} ${startCommand()}`
  return `start it as before, for example with ${launcher}, or give --peers`
}

/**
 * Somebody may have copied a server's folder into the DATA_DIR of a node that has run with other data. The server
 * would advise to look for its peers, of which a single node has none.
 * @throws {StartError}
 */
export function requireOwnRef({ dataDir, name, peers, logAddress }: Config): void {
  if (peers.length > 1 || logAddress !== null || notedPeers(dataDir) !== null) return
  const [ref, server] = [join(dataDir, 'ref'), join(dataDir, name)]
  const [ofRef, ofServer] = [clusterOfRef(ref), clusterOfFolder(server)]
  if (areDifferentClusters(ofRef, ofServer))
    throw new StartError(
      `${server} belongs to cluster ${ofServer}, but ${ref} to cluster ${ofRef}. To serve the jobs in ${server}, ` +
        `move ${ref} away, and start again. If nobody has moved a folder, a file is damaged: run ${salvageCommand()}. ${KEEP_IT}`,
    )
}

function clusterOfRef(directory: string): Cluster {
  try {
    return loadState(stateFile(directory))?.cluster ?? NO_CLUSTER
  } catch {
    // ref reports what is wrong with its folder.
    return NO_CLUSTER
  }
}

/**
 * A node must not start empty beside data that it was meant to serve.
 * @param folders from `usedFolders`
 * @returns the name of this node's server
 * @throws {StartError}
 */
export function serverFor({ name, peers, dataDir }: Config, folders: readonly string[]): string {
  const others = folders.filter((folder) => folder !== name)
  if (others.length === 0) return name
  if (peers.length === 1)
    throw new StartError(
      `${dataDir} has ${folders.join(', ')} of a cluster of several servers; ${howItHasRun(dataDir, folders)}. ` +
        `While that cluster runs, ${commandName()} backup and restore move its data into a single node`,
    )
  if (folders.includes(name)) return name
  const self = peers[rankOf(name) - 1]!
  // Nodes on one machine may share a folder.
  const foreign = others.filter((folder) => {
    const owner = peers[rankOf(folder) - 1]
    return owner === undefined || !(owner.host === self.host || isOnLoopback(owner))
  })
  if (foreign.length === 0) return name
  // A cluster that has forgotten a rank has a higher one in its place.
  if (foreign.length === 1 && rankOf(foreign[0]!) > peers.length) return foreign[0]!
  throw new StartError(
    `this node is peer number ${rankOf(name)}, but ${dataDir} has the data of ${foreign.join(', ')}; ` +
      "list the peers in the order of their servers' numbers, or move that folder to its own host",
  )
}
