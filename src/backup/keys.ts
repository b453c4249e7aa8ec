/** Restores the cluster's key and the list of keys. A list that is there already keeps its later changes. */
import { existsSync } from 'node:fs'
import { StartError } from '../platform/base/start-error.ts'
import type { ClientKey } from '../platform/keys/client-keys.ts'
import { clusterKeyFile, makeClusterKey, readClusterKey } from '../platform/keys/cluster-key.ts'
import { entryOf } from '../platform/keys/exchange.ts'
import { markUsed } from '../platform/keys/unused.ts'
import { readList } from '../platform/net/share-keys.ts'
import type { Head } from './format.ts'

/** @throws {StartError} if the folder has another cluster key */
export function requireSameKey(keysDir: string, { secret }: Head): void {
  const path = clusterKeyFile(keysDir)
  if (existsSync(path) && readClusterKey(keysDir).reveal() !== secret)
    throw new StartError(`${path} is not the key of the backup's cluster — move it away`)
}

/** @returns the keys that work now */
export function restoreKeys(keysDir: string, head: Head): ClientKey[] {
  makeClusterKey(keysDir, Buffer.from(head.secret, 'hex'))
  requireSameKey(keysDir, head)
  markUsed(clusterKeyFile(keysDir))
  const list = readList(keysDir)
  for (const fields of head.keys) list.merge(entryOf(fields)!)
  list.store()
  return list.keys
}
