/** What commands need of the cluster's key. None of it reveals the key, so the console gives it to an administrator. */
import type { ClusterKey } from './cluster-key.ts'
import { hashSealOf } from './former-secrets.ts'
import { tagOf } from './key-tag.ts'
import { createTokens, credentialsOfToken, monitoringToken, OPERATOR } from './tokens.ts'

const OPERATOR_TOKEN_MS = 60_000

export const DERIVED = {
  monitoringToken,
  operatorToken: (key, user) => createTokens(key).make(user, OPERATOR, Date.now() + OPERATOR_TOKEN_MS),
  serverKey: (key) => key.credentials.serverKey.toString('hex'),
  publicKeyOfToken: (key, token) => credentialsOfToken(key, token).publicKey.toString('hex'),
  tag: tagOf,
  hashSeal: (key) => hashSealOf(key).toString('hex'),
} satisfies Record<string, (key: ClusterKey, of: string) => string>

export type Derived = keyof typeof DERIVED
