/** Finds out from the options of `connect` how a client says who it is. */
import type { Credentials } from '../platform/keys/pair.ts'
import { type ClientCredentials, fitsLogin, LOGIN_BYTES } from '../platform/net/credentials.ts'
import type { ClientOptions } from './types.ts'

/** The name of a private option, with which Compasso's own processes and commands give any kind of credentials. */
const CREDENTIALS = Symbol('credentials')

/** @returns that option */
export const withCredentials = (credentials: ClientCredentials | undefined): object => ({ [CREDENTIALS]: credentials })

/** @throws {TypeError} if the login is incomplete, too long, or given beside a key */
export function credentialsFor(options: ClientOptions, key: Credentials | undefined): ClientCredentials | undefined {
  if (key === undefined && CREDENTIALS in options) return options[CREDENTIALS] as ClientCredentials | undefined
  const { user, password } = options
  if (user === undefined && password === undefined) return key
  if (key !== undefined) throw new TypeError('connect takes either a key, or a user and a password')
  return { user: requireText('user', user), password: requireText('password', password) }
}

function requireText(name: string, value: unknown): string {
  if (fitsLogin(value)) return value
  throw new TypeError(
    `a login needs a user and a password, and its ${name} must be a text of 1 to ${LOGIN_BYTES} bytes`,
  )
}
