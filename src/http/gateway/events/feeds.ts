/**
 * Feeds: the messages of a channel or to a user, in order of position, for many readers. All readers of a feed share one
 * subscription of the client library, and the newest items in memory. A reader that needs older ones reads pages of the history
 * until it has caught up; see event-stream.ts.
 */
import { CallError, type Data, type Subscription } from '../../../client/client.ts'
import { pause } from '../../../platform/base/waiting.ts'
import { valueToJson } from '../../../protocol/json.ts'
import { createRecentItems, type Item } from './recent-items.ts'

/** Subscribes to everything after a position. */
export type Open = (from: number) => Subscription

export type Feed = {
  /** The feed has every item after this position. Infinite until it has begun. */
  readonly base: number
  /** The position of its last item. */
  readonly newest: number
  /** Resolves when the feed has begun; rejects with a CallError if the channel or user does not exist. */
  begun: Promise<void>
  /** The first item after a position, or null if there is none yet. The position must not be below `base`. */
  next(after: number): Item | null
  /** Resolves when the next item arrives, or the signal is aborted. */
  more(signal: AbortSignal): Promise<void>
  /** Ends the subscription. */
  close(): void
}

export type FeedOptions = {
  open: Open
  /** Finds the newest position; rejects if the channel or user does not exist. */
  newest(signal: AbortSignal): Promise<number>
  /** Called with the error if the subscription fails. The feed then subscribes again. */
  onFailure(error: unknown): void
}

/** The pause before the feed subscribes again. */
const AGAIN_MS = 1000
/** After these errors, the feed cannot go on from its position. */
const LOST = ['expired', 'unknown_channel', 'unknown_user']

export function createFeed({ open, newest, onFailure }: FeedOptions): Feed {
  let kept = createRecentItems(Number.POSITIVE_INFINITY)
  let subscription: Subscription | null = null
  const closed = new AbortController()
  const waiting = new Set<() => void>()

  const begin = async (): Promise<void> => {
    const from = await newest(closed.signal)
    kept = createRecentItems(from)
    void follow(from)
  }
  const follow = async (from: number): Promise<void> => {
    for (let position: number | null = from; !closed.signal.aborted; await pause(AGAIN_MS, closed.signal)) {
      try {
        if (position === null) {
          position = await newest(closed.signal)
          if (closed.signal.aborted) return
          kept = createRecentItems(position)
        }
        subscription = open(position)
        for await (const map of subscription) {
          const item = itemOf(map)
          position = item.n
          kept.add(item)
          for (const wake of waiting) wake()
        }
      } catch (error) {
        if (error instanceof CallError && LOST.includes(error.code)) {
          // Each reader now asks the history, which tells it what has happened.
          position = null
          kept = createRecentItems(Number.POSITIVE_INFINITY)
          for (const wake of waiting) wake()
        } else if (!closed.signal.aborted) onFailure(error)
      }
    }
  }
  const begun = begin()
  // The readers of `begun` handle the error.
  begun.catch(() => {})
  return {
    get base() {
      return kept.base
    },
    get newest() {
      return kept.newest
    },
    begun,
    next: (after) => kept.next(after),
    more: (signal) => waitIn(waiting, signal),
    close() {
      closed.abort()
      subscription?.close()
    },
  }
}

/** Waits until its function in `waiting` is called, or the signal is aborted. */
function waitIn(waiting: Set<() => void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      waiting.delete(wake)
      signal.removeEventListener('abort', wake)
      resolve()
    }
    waiting.add(wake)
    signal.addEventListener('abort', wake)
    if (signal.aborted) wake()
  })
}

/** Formats a server-sent event. Its id is the position, which a client sends as `Last-Event-ID` to resume. */
export function itemOf(map: Data): Item {
  const n = Number(map.n)
  return { n, text: `id: ${n}\ndata: ${valueToJson(map)}\n\n`, ...(map.large !== undefined && { large: map }) }
}

export type Feeds = {
  /** Adds a reader to a feed. The first reader starts it. */
  join(key: string, options: FeedOptions): Feed
  /** Removes a reader. The last reader ends the feed. */
  leave(key: string): void
}

/** Keeps one feed for each channel or user that has readers. */
export function createFeeds(): Feeds {
  const feeds = new Map<string, { feed: Feed; readers: number }>()
  return {
    join(key, options) {
      const shared = feeds.get(key) ?? { feed: createFeed(options), readers: 0 }
      feeds.set(key, shared)
      shared.readers++
      return shared.feed
    },
    leave(key) {
      const shared = feeds.get(key)!
      if (--shared.readers > 0) return
      feeds.delete(key)
      shared.feed.close()
    },
  }
}
