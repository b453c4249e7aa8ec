/** Asks the servers for the rights of the client's key. */
import { KEY_RIGHTS, type Rights } from '../protocol/rights.ts'
import type { Requests } from './calls/requests.ts'
import { CallError } from './error.ts'
import type { CallOptions } from './types.ts'

/** @returns null if the key has all rights */
export async function askRights(call: Requests['call'], options?: CallOptions): Promise<Rights | null> {
  try {
    return (await call(KEY_RIGHTS, {}, options)).rights as Rights | null
  } catch (error) {
    // An older server gets only the requests of full keys.
    if (error instanceof CallError && error.code === 'unknown_service') return null
    throw error
  }
}
