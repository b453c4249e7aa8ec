/**
 * The service `online`, which lists the users who have logged in or sent a message in the last five minutes. The
 * cluster does not know which connection belongs to which user, so the answer comes from the newest lines of three log
 * files. A service cannot read files. It therefore returns a special query, which the server recognises and answers by
 * calling `findOnline` (server/outcomes.ts).
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import { readService } from '../define.ts'
import type { AccountState } from './state.ts'

export const ONLINE_MS = 5 * 60_000
/** For each log that counts, the field of a line that names the user who acted. */
const USER_FIELD_BY_LOG = { logins: 'user', publications: 'user', [MESSAGES_LOG]: 'src' }
/** One request reads at most this many pages of each log. */
const MAX_PAGES = 50
/** A reply has at most this many users. With the longest names, they still fit into a frame. */
const MAX_USERS = 4000

/**
 * The special query, which is recognised by its identity. A plug-in cannot return this object, because the queries of
 * plug-ins are copied.
 */
const ONLINE_QUERY: Query = { log: 'logins', anyOf: [{}], limit: LIMITS.historyItems, before: null, after: null }

export const isOnlineQuery = (query: Query): boolean => query === ONLINE_QUERY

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
  read: (_, __: AccountState) => ({ query: ONLINE_QUERY }),
})

/** `seen` is the time of the user's last line. The list contains everybody who has acted after `since`. */
export type Online = { users: { user: string; seen: number }[]; since: number; complete: boolean; stale?: boolean }

/**
 * Reads each log backwards, page by page, until its lines are older than ONLINE_MS.
 * @param now the cluster's time, in ms since 1970
 */
export async function findOnline(readPage: (query: Query) => Promise<Data>, now: number): Promise<Online> {
  const windowStart = now - ONLINE_MS
  const lastSeen = new Map<string, number>()
  let since = windowStart
  let stale = false
  for (const [log, field] of Object.entries(USER_FIELD_BY_LOG)) {
    let before: number | null = null
    for (let pages = 1; ; pages++) {
      const page = await readPage({ ...ONLINE_QUERY, log, before })
      const items = page.items as (Data & { timestamp: number })[]
      stale ||= page.stale === true
      for (const { [field]: user, timestamp } of items)
        if (typeof user === 'string' && user !== '' && timestamp > (lastSeen.get(user) ?? windowStart))
          lastSeen.set(user, timestamp)
      const oldest = items[0]?.timestamp ?? windowStart
      if (typeof page.next !== 'number' || oldest <= windowStart) break
      // Older lines stay unread, so the answer covers only the time after the oldest line that was read.
      if (pages === MAX_PAGES) {
        since = Math.max(since, oldest)
        break
      }
      before = page.next
    }
  }
  const latestFirst = [...lastSeen].map(([user, seen]) => ({ user, seen })).sort((a, b) => b.seen - a.seen)
  // If there are too many users, the answer covers only the time after the newest user who is left out.
  since = Math.max(since, latestFirst[MAX_USERS]?.seen ?? windowStart)
  const users = latestFirst.slice(0, MAX_USERS).sort((a, b) => (a.user < b.user ? -1 : 1))
  return { users, since, complete: since === windowStart, stale }
}
