/** Looks at a cluster several times a second while it is under load and forgets. */
import { lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import type { AskTarget } from '../../src/platform/net/ask.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { createExchanges } from '../../src/platform/net/zmtp/exchange.ts'
import { peerPortOf } from '../../test/support/cluster/peer-port.ts'
import type { Cluster } from '../cluster.ts'
import { memory } from '../life.ts'
import type { Look } from './summary.ts'

export async function peerPortsOf({ servers, healthUrl, target }: Cluster): Promise<AskTarget[]> {
  const { credentials } = readClusterKey(target.keysDir)
  const kept = createExchanges(credentials)
  return Promise.all(servers.map(async (server) => ({ ...(await peerPortOf(healthUrl(server), credentials)), kept })))
}

export async function look(cluster: Cluster, ports: readonly AskTarget[]): Promise<Look> {
  const reports = await Promise.all(ports.map((to) => askStorage(to, 'storage', { brief: true })))
  const cuts = reports.map(({ base }) => base?.cut ?? 0)
  return {
    ms: performance.now(),
    position: Math.max(...reports.map(({ position }) => position)),
    cut: Math.min(...cuts),
    isCutting: reports.some(({ cut, agreed }) => cut !== null || agreed > Math.min(...cuts)),
    disk: Math.max(...cluster.servers.map((server) => bytesIn(join(cluster.dataDir, server)))) / 1e6,
    memory: await memory(cluster),
  }
}

/** The lengths of all files in and below a folder. A file with several names counts once. */
function bytesIn(folder: string, seen = new Set<number>()): number {
  let bytes = 0
  for (const name of namesIn(folder)) {
    const found = lstatSync(join(folder, name), { throwIfNoEntry: false })
    if (found === undefined || seen.has(found.ino)) continue
    seen.add(found.ino)
    bytes += found.isDirectory() ? bytesIn(join(folder, name), seen) : found.size
  }
  return bytes
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch (error) {
    // The folder of a cut goes away when the cut is over.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}
