/**
 * Finds the spelling under which a user or channel is stored. The servers tolerate variants of a name, such as another
 * Unicode form or stray spaces, but publish under the stored spelling, and ZeroMQ compares topics byte by byte. So a
 * live subscription to a variant would never receive anything, unless it also subscribes to the stored spelling.
 */
import { CallError } from '../error.ts'
import type { CallOptions, Client } from '../types.ts'

export type NameKind = 'users' | 'channels'
type Caller = Pick<Client, 'call'>

/** A subscription can do without the answer, so it does not wait long for it. */
const LOOK_UP_MS = 5000

/** Whether a user or channel exists with exactly this spelling. Listing the names after an unknown one is an error. */
export async function exists(client: Caller, kind: NameKind, name: string, options?: CallOptions): Promise<boolean> {
  try {
    await client.call(kind, { after: name, limit: 1 }, options)
    return true
  } catch (error) {
    if (
      error instanceof CallError &&
      ['unknown_user', 'unknown_channel', 'bad_request', 'reserved_name'].includes(error.code)
    )
      return false
    throw error
  }
}

/**
 * Normalises a name that has combining accents, stray spaces or invisible characters, and checks which form exists.
 * @returns null at once if the name is normal already. Otherwise it returns a promise, which never rejects: for the
 *   normal form if only that exists, and else for null.
 */
export function findStoredSpelling(
  client: Caller,
  kind: NameKind,
  name: string,
  signal: AbortSignal,
): Promise<string | null> | null {
  const normalised = name
    .replace(/[\xad\u200b\u2060\ufeff]/g, '')
    .replace(/\s+/g, ' ')
    .trim()
    .normalize()
  if (normalised === name) return null
  const lookUps = [name, normalised].map((spelling) =>
    exists(client, kind, spelling, { signal, deadlineMs: LOOK_UP_MS }),
  )
  return Promise.all(lookUps).then(
    ([hasName, hasNormalised]) => (!hasName && hasNormalised ? normalised : null),
    () => null,
  )
}
