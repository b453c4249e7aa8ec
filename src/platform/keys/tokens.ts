/** Tokens have the form `user.expiry.signature`. Every process with the cluster's key can check one, and none stores any. */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { ClusterKey } from './cluster-key.ts'

/** In place of a password's hash: such a token comes from the cluster's operator, and allows replacing the password. */
export const OPERATOR = 'operator'

const FORM = /^([\w-]{1,256})\.(\d{1,15})\.[\w-]{43}$/

export type Tokens = {
  /** @param expires milliseconds since 1970 */
  make(user: string, hash: string, expires: number): string
  /** Whether the token was made for this user and hash, and has not expired. */
  isValid(token: unknown, user: string, hash: string): boolean
}

export function createTokens(key: ClusterKey): Tokens {
  const secret = key.secretFor('tokens')
  const make: Tokens['make'] = (user, hash, expires) => {
    const claims = `${Buffer.from(user).toString('base64url')}.${expires}`
    return `${claims}.${createHmac('sha256', secret).update(`${claims}.${hash}`).digest('base64url')}`
  }
  return {
    make,
    isValid(token, user, hash) {
      const expires = readToken(token)?.expires ?? 0
      return expires > Date.now() && isSameSecret(String(token), make(user, hash, expires))
    },
  }
}

/** What a token says, which may be a lie; null if it is not a token. */
export function readToken(token: unknown): { user: string; expires: number } | null {
  const parts = typeof token === 'string' ? FORM.exec(token) : null
  return parts && { user: Buffer.from(parts[1]!, 'base64url').toString(), expires: Number(parts[2]) }
}

/** Compares in constant time. */
export function isSameSecret(given: string, secret: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(secret)]
  return a.length === b.length && timingSafeEqual(a, b)
}

/** The bearer token for metrics, logs and traces. It belongs to no user, and lasts as long as the cluster's key. */
export const monitoringToken = (key: ClusterKey): string => key.secretFor('monitoring').toString('hex')
