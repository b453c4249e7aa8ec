/** Who is online. No connection belongs to a user, so the answer comes from the ends of the public files. */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import { readService } from '../define.ts'
import type { AccountState } from './state.ts'

export const ONLINE_MS = 5 * 60_000
/** The public files whose lines count, and the field that names the user who acted. */
const ACTORS = { logins: 'user', publications: 'user', [MESSAGES_LOG]: 'src' }
/** The most pages that one request reads of each file. */
const MAX_PAGES = 50
/** The most users in a reply. With the longest names, they still fit into a frame. */
const MAX_USERS = 4000

/** A plug-in cannot make such a query, because its queries are copied. */
const NEWEST: Query = { log: 'logins', anyOf: [{}], limit: LIMITS.historyItems, before: null, after: null }

export const isOnlineQuery = (query: Query): boolean => query === NEWEST

/**
 * @contract online
 * The reply has the sorted `users`, each with `user` and the time `seen`, and also `since` and `complete`. The server
 * reads at most the last 50 pages (of 1,000 lines or 512 KiB) each of logins, publications and direct messages, and
 * returns at most 4,000 users. If that is not enough, `complete` is false, and the list covers only the time after
 * `since`.
 */
export const online = readService({
  name: 'online',
  summary: 'The users who have logged in or sent a message in the last five minutes.',
  largeReplies: true,
  schema: z.object({}),
  read: (_, __: AccountState) => ({ query: NEWEST }),
})

/** `seen` is the time of the user's last line. The list holds everybody who has acted after `since`. */
export type Online = { users: { user: string; seen: number }[]; since: number; complete: boolean; stale?: boolean }

/**
 * Reads the public files backwards until their lines are older than ONLINE_MS.
 * @param look reads a page
 * @param now the cluster's time, ms since 1970
 */
export async function findOnline(look: (query: Query) => Promise<Data>, now: number): Promise<Online> {
  const from = now - ONLINE_MS
  const lastSeen = new Map<string, number>()
  let since = from
  let stale = false
  for (const [log, field] of Object.entries(ACTORS)) {
    let before: number | null = null
    for (let pages = 1; ; pages++) {
      const page = await look({ ...NEWEST, log, before })
      const items = page.items as (Data & { timestamp: number })[]
      stale ||= page.stale === true
      for (const { [field]: user, timestamp } of items)
        if (typeof user === 'string' && user !== '' && timestamp > (lastSeen.get(user) ?? from))
          lastSeen.set(user, timestamp)
      const oldest = items[0]?.timestamp ?? from
      if (typeof page.next !== 'number' || oldest <= from) break
      if (pages === MAX_PAGES) {
        since = Math.max(since, oldest)
        break
      }
      before = page.next
    }
  }
  const latestFirst = [...lastSeen].map(([user, seen]) => ({ user, seen })).sort((a, b) => b.seen - a.seen)
  since = Math.max(since, latestFirst[MAX_USERS]?.seen ?? from)
  const users = latestFirst.slice(0, MAX_USERS).sort((a, b) => (a.user < b.user ? -1 : 1))
  return { users, since, complete: since === from, stale }
}
