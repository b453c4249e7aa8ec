/**
 * Builds the requests for the service `history`, and reads its replies as *pages*. Subscriptions that must not miss a
 * message read a channel, or a user's direct messages, page by page. A page says after which position the next one
 * begins. `toPublished` gives a stored message the same fields as a live publication.
 */
import { type Data, isMap } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { CallError } from '../error.ts'
import type { OfUser } from '../types.ts'

export type Item = Data & { n: number }

export type Page = {
  /** In order of position. */
  items: Item[]
  /** The position after which the next page begins. Everything up to it is in this page or an earlier one. */
  upTo: number
  /** Whether further items exist already. */
  more: boolean
  /** Whether newer items may exist that the server did not know. The page still has no gaps. */
  stale: boolean
  /** The low-water mark: the position of the newest message that has expired, if any has. */
  floor?: number
}

/**
 * The request for a page of a channel, or of a user's direct messages.
 * @param after the position after which it begins, or null for only the newest item
 */
export const historyRequest = (source: string | OfUser, after: number | null): Data => ({
  ...(typeof source === 'string'
    ? { channel: source }
    : { user: source.user, ...(source.token !== undefined && { token: source.token }) }),
  ...(after === null ? { limit: 1 } : { after, limit: LIMITS.historyItems }),
})

/** The topic on which the same messages are published live. */
export const topicOf = (source: string | OfUser): string => (typeof source === 'string' ? source : source.user)

/**
 * Reads a reply to such a request.
 * @param after the same as in the request; items that are not after this position are left out
 * @throws {CallError} if the reply is malformed, which happens only with servers other than Compasso's
 */
export function readPage(reply: Data, after: number | null): Page {
  const { items, next, position, stale, floor } = reply
  if (!Array.isArray(items) || !items.every(isItem) || !(next === null || isPosition(next)))
    throw new CallError('internal', 'the reply is not a page of the history', false)
  const begin = after ?? 0
  const newItems = items.filter(({ n }, i) => n > begin && (i === 0 || n > items[i - 1]!.n))
  // In a reply with the newest items, `next` leads to older ones.
  const more = after === null ? null : next
  return {
    items: newItems,
    upTo: Math.max(begin, newItems.at(-1)?.n ?? 0, more ?? (isPosition(position) ? position : 0)),
    more: more !== null,
    stale: stale === true,
    ...(isPosition(floor) && { floor }),
  }
}

/**
 * Notices when messages have expired before they were read. The readers of the service `publications` need this,
 * because unlike `history`, it does not refuse an expired position.
 * @param onExpired called once for each low-water mark up to which messages are missing
 * @returns a function to call with each page, and the position after which it was read
 */
export function watchFloor(onExpired: (after: number, floor: number) => void): (page: Page, after: number) => void {
  let reportedUpTo = 0
  return ({ floor = 0 }, after) => {
    if (floor <= Math.max(after, reportedUpTo)) return
    reportedUpTo = floor
    onExpired(after, floor)
  }
}

/** Gives an item the fields of a live publication. Null for direct messages that the user has sent, not received. */
export function toPublished(source: string | OfUser, item: Item): Item | null {
  if (typeof source === 'string') return { type: 'publication', ...item }
  const { src, dst } = item
  // The servers also find the user by another Unicode form of the name.
  const isReceived = dst === source.user || (src !== source.user && String(dst).normalize() === source.user.normalize())
  return isReceived ? { type: 'message', ...item, from: src, to: dst, user: src } : null
}

const isPosition = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isItem = (value: unknown): value is Item => isMap(value) && isPosition(value.n)

/** Whether a live publication is a direct message. A channel with the user's name would have the same topic. */
export const isDirectMessage = (map: Data): boolean =>
  map.type === 'message' &&
  typeof map.src === 'string' &&
  typeof map.dst === 'string' &&
  typeof map.message === 'string'
