/** The defined users, with RabbitMQ's permissions. definitions/stored says where they come from. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import type { Exchange } from '../routing/exchange.ts'
import { refuse } from '../wire/refusal.ts'
import type { Pattern } from './patterns.ts'

const SALT_BYTES = 4
/** The length of a salt and its hash. */
export const HASH_BYTES: Readonly<Record<string, number>> = { md5: 20, sha256: 36, sha512: 68 }

export type PasswordHash = { algorithm: string; bytes: Buffer }

export type User = {
  name: string
  /** Null if the user cannot log in. */
  hash: PasswordHash | null
  tags: readonly string[]
  /** By virtual host. The user cannot open any other. */
  permissions: Map<string, Permissions>
  /** Whether it is an administrator who may do everything. Compasso's own queues and exchange give that much. */
  isUnlimited: boolean
  /** For `guest` while its password is `guest`, or that of the account with this name. */
  isBuiltIn?: boolean
  /** Aborted when it is deleted. */
  deleted?: AbortSignal
}

export function hashOf(password: string, algorithm = 'sha256', salt: Buffer = randomBytes(SALT_BYTES)): PasswordHash {
  return { algorithm, bytes: Buffer.concat([salt, createHash(algorithm).update(salt).update(password).digest()]) }
}

export function hasPassword({ hash }: Pick<User, 'hash'>, password: string): boolean {
  if (hash === null || password === '') return false
  return timingSafeEqual(hash.bytes, hashOf(password, hash.algorithm, hash.bytes.subarray(0, SALT_BYTES)).bytes)
}

export type Access = 'configure' | 'write' | 'read'

const NOTHING: Pattern = () => false

/** What a user may do in a virtual host now. */
export const permissionsOf = ({ name, permissions }: User, vhost: string): Permissions =>
  permissions.get(vhost) ?? new Permissions(name, vhost, { configure: NOTHING, write: NOTHING, read: NOTHING })

/** What one user may do in one virtual host. */
export class Permissions {
  readonly patterns: Readonly<Record<Access, Pattern>>
  /** For the routing keys of topic exchanges, by exchange. */
  topics = new Map<string, Record<'write' | 'read', Pattern>>()
  readonly #refused: string

  constructor(user: string, vhost: string, patterns: Record<Access, Pattern>) {
    this.patterns = patterns
    this.#refused = `in vhost '${vhost}' refused for user '${user}'`
  }

  /** @throws {Refusal} */
  demand(access: Access, kind: 'queue' | 'exchange', given: string): void {
    const name = given || 'amq.default'
    if (!this.patterns[access](name)) refuse('ACCESS_REFUSED', `${access} access to ${kind} '${name}' ${this.#refused}`)
  }

  /** For a passive declaration. @throws {Refusal} */
  demandAny(kind: 'queue' | 'exchange', name: string): void {
    if (Object.values(this.patterns).some((pattern) => pattern(name))) return
    const next = 'a passive declaration needs one of the three permissions'
    refuse('ACCESS_REFUSED', `configure access to ${kind} '${name}' ${this.#refused}; ${next}`)
  }

  /** @throws {Refusal} */
  demandTopics(access: 'write' | 'read', exchange: Exchange | undefined, keys: readonly string[]): void {
    const pattern = exchange?.settings.type === 'topic' ? this.topics.get(exchange.name)?.[access] : undefined
    const key = pattern && keys.find((one) => !pattern(one))
    if (key !== undefined)
      refuse('ACCESS_REFUSED', `${access} access to topic '${key}' in exchange '${exchange!.name}' ${this.#refused}`)
  }
}
