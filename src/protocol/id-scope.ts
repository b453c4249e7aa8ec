/**
 * Ids belong to their key. The event of a key's request has the id `~<scope>-K<id>`, which no client can send
 * (stamp.ts), so the id window needs to know nothing of keys. Clients always get the id as it was sent.
 */
import { encodeDigest, type Hash, hashText } from './hash.ts'

const PREFIX = /^~[0-9a-f]{16}-K/
const PREFIX_LENGTH = 19

/** It follows from the name, so a retry is still recognised after its key has been replaced. */
export function scopeOfKey(name: string): string {
  const hash: Hash = { hi: 0, lo: 0 }
  hashText(name, hash)
  return encodeDigest(hash)
}

export const scopedId = (scope: string | undefined, id: string): string =>
  scope === undefined ? id : `~${scope}-K${id}`

const isScoped = (id: string): boolean => id[0] === '~' && PREFIX.test(id)

export const scopeOfId = (id: string): string | undefined => (isScoped(id) ? id.slice(1, 17) : undefined)

/** The id that the client has sent, given that of its event. */
export const sentId = (id: string): string => (isScoped(id) ? id.slice(PREFIX_LENGTH) : id)
