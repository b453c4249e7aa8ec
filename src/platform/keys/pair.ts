/** The key pairs of CURVE, ZeroMQ's mechanism for authentication and encryption. */
import { requireNative } from '../base/native.ts'

export const KEY_BYTES = 32

export type KeyPair = { publicKey: Buffer; secretKey: Buffer }

/** What the connecting side needs: its own pair, and the public key that the listening side must prove to have. */
export type Credentials = KeyPair & { serverKey: Buffer }

let library: typeof import('sodium-native') | undefined

/** libsodium. It is loaded on first use, because a client without a key never needs it. */
export function sodium(): typeof import('sodium-native') {
  library ??= requireNative('sodium-native')
  return library!
}

/** @param seed 32 secret bytes that determine the pair; without them, it is random */
export function makePair(seed?: Buffer): KeyPair {
  const pair = { publicKey: Buffer.alloc(KEY_BYTES), secretKey: Buffer.alloc(KEY_BYTES) }
  if (seed === undefined) sodium().crypto_box_keypair(pair.publicKey, pair.secretKey)
  else sodium().crypto_box_seed_keypair(pair.publicKey, pair.secretKey, seed)
  return pair
}

/** The start of a public key, by which people recognise it in the log and in `compasso keys list`. */
export const fingerprint = (publicKey: Buffer): string => publicKey.toString('hex', 0, 4)
