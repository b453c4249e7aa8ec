/** Encrypts a value for a time, so that only processes with the cluster's key can read it, or make another. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'
import type { ClusterKey } from './cluster-key.ts'

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16

export type Seal<Value> = {
  /** @param expires milliseconds since 1970 */
  close(value: Value, expires: number): string
  /** @returns null if the text is forged or has expired */
  open(text: string): Value | null
}

export function createSeal<Value>(key: Pick<ClusterKey, 'secretFor'>, purpose: string): Seal<Value> {
  const secret = key.secretFor(`seal ${purpose}`)
  return {
    close(value, expires) {
      const nonce = randomBytes(NONCE_BYTES)
      const cipher = createCipheriv(CIPHER, secret, nonce)
      const content = cipher.update(JSON.stringify({ value, expires }))
      return Buffer.concat([nonce, content, cipher.final(), cipher.getAuthTag()]).toString('base64url')
    },
    open(text) {
      const bytes = Buffer.from(text, 'base64url')
      try {
        const cipher = createDecipheriv(CIPHER, secret, bytes.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES })
        cipher.setAuthTag(bytes.subarray(-TAG_BYTES))
        const content = Buffer.concat([cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()])
        const { value, expires } = JSON.parse(content.toString())
        return expires > Date.now() ? value : null
      } catch {
        return null
      }
    },
  }
}
