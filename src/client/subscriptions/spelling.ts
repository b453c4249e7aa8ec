/** Finds out how a name is stored. The servers accept other spellings of it, but ZeroMQ compares topics byte by byte. */
import { CallError } from '../error.ts'
import type { CallOptions, Client } from '../types.ts'

export type NameKind = 'users' | 'channels'
type Caller = Pick<Client, 'call'>

/** A subscription can do without the answer, so it does not wait long for it. */
const LOOK_UP_MS = 5000

/** Whether a user or channel exists with this very spelling. Listing the names after one that does not exist is an error. */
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
 * The usual spelling of a name that has separate accents, stray spaces or invisible characters, if only that one exists.
 * @returns null at once if the name has its usual spelling. The promise never rejects.
 */
export function findUsual(
  client: Caller,
  kind: NameKind,
  name: string,
  signal: AbortSignal,
): Promise<string | null> | null {
  const usual = name
    .replace(/[\xad\u200b\u2060\ufeff]/g, '')
    .replace(/\s+/g, ' ')
    .trim()
    .normalize()
  if (usual === name) return null
  const lookUps = [name, usual].map((one) => exists(client, kind, one, { signal, deadlineMs: LOOK_UP_MS }))
  return Promise.all(lookUps).then(
    ([hasName, hasUsual]) => (!hasName && hasUsual ? usual : null),
    () => null,
  )
}
