/**
 * Boxes: bytes that are encrypted and authenticated with a key that two pairs share. libsodium does the cryptography.
 * A box is a tag of 16 bytes, followed by the encrypted content.
 */
import { KEY_BYTES, sodium } from '../../keys/pair.ts'

export const TAG_BYTES = 16

const SALSA_CONSTANTS = Buffer.from('expand 32-byte k')

/**
 * The key that two pairs share: libsodium's `crypto_box_beforenm`, which sodium-native does not export. It is HSalsa20
 * of the X25519 secret. That equals words 0, 5, 10, 15 and 6 to 9 of a Salsa20 block, minus the block's input, which is
 * the four constants and zeros.
 * @throws if the public key is one of the few that would make the result predictable
 */
export function sharedKey(publicKey: Buffer, secretKey: Buffer): Buffer {
  const key = Buffer.alloc(KEY_BYTES)
  const block = Buffer.alloc(64)
  sodium().crypto_scalarmult(key, secretKey, publicKey)
  sodium().crypto_stream_salsa20(block, Buffer.alloc(8), key)
  for (let i = 0; i < 4; i++)
    key.writeInt32LE((block.readInt32LE(20 * i) - SALSA_CONSTANTS.readInt32LE(4 * i)) | 0, 4 * i)
  block.copy(key, 16, 24, 40)
  return key
}

/** Encrypts the content of a box in place, and writes the tag. A nonce must never be used twice with one key. */
export function seal(box: Buffer, nonce: Buffer, key: Buffer): Buffer {
  sodium().crypto_secretbox_easy(box, box.subarray(TAG_BYTES), nonce, key)
  return box
}

/** Decrypts a box in place. @returns its content; null if it was changed, or made with another key or nonce */
export function unseal(box: Buffer, nonce: Buffer, key: Buffer): Buffer | null {
  const content = box.subarray(TAG_BYTES)
  return box.length >= TAG_BYTES && sodium().crypto_secretbox_open_easy(content, box, nonce, key) ? content : null
}

// The published types lack this function.
declare module 'sodium-native' {
  function crypto_stream_salsa20(stream: Buffer, nonce: Buffer, key: Buffer): void
}
