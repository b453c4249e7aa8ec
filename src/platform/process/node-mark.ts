/**
 * A single node marks its DATA_DIR, so that commands advise `compasso node` for it, and the launcher adds no servers
 * unasked. A node cannot run a folder with several servers, so adding them would take the folder from it for good.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { commandName } from '../base/installation.ts'
import type { Config } from '../config/config.ts'
import { awaitsFounding, serverFolders } from '../disk/marks.ts'
import { notedPeers } from './peers-note.ts'
import { hasRunAsSingleNode } from './upgrade/unmarked-node.ts'

/** An empty file. Every release restores a backup beside a name with `._`, so the mark blocks no way back. */
const markIn = (dataDir: string): string => join(dataDir, '._node')

export function markSingleNode(dataDir: string, isSingleNode: boolean): void {
  try {
    if (!isSingleNode) rmSync(markIn(dataDir), { force: true })
    else if (!existsSync(markIn(dataDir))) writeFileSync(markIn(dataDir), '')
  } catch {
    // The server reports a folder that is full or cannot be used.
  }
}

/** The warning for a start that adds servers to a single node's folder. */
export const describeGrowth = (dataDir: string, replicas: number): string =>
  `${dataDir} has a single node's data, and now gets ${replicas} servers. A single node cannot run it afterwards; ` +
  `${commandName()} backup and restore lead back`

/** The data counts for more than the mark, which stays when the data is deleted or replaced. */
export function isSingleNodeFolder(config: Pick<Config, 'dataDir' | 'keysDir' | 'peerPort'>): boolean {
  const { dataDir } = config
  const servers = serverFolders(dataDir).length
  if (servers > 1 || (servers === 1 ? notedPeers(dataDir) !== null : !awaitsFounding(dataDir))) return false
  return existsSync(markIn(dataDir)) || hasRunAsSingleNode(config)
}
