/**
 * Subscriptions with `from`: every message after a position, in order, once, without gaps.
 *
 * The messages come from `history`, page by page. All servers have the same public files, or shorter prefixes of them. So
 * each page continues exactly where the last one ended, whichever server answers, even if the answer is `stale`. If
 * messages after it have expired, the server refuses, and the subscription ends with that error.
 *
 * Live publications only signal that there is something to read. A read that follows a publication contains it, because the
 * request carries the clock that the client took from the publication. If publications are lost, because a proxy is down
 * or drops them for a slow reader, regular polls find the new messages.
 *
 * The next page is requested only when the last one has been read, so at most one page is in memory.
 */
import { createBell, pause } from '../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { Data } from '../../protocol/envelope.ts'
import { CallError } from '../error.ts'
import type { OfUser, Subscription } from '../types.ts'
import { type Item, type Page, question, readPage, toPublished, topicOf } from './pages.ts'

export type OrderedContext = {
  /** Calls `history` once. */
  ask(data: Data, signal: AbortSignal): Promise<Data>
  /** Calls `heard` for each publication on a topic until the signal is aborted, and once when the subscription is active. */
  listen(topic: string, signal: AbortSignal, heard: () => void): void
  /** Whether no publication will be heard, so that polls must stay frequent. */
  hasNoProxy?(): boolean
  warn: ThrottledWarn
}

type Reading = Pick<OrderedContext, 'ask' | 'warn'>

/** The deadline for a page. It is longer than for other calls, because a failed page would only be requested again. */
export const HISTORY_DEADLINE_MS = 30_000
/** The shortest time between two reads at the end of the history, so that a read of a busy channel returns many messages. */
const GATHER_MS = 20
/** The interval of polls. It doubles after each poll that finds nothing. */
const SOONEST_POLL_MS = 250
const LATEST_POLL_MS = 4000
/** The pause after a read that failed. */
const RETRY_MS = 1000

/**
 * @param from a position, or 'last' for messages after the newest one that exists now
 * @param ended aborting it ends the subscription; it is also aborted when the subscription ends for another reason
 */
export function subscribeOrdered(
  context: OrderedContext,
  of: string | OfUser,
  from: number | 'last',
  ended: AbortController,
): Subscription<Item> {
  const close = (): void => ended.abort()
  const first = from === 'last' ? readNewest(context, of, ended.signal) : read(context, of, from, ended.signal)
  // Ends the subscription at once if the first read fails. The reader gets the error with its next read.
  first.catch(close)
  const ready = first.then(
    () => {},
    (error) => {
      if (error !== ended.signal.reason) throw error
    },
  )
  ready.catch(() => {})
  const items = follow(context, of, first, ended)
  return {
    ready,
    missed: 0,
    close,
    [Symbol.asyncIterator]: () => ({
      next: () => items.next(),
      return() {
        close()
        return items.return()
      },
    }),
  }
}

/** Yields all items from the first page on. Ends when `ended` is aborted, and aborts it when it ends. */
async function* follow(
  context: OrderedContext,
  of: string | OfUser,
  first: Promise<Page>,
  ended: AbortController,
): AsyncGenerator<Item, void, void> {
  const { signal } = ended
  const bell = createBell(signal)
  context.listen(topicOf(of), signal, bell.ring)
  let pollMs = SOONEST_POLL_MS
  let polled = false
  let readAt = performance.now()
  try {
    let page = await first
    for (;;) {
      for (const item of page.items) {
        const published = toPublished(of, item)
        if (published !== null) yield published
        signal.throwIfAborted()
      }
      if (!page.more) {
        // If a poll found messages, their publications were lost. A proxy may be down, so the next poll comes soon.
        if (page.stale || context.hasNoProxy?.() || (polled && page.items.length > 0)) pollMs = SOONEST_POLL_MS
        else if (polled) pollMs = Math.min(2 * pollMs, LATEST_POLL_MS)
        polled = !(await bell.wait(pollMs * (0.75 + Math.random() / 2)))
        await pause(Math.max(0, readAt + GATHER_MS - performance.now()), signal)
      }
      bell.hush()
      readAt = performance.now()
      page = await read(context, of, page.upTo, signal)
    }
  } catch (error) {
    if (error !== signal.reason) throw error
  } finally {
    ended.abort()
  }
}

/** Reads the page after a position, and retries until that succeeds. @throws {CallError} if the request is refused for good */
export async function read(
  context: Reading,
  of: string | OfUser,
  after: number | null,
  signal: AbortSignal,
): Promise<Page> {
  for (;;) {
    signal.throwIfAborted()
    try {
      return readPage(await context.ask(question(of, after), signal), after)
    } catch (error) {
      if (!(error instanceof CallError && error.retriable)) throw error
      context.warn('no answer to a request for the history, trying again', {
        code: error.code,
        description: error.description,
      })
      await pause(RETRY_MS, signal)
    }
  }
}

/** Returns an empty page that ends at the newest position. A `stale` answer may not know that position, so it is not used. */
export async function readNewest(context: Reading, of: string | OfUser, signal: AbortSignal): Promise<Page> {
  for (;;) {
    const page = await read(context, of, null, signal)
    if (!page.stale) return { ...page, items: [] }
    await pause(SOONEST_POLL_MS, signal)
  }
}
