/** The keys of a backup. A list that is there already keeps its later changes, in a restore and in a further backup. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { StartError } from '../../platform/base/start-error.ts'
import { MAKE_SECRET } from '../../platform/config/secret.ts'
import { type ClientKey, isRemoved, removeGrants } from '../../platform/keys/client-keys.ts'
import { ClusterKey, clusterKeyFile, makeClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { entryOf, showEntry } from '../../platform/keys/exchange.ts'
import { keepFormerSecret } from '../../platform/keys/former-secrets.ts'
import { tagOf } from '../../platform/keys/key-tag.ts'
import { KeyList } from '../../platform/keys/list.ts'
import { commonRights, isWithin } from '../../platform/keys/narrowing.ts'
import { KEY_BYTES } from '../../platform/keys/pair.ts'
import { asRetired, retireKeys } from '../../platform/keys/retired.ts'
import { markUsed } from '../../platform/keys/unused.ts'
import { readList } from '../../platform/net/share-keys.ts'
import { type Backup, HEAD_FILE, type Head } from './format.ts'

export type KeyChoice = {
  keysDir: string
  /** The key of CLUSTER_SECRET as hex, if that is set. */
  given?: string | undefined
  /** Whether the restored cluster must have another key than the backup's. */
  isNewSecret?: boolean
}

const ADVICE = 'add --new-secret to keep the present one, or'

const NO_KEY =
  "the backup was made with a login, and lacks the cluster's key — set CLUSTER_SECRET to the secret in the cluster's keys/cluster.json, or add --new-secret, which retires the clients' keys"

/** @param key as hex */
export const isKeyOf = (
  { secret, withoutKey }: Pick<Head, 'secret' | 'withoutKey'>,
  key: string | undefined,
): boolean =>
  key !== undefined && (key === secret || tagOf(new ClusterKey(Buffer.from(key, 'hex'))) === withoutKey?.tag)

/** @throws {StartError} if the backup cannot be restored under the secret that is given */
export function requireFittingSecret({ folder, isArchive, head }: Backup, { given, isNewSecret }: KeyChoice): void {
  if (isNewSecret && isKeyOf(head, given))
    throw new StartError(`--new-secret needs another secret than the backup's — make one with ${MAKE_SECRET}`)
  if (isNewSecret || given === undefined || isKeyOf(head, given)) return
  const place = isArchive ? `the archive's ${HEAD_FILE}` : `${folder}/${HEAD_FILE}`
  const secret = head.secret === undefined ? 'that secret' : `the "secret" in ${place}`
  throw new StartError(`the backup's cluster had another secret — ${ADVICE} give all hosts ${secret}`)
}

/** @returns the restored cluster's key, as hex  @throws {StartError} */
export function chooseKey(backup: Backup, choice: KeyChoice): string {
  const { head } = backup
  const { keysDir, given, isNewSecret } = choice
  const path = clusterKeyFile(keysDir)
  const stored = existsSync(path) ? readClusterKey(keysDir).reveal() : undefined
  requireFittingSecret(backup, choice)
  if (!isNewSecret) {
    if (stored !== undefined && !isKeyOf(head, stored))
      throw new StartError(`${path} is not the key of the backup's cluster — ${ADVICE} move it away`)
    const own = head.secret ?? given ?? stored
    if (own === undefined) throw new StartError(NO_KEY)
    return own
  }
  const key = given ?? stored ?? randomBytes(KEY_BYTES).toString('hex')
  if (stored !== undefined && (stored !== key || isKeyOf(head, stored)))
    throw new StartError(`${path} is not the key of a new secret — use an empty folder, or run compasso keys retire`)
  return key
}

/** E9: under another key than the backup's, its clients' keys are retired. @returns the keys of the list now */
export function restoreKeys(backup: Backup, choice: KeyChoice): ClientKey[] {
  const { keysDir } = choice
  const key = chooseKey(backup, choice)
  // A list without the cluster's key is left from another secret.
  if (choice.isNewSecret && existsSync(keysDir) && !existsSync(clusterKeyFile(keysDir))) retireKeys(keysDir)
  makeClusterKey(keysDir, Buffer.from(key, 'hex'))
  // Another process may have been first.
  chooseKey(backup, choice)
  markUsed(clusterKeyFile(keysDir))
  const { secret, withoutKey } = backup.head
  if (choice.isNewSecret)
    keepFormerSecret(
      keysDir,
      withoutKey ? Buffer.from(withoutKey.hashSeal, 'hex') : new ClusterKey(Buffer.from(secret!, 'hex')),
    )
  const list = readList(keysDir)
  for (const fields of backup.head.keys) {
    const entry = entryOf(fields)!
    const isKnown = list.nameOf(entry.publicKey) !== undefined
    if (isRemoved(entry) || isKnown) list.merge(entry)
    else list.merge(choice.isNewSecret ? asRetired(entry) : endRetirement(entry, list, keysDir))
  }
  list.store()
  return list.keys
}

/** A key that returns with its old secret regains no right that it has lost while it was retired. */
function endRetirement(key: ClientKey, list: KeyList, keysDir: string): ClientKey {
  const retired = list.find(asRetired(key).publicKey)
  if (retired === null) return key
  removeGrants(keysDir, retired.publicKey.toString('hex'))
  list.review()
  if (isWithin(key.rights, retired.rights)) return key
  return { ...key, version: (key.version ?? 0) + 1, rights: commonRights(key.rights, retired.rights)! }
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
