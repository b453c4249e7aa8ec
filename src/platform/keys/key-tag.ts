/**
 * `cluster.json` has no checksum, and takes no other field. So a node leaves an empty file beside it, whose name ends
 * in the key's *tag*. That proves which bit has flipped. It never refuses a key, because people replace `cluster.json`
 * by copying.
 */
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { replaceFileSync } from '../disk/atomic.ts'
import { type ClusterKey, clusterKeyFile, parseClusterKey } from './cluster-key.ts'

const TAG_FILE = /^cluster\.json\.([0-9a-f]{16})$/
const MAX_KEY_FILE_BYTES = 256

/** Tells keys apart. It reveals no more than the cluster's public key does. */
export const tagOf = (key: ClusterKey): string => key.secretFor('tag').toString('hex', 0, 8)

const fileOf = (directory: string, tag: string): string => `${clusterKeyFile(directory)}.${tag}`

/** A temporary file with such a name has a key in it. */
export function notedTags(directory: string): string[] {
  const isEmpty = (name: string): boolean => statSync(join(directory, name), { throwIfNoEntry: false })?.size === 0
  try {
    return readdirSync(directory).flatMap((name) => (TAG_FILE.test(name) && isEmpty(name) ? name.slice(-16) : []))
  } catch {
    return []
  }
}

/** @param key null if the key is given up on purpose */
export function noteTag(directory: string, key: ClusterKey | null): void {
  const own = key && tagOf(key)
  try {
    for (const tag of notedTags(directory)) if (tag !== own) rmSync(fileOf(directory, tag))
    if (own !== null && !existsSync(fileOf(directory, own))) writeFileSync(fileOf(directory, own), '')
  } catch {
    // The folder may be read-only, or the disk full.
  }
}

/** @returns the text of `cluster.json` before one of its bits flipped; null if none has, or nothing shows it */
export function findFlippedKey(directory: string): string | null {
  const tags = notedTags(directory)
  let bytes: Buffer
  try {
    bytes = readFileSync(clusterKeyFile(directory))
  } catch {
    return null
  }
  const isNoted = (): boolean => {
    const key = parseClusterKey(bytes.toString())
    return key !== null && tags.includes(tagOf(key))
  }
  if (tags.length === 0 || bytes.length > MAX_KEY_FILE_BYTES || isNoted()) return null
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    bytes[bit >> 3]! ^= 1 << (bit & 7)
    if (isNoted()) return bytes.toString()
    bytes[bit >> 3]! ^= 1 << (bit & 7)
  }
  return null
}

/** @returns whether a flipped bit of `cluster.json` was put right */
export function correctKey(directory: string): boolean {
  const [path, text] = [clusterKeyFile(directory), findFlippedKey(directory)]
  if (text !== null) replaceFileSync(path, text, statSync(path).mode & 0o777)
  return text !== null
}
