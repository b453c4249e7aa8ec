/** Checks that the servers' folders in DATA_DIR fit a node's place among its peers. */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { commandName } from '../platform/base/installation.ts'
import { StartError, unusable } from '../platform/base/start-error.ts'
import type { Config } from '../platform/config/config.ts'
import { isOnLoopback } from '../platform/config/peers.ts'

const rankOf = (name: string): number => Number(name.slice('server-'.length))

/** The folders `server-N` that have joined a cluster. A start with a wrong name leaves only an unused one. */
export function usedFolders(dataDir: string): string[] {
  const isUsed = (name: string): boolean =>
    ['private/cluster.json', 'cluster.json'].some((mark) => existsSync(join(dataDir, name, mark)))
  try {
    return existsSync(dataDir) ? readdirSync(dataDir).filter((name) => /^server-\d+$/.test(name) && isUsed(name)) : []
  } catch (error) {
    throw unusable(dataDir, error)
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
      `${dataDir} has ${folders.join(', ')} of a cluster of several servers; give --peers, or choose another DATA_DIR. ` +
        `${commandName()} backup and restore move data into a single node`,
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
