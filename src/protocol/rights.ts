/**
 * The rights of a limited key or user. services/rights.ts holds each request against them; docs/operate/keys.md is for
 * users.
 */
import { isMap } from './envelope.ts'
import { type Refusal, refuse } from './errors.ts'
import { checkName } from './names.ts'

export const RIGHTS = ['send', 'work', 'read', 'manage'] as const

export type Right = (typeof RIGHTS)[number]

/** For each right, its patterns in NFC. A pattern is a name, or the beginning of names followed by `*`. */
export type Rights = Readonly<Record<Right, readonly string[]>>

/** A defined user's permissions are regular expressions, so a function stands in place of the patterns. */
export type UserRights = Rights & {
  permits(right: Right, name: string): boolean
  /** Whether a request may have this name as its acting user. It must not look like that of another defined user. */
  mayActAs(name: string): boolean
}

/** What a request needs: for each right, the names of channels, queues or services. `{}` lets every key pass. */
export type Needs = { readonly [One in Right]?: readonly string[] }

/**
 * The key or the user with which a request came. `rights` is null if it has all. `publicKey` is hex, and only a key has
 * it. A caller with `login` has no rights until a server has checked that; its `password` is null if the console has.
 */
export type Caller = {
  readonly key: string
  readonly rights: Rights | null
  readonly publicKey?: string
  readonly login?: { user: string; password: string | null }
}

/** The most keys of a cluster, and the most patterns of one key, for all its rights together. */
export const KEY_LIMITS = { keys: 1000, patterns: 100 } as const

/** The service that tells a key its rights. No plug-in and no worker can have a name with a colon. */
export const KEY_RIGHTS = 'key:rights'

export const NO_RIGHTS: Rights = { send: [], work: [], read: [], manage: [] }

const USER_PREFIX = 'user: '

/** What stands for a user in place of a key's name. No key can have such a name. */
export const callerNameOf = (user: string): string => USER_PREFIX + user

/** @returns null for the name of a key */
export const userOfCaller = (name: string): string | null =>
  name.startsWith(USER_PREFIX) ? name.slice(USER_PREFIX.length) : null

export const isOfUser = (rights: Rights | null | undefined): rights is UserRights =>
  rights != null && 'permits' in rights

export const LOGIN_STEP = 'see "One login for every port" in the changelog of 0.6.0'

/** The answer of a closed cluster to a client without a login. */
export const NEEDS_LOGIN: Refusal = refuse(
  'unauthorised',
  `this cluster has users, so a client needs a name and a password, or a key; ${LOGIN_STEP}`,
  'no_right',
)

const PERMISSIONS: Readonly<Record<Right, string>> = { send: 'write', work: 'read', read: 'read', manage: 'configure' }

export function allows(rights: Rights, right: Right, name: string): boolean {
  if (isOfUser(rights)) return rights.permits(right, name)
  const usual = name.normalize()
  return rights[right].some((one) => (one.endsWith('*') ? usual.startsWith(one.slice(0, -1)) : usual === one))
}

/** @returns the refusal for the first need that the key lacks, or null */
export function refuseLacking({ key, rights }: Caller, needs: Needs): Refusal | null {
  if (rights === null) return null
  for (const right of RIGHTS) {
    const name = needs[right]?.find((one) => !allows(rights, right, one))
    if (name === undefined) continue
    const user = userOfCaller(key)
    if (user === null) return noRight(`key ${key} lacks the right --${right} for ${JSON.stringify(name)}`)
    const lack = `user ${JSON.stringify(user)} lacks the permission ${PERMISSIONS[right]} for ${JSON.stringify(name)}`
    return noRight(`${lack}; native names belong to the virtual host /`)
  }
  return null
}

export const noRight = (description: string): Refusal => refuse('unauthorised', description, 'no_right')

/** Why a text is not a pattern, or null. */
export function whyNoPattern(text: string): string | null {
  if (text === '*') return null
  const name = text.endsWith('*') ? text.slice(0, -1) : text
  if (name.includes('*')) return 'a pattern may have * only at its end'
  if (text !== text.trim()) return 'a pattern must not begin or end with a space'
  return checkName(name, 'a pattern')?.description ?? null
}

export const countPatterns = (rights: Rights): number => RIGHTS.reduce((sum, right) => sum + rights[right].length, 0)

/** @returns null unless the value has exactly the known rights, with valid patterns */
export function readRights(value: unknown): Rights | null {
  const isPattern = (one: unknown): boolean => typeof one === 'string' && whyNoPattern(one) === null
  const isList = (list: unknown): boolean => Array.isArray(list) && list.every(isPattern)
  if (!isMap(value) || Object.keys(value).length !== RIGHTS.length) return null
  if (!RIGHTS.every((right) => isList(value[right]))) return null
  const rights = { ...(value as Rights) }
  for (const right of RIGHTS) rights[right] = rights[right].map((pattern) => pattern.normalize())
  return countPatterns(rights) > KEY_LIMITS.patterns ? null : rights
}
