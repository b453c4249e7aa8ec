/**
 * Asks the servers what the client's access key may do. An operator can limit a key, for example to sending to certain
 * channels. The commands use the answer to adapt to such a key, and subscriptions use it to find out why a proxy has
 * refused the key.
 */
import { KEY_RIGHTS, type Rights } from '../protocol/rights.ts'
import type { Requests } from './calls/requests.ts'
import { CallError } from './error.ts'
import type { CallOptions } from './types.ts'

/** @returns null if the key has all rights */
export async function askRights(call: Requests['call'], options?: CallOptions): Promise<Rights | null> {
  try {
    return (await call(KEY_RIGHTS, {}, options)).rights as Rights | null
  } catch (error) {
    // A server that lacks this service is only ever sent the requests of keys with all rights.
    if (error instanceof CallError && error.code === 'unknown_service') return null
    throw error
  }
}
