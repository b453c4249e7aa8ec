/**
 * The listener seals the hashes of stored passwords with a secret that follows from the cluster's key. When that key is
 * replaced, this secret stays in the file `cluster.json.former`, so that the next listener can seal them again. It admits
 * nobody. The file has one secret on each line, as hex, the newest last.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { replaceFileSync } from '../disk/atomic.ts'

export const FORMER_SECRETS = 'cluster.json.former'
export const HASH_SEAL = 'password hashes'
/** A listener needs more than one only if it has not run between two changes of the key. */
const MOST_KEPT = 4

export function readFormerSecrets(directory: string): Buffer[] {
  try {
    const lines = readFileSync(join(directory, FORMER_SECRETS), 'latin1').match(/\b[0-9a-f]{64}\b/g) ?? []
    return lines.map((hex) => Buffer.from(hex, 'hex'))
  } catch {
    return []
  }
}

type Key = { secretFor(purpose: string): Buffer }

export const hashSealOf = (key: Key): Buffer => key.secretFor(`seal ${HASH_SEAL}`)

/** @param key the cluster's key that is about to be replaced, or its `hashSealOf` */
export function keepFormerSecret(directory: string, key: Key | Buffer): void {
  const all = [...readFormerSecrets(directory), 'secretFor' in key ? hashSealOf(key) : key].map((one) =>
    one.toString('hex'),
  )
  const lines = [...new Set(all)].slice(-MOST_KEPT).map((hex) => `${hex}\n`)
  replaceFileSync(join(directory, FORMER_SECRETS), lines.join(''), 0o600)
}
