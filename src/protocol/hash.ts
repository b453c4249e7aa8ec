/**
 * Two independent 32-bit hashes of a text. Together they are the 64 bits that represent an id in the id window, and the
 * running digest of the order is made from them. Multiply-xorshift, like the finaliser of MurmurHash3; the result is
 * the same on every machine.
 */

export type Hash = { hi: number; lo: number }

/** Hashes a text into `out`, so that the hot path allocates nothing. */
export function hashText(text: string, out: Hash): void {
  let hi = 0xdeadbeef ^ text.length
  let lo = 0x41c6ce57 ^ text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    hi = Math.imul(hi ^ unit, 2654435761)
    lo = Math.imul(lo ^ unit, 1597334677)
  }
  finish(hi, lo, out)
}

/** The same hash of a text that is ASCII and given as bytes. */
export function hashAscii(view: DataView, start: number, end: number, out: Hash): void {
  let hi = 0xdeadbeef ^ (end - start)
  let lo = 0x41c6ce57 ^ (end - start)
  for (let i = start; i < end; i++) {
    const unit = view.getUint8(i)
    hi = Math.imul(hi ^ unit, 2654435761)
    lo = Math.imul(lo ^ unit, 1597334677)
  }
  finish(hi, lo, out)
}

function finish(hi: number, lo: number, out: Hash): void {
  const mixed = Math.imul(hi ^ (hi >>> 16), 2246822507) ^ Math.imul(lo ^ (lo >>> 13), 3266489909)
  out.hi = mixed >>> 0
  out.lo = (Math.imul(lo ^ (lo >>> 16), 2246822507) ^ Math.imul(mixed ^ (mixed >>> 13), 3266489909)) >>> 0
}

/** The running digest of the order: equal digests at equal positions mean equal orders. */
export type Digest = Hash

/** Adds one ordered event to a digest. */
export function mixDigest(digest: Digest, id: Hash, clock: number, rank: number, seq: number, skipped: boolean): void {
  let hi = Math.imul(digest.hi ^ id.hi, 2654435761) ^ Math.imul(clock >>> 0, 2246822507)
  let lo = Math.imul(digest.lo ^ id.lo, 1597334677) ^ Math.imul(seq >>> 0, 3266489909)
  hi = Math.imul(hi ^ (hi >>> 15) ^ rank, 2246822507)
  lo = Math.imul(lo ^ (lo >>> 15) ^ (skipped ? 0x5bd1e995 : 0), 3266489909)
  digest.hi = (hi ^ (lo >>> 16)) >>> 0
  digest.lo = (lo ^ (hi >>> 13)) >>> 0
}

export const encodeDigest = ({ hi, lo }: Digest): string => encodeWord(hi) + encodeWord(lo)

/** Every ack carries a digest, and `toString(16)` is slow for 32-bit numbers. */
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))
const encodeWord = (word: number): string =>
  HEX[word >>> 24]! + HEX[(word >>> 16) & 255]! + HEX[(word >>> 8) & 255]! + HEX[word & 255]!

export const readDigest = (text: string): Digest => ({
  hi: Number.parseInt(text.slice(0, 8), 16) >>> 0,
  lo: Number.parseInt(text.slice(8, 16), 16) >>> 0,
})

const scratch: Hash = { hi: 0, lo: 0 }

/** A number of 52 bits for a text. It is never 0. */
export function hashOf(text: string): number {
  hashText(text, scratch)
  return (scratch.hi >>> 12) * 2 ** 32 + scratch.lo + 1
}
