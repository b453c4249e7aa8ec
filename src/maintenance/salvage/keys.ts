/** Finds damage in the folder of keys, and closes what it concerns (N6). */
import { rmSync } from 'node:fs'
import { findDamagedKeys, isRemoved, listFiles, readEntry, removeGrants } from '../../platform/keys/client-keys.ts'
import { clusterKeyFile, isDamagedKeyFile } from '../../platform/keys/cluster-key.ts'
import { correctKey, findFlippedKey } from '../../platform/keys/key-tag.ts'
import { retireKeys } from '../../platform/keys/retired.ts'

export type KeyDamage = {
  paths: string[]
  /** The public keys whose files cannot be read, as hex. */
  unreadable: string[]
  /** The path of the cluster's key, if it has a flipped bit that can be put right. */
  flipped: string | null
  isClusterKeyDamaged: boolean
  /** Whether the cluster's key is lost for good, because no secret is given. */
  retires: boolean
  /** The names of the keys that work so far. */
  names: string[]
}

export function surveyKeys(keysDir: string, hasSecret: boolean): KeyDamage {
  const entries = [...listFiles(keysDir).keys()].map((hex) => readEntry(keysDir, Buffer.from(hex, 'hex')))
  const damaged = findDamagedKeys(keysDir)
  const path = clusterKeyFile(keysDir)
  const isFlipped = findFlippedKey(keysDir) !== null
  const isClusterKeyDamaged = !isFlipped && isDamagedKeyFile(path)
  return {
    paths: [...(isFlipped || isClusterKeyDamaged ? [path] : []), ...damaged.flatMap(({ paths }) => paths)],
    unreadable: damaged.map(({ hex }) => hex),
    flipped: isFlipped ? path : null,
    isClusterKeyDamaged,
    retires: isClusterKeyDamaged && !hasSecret,
    names: [...new Set(entries.flatMap((entry) => (entry === null || isRemoved(entry) ? [] : entry.name)))].sort(),
  }
}

/** The next start makes the cluster's key: from the secret, or else a new one. */
export function closeKeys(keysDir: string, { unreadable, isClusterKeyDamaged, retires }: KeyDamage): void {
  for (const hex of unreadable) removeGrants(keysDir, hex)
  correctKey(keysDir)
  if (retires) retireKeys(keysDir)
  else if (isClusterKeyDamaged) rmSync(clusterKeyFile(keysDir))
}
