/** The keys of a backup. A list that is there already keeps its later changes, in a restore and in a further backup. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { StartError } from '../platform/base/start-error.ts'
import { MAKE_SECRET } from '../platform/config/secret.ts'
import { type ClientKey, isRemoved } from '../platform/keys/client-keys.ts'
import { clusterKeyFile, makeClusterKey, readClusterKey } from '../platform/keys/cluster-key.ts'
import { entryOf, showEntry } from '../platform/keys/exchange.ts'
import { KeyList } from '../platform/keys/list.ts'
import { KEY_BYTES } from '../platform/keys/pair.ts'
import { asRetired } from '../platform/keys/retired.ts'
import { markUsed } from '../platform/keys/unused.ts'
import { readList } from '../platform/net/share-keys.ts'
import { type Backup, HEAD_FILE, type Head } from './format.ts'

export type KeyChoice = {
  keysDir: string
  /** The key of CLUSTER_SECRET as hex, if that is set. */
  given?: string | undefined
  /** Whether the restored cluster must have another key than the backup's. */
  isNewSecret?: boolean
}

/** @returns the restored cluster's key, as hex  @throws {StartError} */
export function chooseKey({ folder, head }: Backup, { keysDir, given, isNewSecret }: KeyChoice): string {
  const path = clusterKeyFile(keysDir)
  const stored = existsSync(path) ? readClusterKey(keysDir).reveal() : undefined
  if (!isNewSecret) {
    const advice = 'add --new-secret to keep the present one, or'
    if (given !== undefined && given !== head.secret)
      throw new StartError(
        `the backup's cluster had another secret — ${advice} give all hosts the "secret" in ${folder}/${HEAD_FILE}`,
      )
    if (stored !== undefined && stored !== head.secret)
      throw new StartError(`${path} is not the key of the backup's cluster — ${advice} move it away`)
    return head.secret
  }
  if (given === head.secret)
    throw new StartError(`--new-secret needs another secret than the backup's — make one with ${MAKE_SECRET}`)
  const key = given ?? stored ?? randomBytes(KEY_BYTES).toString('hex')
  if (stored !== undefined && (stored !== key || stored === head.secret))
    throw new StartError(`${path} is not the key of a new secret — use an empty folder, or run compasso keys retire`)
  return key
}

/** E9: under another key than the backup's, its clients' keys are retired. @returns the keys of the list now */
export function restoreKeys(backup: Backup, choice: KeyChoice): ClientKey[] {
  const { keysDir } = choice
  makeClusterKey(keysDir, Buffer.from(chooseKey(backup, choice), 'hex'))
  // Another process may have been first.
  chooseKey(backup, choice)
  markUsed(clusterKeyFile(keysDir))
  const list = readList(keysDir)
  for (const fields of backup.head.keys) {
    const entry = entryOf(fields)!
    const isKnown = list.nameOf(entry.publicKey) !== undefined
    // A key that was removed after its retirement stays removed, also if the cluster returns to its old secret.
    if (!isRemoved(entry) && list.isRemoved(asRetired(entry).publicKey)) continue
    list.merge(choice.isNewSecret && !isRemoved(entry) && !isKnown ? asRetired(entry) : entry)
  }
  list.store()
  return list.keys
}

/** The list of keys has no position, so an old copy of a cluster may lack only removals and changes of rights. */
export function withLaterChanges(keys: Head['keys'], earlier: Head['keys']): Head['keys'] {
  const list = new KeyList(null)
  for (const fields of keys) list.merge(entryOf(fields)!)
  for (const entry of earlier.map((fields) => entryOf(fields)!))
    if (isRemoved(entry) || list.find(entry.publicKey) !== null) list.merge(entry)
  const entries = [...list.after(0)].map(({ entry }) => entry)
  return entries.sort((a, b) => a.publicKey.compare(b.publicKey)).map(showEntry)
}
