/** Reads the names that a cluster knows: users, channels, tracks, playlists and queues. */
import type { CallOptions, Client } from '../client/client.ts'
import { exists, type NameKind } from '../client/subscriptions/spelling.ts'

/**
 * Reads all names that were added after a given one.
 * @param after the `last` of an earlier call, to get only new names; null for all
 * @returns the names, sorted, `last` for the next call, and `stale` if a page was stale
 */
export async function namesAfter(
  client: Client,
  kind: NameKind,
  after: string | null = null,
  options: CallOptions = {},
): Promise<{ names: string[]; last: string | null; stale?: true }> {
  let isStale = false
  const pages: (readonly string[])[] = []
  for (let last = after; ;) {
    // The replies of both services have the names in `users`.
    const { users, next, stale } = await client.call(kind, { after: last }, options)
    isStale ||= stale === true
    pages.push(users)
    if (next == null) return { names: pages.flat().sort(), last, ...(isStale && { stale: true as const }) }
    last = next
  }
}

/** Finds how the name of a user or channel is stored, which a subscription needs. @returns null if there is no such name */
export async function storedName(client: Client, kind: NameKind, typed: string): Promise<string | null> {
  if (await exists(client, kind, typed)) return typed
  const { findAmong } = await import('../services/look-alikes.ts')
  return findAmong((await namesAfter(client, kind)).names, typed) ?? null
}

export type Named = NameKind | 'tracks' | 'playlists' | 'queues'

/** What the arguments, options and fields with these names stand for. */
const NAMED: ReadonlyMap<string, Named> = new Map([
  ['channel', 'channels'],
  ['track', 'tracks'],
  ['playlist', 'playlists'],
  ['queue', 'queues'],
  ...['user', 'to', 'with', 'src', 'dst'].map((name): [string, Named] => [name, 'users']),
])

/** What an argument, an option or a field of a service names; undefined if it is free text or a new name. */
export function namedBy(name: string, service = ''): Named | undefined {
  if (service === 'channel' || service === 'playlist.create') return undefined
  return NAMED.get(name === 'name' && service.startsWith('playlist.') ? 'playlist' : name)
}

/** A person waits for these names, and can do without them. */
const OFFER = { deadlineMs: 3000 }

/** Names to choose from, sorted. @param user whose playlists */
export async function namesToOffer(client: Client, named: Named, user: string): Promise<string[]> {
  if (named === 'tracks')
    return (await client.call('catalog', { limit: 1000 }, OFFER)).tracks.map(({ id }) => id).sort()
  if (named === 'queues') return (await client.call('queues', {}, OFFER)).queues.map(({ queue }) => queue)
  if (named === 'playlists')
    return (await client.call('playlist.list', { user }, OFFER)).playlists.map(({ name }) => name).sort()
  return (await namesAfter(client, named, null, OFFER)).names
}
