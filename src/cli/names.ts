/** Reads the names that a cluster knows: users, channels, tracks and playlists. */
import type { Client } from '../client/client.ts'
import { CallError } from '../client/error.ts'

type Kind = 'users' | 'channels'

/**
 * Reads all names that were added after a given one.
 * @param after the `last` of an earlier call, to get only new names; null for all
 * @returns the names, sorted, and `last` for the next call
 */
export async function namesAfter(
  client: Client,
  kind: Kind,
  after: string | null = null,
): Promise<{ names: string[]; last: string | null }> {
  const pages: (readonly string[])[] = []
  for (let last = after; ; ) {
    // The replies of both services have the names in `users`.
    const { users, next } = await client.call(kind, { after: last })
    pages.push(users)
    if (next == null) return { names: pages.flat().sort(), last }
    last = next
  }
}

/** Whether a user or channel exists. Listing the names after one that does not exist is an error. */
export async function exists(client: Client, kind: Kind, name: string): Promise<boolean> {
  try {
    await client.call(kind, { after: name, limit: 1 })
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

export type Named = Kind | 'tracks' | 'playlists'

/** What the arguments, options and fields with these names stand for. */
const NAMED: ReadonlyMap<string, Named> = new Map([
  ['channel', 'channels'],
  ['track', 'tracks'],
  ['playlist', 'playlists'],
  ...['user', 'to', 'with', 'src', 'dst'].map((name): [string, Named] => [name, 'users']),
])

/** What an argument, an option or a field of a service names; undefined if it is free text or a new name. */
export function namedBy(name: string, service = ''): Named | undefined {
  if (service === 'channel' || service === 'playlist.create') return undefined
  return NAMED.get(name === 'name' && service.startsWith('playlist.') ? 'playlist' : name)
}

/** A person waits for these names, and can do without them. */
const OFFER = { deadlineMs: 3000 }

/** Names to choose from, sorted. Of users and channels only the first page. @param user whose playlists */
export async function namesToOffer(client: Client, named: Named, user: string): Promise<string[]> {
  if (named === 'tracks')
    return (await client.call('catalog', { limit: 1000 }, OFFER)).tracks.map(({ id }) => id).sort()
  if (named === 'playlists')
    return (await client.call('playlist.list', { user }, OFFER)).playlists.map(({ name }) => name).sort()
  return [...(await client.call(named, {}, OFFER)).users].sort()
}
