/** Reads to which clusters the servers' folders belong, without opening them. server/ref/rank.ts writes these marks. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Cluster, isCluster, NO_CLUSTER } from '../../protocol/replica.ts'
import { isUnfounded } from '../../protocol/restored.ts'
import { unusable } from '../base/start-error.ts'

/** The identity in the first of these files that exists; NO_CLUSTER if it cannot be read. */
function readIdentity(directory: string, names: readonly string[]): Cluster {
  const path = names.map((name) => join(directory, name)).find((one) => existsSync(one))
  try {
    const cluster = path && /"cluster":\s*"([^"]*)"/.exec(readFileSync(path, 'utf8'))?.[1]
    return isCluster(cluster) ? cluster : NO_CLUSTER
  } catch {
    return NO_CLUSTER
  }
}

export const clusterOfFolder = (directory: string): Cluster =>
  readIdentity(directory, ['cluster.json', 'private/cluster.json'])

/** A restored backup that no server has taken yet has no mark, only a checkpoint. */
export const clusterOfRestored = (dataDir: string): Cluster =>
  readIdentity(join(dataDir, 'restored'), ['private/server.json', 'private/log.json'])

/** The paths of the folders `server-N`. */
export function serverFolders(dataDir: string): string[] {
  try {
    return readdirSync(dataDir).flatMap((name) => (/^server-\d+$/.test(name) ? join(dataDir, name) : []))
  } catch {
    return []
  }
}

/** Their different identities. */
export const clustersIn = (dataDir: string): Cluster[] =>
  [...new Set(serverFolders(dataDir).map(clusterOfFolder))].filter((one) => one !== NO_CLUSTER)

/** The identities of the restored backups whose cluster has not begun. */
export const unfoundedIn = (dataDir: string): Cluster[] =>
  [clusterOfRestored(dataDir), ...clustersIn(dataDir)].filter(isUnfounded)

/** Whether there is a restored backup whose cluster has not begun. It is foreign to every cluster that runs. */
export const awaitsFounding = (dataDir: string): boolean =>
  existsSync(join(dataDir, 'restored')) || clustersIn(dataDir).some(isUnfounded)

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
