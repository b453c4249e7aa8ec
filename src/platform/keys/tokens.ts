/**
 * Tokens have the form `user.expiry.signature`. Every process with the cluster's key can check one, and none stores
 * any. A login gives a full token. Workers get a weak one, which acts as the user but cannot erase the user.
 */
import { isUtf8 } from 'node:buffer'
import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { AmqpScope } from '../../protocol/console/amqp.ts'
import type { ClusterKey } from './cluster-key.ts'
import { type Credentials, KEY_BYTES, makePair } from './pair.ts'

/** In place of a password's hash: such a token comes from the cluster's operator, and allows replacing the password. */
export const OPERATOR = 'operator'

/** How long the token of a login lasts. */
export const TOKEN_MS = 7 * 86_400_000

/** A defined user's name has up to 255 bytes, which are 340 characters here. */
const FORM = /^([\w-]{1,340})\.(\d{1,15})\.[\w-]{43}$/
const SIGNATURE_LENGTH = 43
/** The signature of a weak token begins with this. That of a full one does so once in 2^66 times. */
const WEAK = 'for-worker-'
/** September 2001. A smaller expiry is not in milliseconds. */
const EARLIEST_EXPIRY = 1e12

export type Tokens = {
  /** @param expires milliseconds since 1970 */
  make(user: string, hash: string, expires: number): string
  /** Whether the token is a full one that was made for this user and hash, and has not expired. */
  isValid(token: unknown, user: string, hash: string): boolean
  /** Like `isValid`, but the token may also be weak. */
  mayActAs(token: unknown, user: string, hash: string): boolean
}

export function createTokens(key: ClusterKey): Tokens {
  const secret = key.secretFor('tokens')
  const make: Tokens['make'] = (user, hash, expires) => {
    const claims = `${Buffer.from(user).toString('base64url')}.${expires}`
    return `${claims}.${createHmac('sha256', secret).update(`${claims}.${hash}`).digest('base64url')}`
  }
  const mayActAs: Tokens['mayActAs'] = (token, user, hash) => {
    const expires = readToken(token)?.expires ?? 0
    if (expires <= Date.now()) return false
    const full = make(user, hash, expires)
    return isSameSecret(String(token), isWeak(token) ? weaken(full) : full)
  }
  return { make, mayActAs, isValid: (token, user, hash) => !isWeak(token) && mayActAs(token, user, hash) }
}

/** Whether a token says that it is weak. */
export const isWeak = (token: unknown): boolean =>
  typeof token === 'string' && token.startsWith(WEAK, token.length - SIGNATURE_LENGTH)

/**
 * The weak token for a full one. It has the same form and length, and the full one cannot be found from it. Any other
 * text, also a weak token, is returned unchanged.
 */
export function weaken(text: string): string {
  if (!looksFull(text)) return text
  const signature = WEAK + createHash('sha256').update(text).digest('base64url')
  return text.slice(0, -SIGNATURE_LENGTH) + signature.slice(0, SIGNATURE_LENGTH)
}

/** Whether a login could have given this text. The tokens of other systems often have three parts too. */
function looksFull(text: string): boolean {
  const parts = FORM.exec(text)
  if (parts === null || isWeak(text) || Number(parts[2]) < EARLIEST_EXPIRY) return false
  const user = Buffer.from(parts[1]!, 'base64url')
  return isUtf8(user) && user.toString('base64url') === parts[1]
}

/** What a token says, which may be a lie; null if it is not a token. */
export function readToken(token: unknown): { user: string; expires: number } | null {
  const parts = typeof token === 'string' ? FORM.exec(token) : null
  return parts && { user: Buffer.from(parts[1]!, 'base64url').toString(), expires: Number(parts[2]) }
}

/** The name under which the cluster remembers a logout. A token has the same one as its weak form. */
export const sessionOf = (secret: string): string =>
  createHash('sha256').update(weaken(secret)).digest('hex').slice(0, 32)

/** Compares in constant time. */
export function isSameSecret(given: string, secret: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(secret)]
  return a.length === b.length && timingSafeEqual(a, b)
}

const KEY_TOKEN = 'compasso_key_'

/** The bearer token of `keys add --http`. It belongs to no user, and the cluster stores only its key's public half. */
export const makeKeyToken = (): string => KEY_TOKEN + randomBytes(KEY_BYTES).toString('hex')

/** A user's token has dots. */
export const isKeyToken = (token: string): boolean => token.startsWith(KEY_TOKEN) && !token.includes('.')

/**
 * The key with which a gateway connects for such a token, so the broker and the servers treat it like any other. It
 * takes the cluster's key to find it, so the token's owner cannot connect to a broker.
 */
export const credentialsOfToken = (key: ClusterKey, token: string): Credentials => ({
  ...makePair(key.secretFor(`http ${token}`)),
  serverKey: key.credentials.serverKey,
})

/** The bearer token for metrics, logs and traces. It belongs to no user, and lasts as long as the cluster's key. */
export const monitoringToken = (key: ClusterKey): string => key.secretFor('monitoring').toString('hex')

/** It closes one AMQP connection, and nothing else, because health ports have no encryption. */
export const closingToken = (key: ClusterKey, id: string, by: string): string =>
  key.secretFor(`close ${JSON.stringify([id, by])}`).toString('hex')

/** It accepts the current policy of these AMQP queues during one term of the listener, and allows nothing else. */
export const acceptingToken = (key: ClusterKey, term: number, { vhost, queue }: AmqpScope): string =>
  key.secretFor(`accept ${JSON.stringify([term, vhost, queue])}`).toString('hex')
