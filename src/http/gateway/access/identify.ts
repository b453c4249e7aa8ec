/** Finds the user of a token. Only the servers know the passwords, so they are asked. */

import { CallError, type Client } from '../../../client/client.ts'
import type { Door } from '../../../platform/base/door.ts'
import { isWeak, readToken, sessionOf } from '../../../platform/keys/tokens.ts'
import type { Logouts } from '../../rpc/logouts.ts'
import { HttpError } from '../http-error.ts'

/** A valid token is checked again after this time. */
const RECHECK_MS = 5000
const DEADLINE_MS = 5000
const MAX_REMEMBERED = 10_000

/**
 * @param isAnew whether to ask a server even if one has accepted the token lately
 * @returns null unless the token is valid
 * @throws {HttpError} if no server can tell
 */
export type Identify = (token: string | undefined, isAnew?: boolean) => Promise<string | null>

/** Once the door is closed, only the accounts that an operator has made count. */
export function createIdentify(client: Client, door: Door, logouts: Logouts): Identify {
  const checkedAt = new Map<string, number>()
  door.onClose(() => checkedAt.clear())
  return async (token = '', isAnew = false) => {
    const claims = readToken(token)
    if (claims === null || claims.expires <= Date.now()) return null
    // A user has all rights here, and a worker with a limited key must not get them from its callers.
    if (isWeak(token)) return null
    // The servers know of the logouts on other hosts.
    if (logouts.hasEndedHere(sessionOf(token))) return null
    const { user } = claims
    if (!isAnew && performance.now() - (checkedAt.get(token) ?? -RECHECK_MS) < RECHECK_MS) return user
    const isValid = await client.call('account', { user, token }, { deadlineMs: DEADLINE_MS }).then(
      (reply) => reply.protected && (!door.isClosed || reply.outsider !== true),
      (error) => {
        if (!(error instanceof CallError && error.retriable)) return false
        // Those who are logged in need the console most while the servers are in trouble.
        if (checkedAt.has(token)) return true
        throw new HttpError(503, 'no server can check the token now')
      },
    )
    checkedAt.delete(token)
    if (!isValid) return null
    if (checkedAt.size >= MAX_REMEMBERED) checkedAt.delete(checkedAt.keys().next().value!)
    checkedAt.set(token, performance.now())
    return user
  }
}
