/** The ways in which a client says who it is. */

import type { Door } from '../base/door.ts'
import type { Credentials } from '../keys/pair.ts'

/** A user's name and password, which travel in ZeroMQ's PLAIN handshake. */
export type Login = { user: string; password: string }

/** With `user`, the console connects for a user whose login it has checked. */
export type ActingKey = Credentials & { user?: string }

/**
 * The key of the cluster's own processes and commands, which they show only once the cluster is closed. Until then they
 * save the encryption, and a proxy takes no key.
 */
export type SpareKey = {
  readonly door: Door
  /** Undefined while the door is open, and for a command that cannot read the cluster's key. */
  readonly credentials: Credentials | undefined
  /** Call this when a broker says that the cluster is closed. It finds the key, and closes the door. */
  take(): Promise<void>
}

export type ClientCredentials = ActingKey | Login | SpareKey

/** The most bytes of a name, and of a password, that the handshake can carry. */
export const LOGIN_BYTES = 255

export const fitsLogin = (text: unknown): text is string =>
  typeof text === 'string' && text !== '' && Buffer.byteLength(text) <= LOGIN_BYTES

export const isLogin = (given: ClientCredentials | undefined): given is Login =>
  given !== undefined && 'password' in given

export const isSpare = (given: ClientCredentials | undefined): given is SpareKey =>
  given !== undefined && 'door' in given

/** The key to show now. */
export const keyOf = (given: ClientCredentials | undefined): ActingKey | undefined =>
  isSpare(given) ? given.credentials : isLogin(given) ? undefined : given

export function spareKeyOf(door: Door, read: () => Credentials): SpareKey {
  let credentials: Credentials | undefined
  return {
    door,
    get credentials() {
      if (door.isClosed) credentials ??= read()
      return credentials
    },
    take: async () => door.close(),
  }
}
