/**
 * Implements the usual subscriptions, which deliver every message after a position once, in order, and
 * without gaps. The messages are read from the service `history`, one page at a time, at the reader's pace. All servers
 * store the same sequence of messages, or a prefix of it, so each page continues exactly where the last one ended,
 * whichever server answers. If the next messages have expired, the subscription ends with that error.
 *
 * Live publications, which come through a proxy, only signal that there is something to read. The next read is sure to
 * contain such a message, because the request carries the Lamport clock of its publication. If publications are lost,
 * regular polls find the new messages.
 *
 * While the proxy is down, polling finds new messages within five seconds.
 */
import { createBell, pause } from '../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { Data } from '../../protocol/envelope.ts'
import { CallError } from '../error.ts'
import type { OfUser, Subscription } from '../types.ts'
import { historyRequest, type Item, type Page, readPage, toPublished, topicOf } from './pages.ts'

export type OrderedContext = {
  /** Calls `history` once. */
  ask(data: Data, signal: AbortSignal): Promise<Data>
  /**
   * Calls `onMessage` for each publication on a topic until the signal is aborted, and once when listening has begun.
   */
  listen(topic: string, signal: AbortSignal, onMessage: () => void): void
  /** Whether no live publications will arrive, so that polls must stay frequent. */
  hasNoProxy?(): boolean
  warn: ThrottledWarn
}

type Reading = Pick<OrderedContext, 'ask' | 'warn'>

/** The deadline for a page. It is longer than for other calls, because a failed page would only be requested again. */
export const HISTORY_DEADLINE_MS = 30_000
/**
 * The least time between two reads at the end of the history, so that each read of a busy channel returns many
 * messages.
 */
const MIN_READ_INTERVAL_MS = 20
/** The range of the interval between polls. The interval doubles after each poll that finds nothing. */
const MIN_POLL_MS = 250
const MAX_POLL_MS = 4000
/** The pause after a read that failed. */
const RETRY_MS = 1000

/**
 * @param from a position, or 'last' for messages after the newest one that exists now
 * @param ended aborting it ends the subscription; it is also aborted when the subscription ends for another reason
 */
export function subscribeOrdered(
  context: OrderedContext,
  source: string | OfUser,
  from: number | 'last',
  ended: AbortController,
): Subscription<Item> {
  const close = (): void => ended.abort()
  const firstPage =
    from === 'last' ? readNewest(context, source, ended.signal) : read(context, source, from, ended.signal)
  // The subscription ends at once if the first read fails. The program gets the error from `ready` and from its loop.
  firstPage.catch(close)
  const ready = firstPage.then(
    () => {},
    (error) => {
      if (error !== ended.signal.reason) throw error
    },
  )
  ready.catch(() => {})
  const items = follow(context, source, firstPage, ended)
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

/** Adds the remedy to the refusal of a name that has no readable history, but on which a proxy may publish. */
export const suggestingLive =
  (ask: OrderedContext['ask']): OrderedContext['ask'] =>
  (data, signal) =>
    ask(data, signal).catch((error) => {
      const codes = data.user === undefined ? ['unknown_channel'] : ['unknown_user', 'unauthorised']
      if (data.after !== undefined || !(error instanceof CallError) || !codes.includes(error.code)) throw error
      const remedy = 'a subscription reads stored messages, unless you pass live: true, which may skip some'
      throw new CallError(error.code, `${error.description}; ${remedy}`, false, error.reason)
    })

/** Yields all items from the first page on. Ends when `ended` is aborted, and aborts it when it ends. */
async function* follow(
  context: OrderedContext,
  source: string | OfUser,
  firstPage: Promise<Page>,
  ended: AbortController,
): AsyncGenerator<Item, void, void> {
  const { signal } = ended
  const bell = createBell(signal)
  context.listen(topicOf(source), signal, bell.ring)
  let pollMs = MIN_POLL_MS
  // Whether the last wait has ended by its time-out, and not by a publication, which rings the bell.
  let polled = false
  let readAt = performance.now()
  try {
    let page = await firstPage
    for (;;) {
      for (const item of page.items) {
        const published = toPublished(source, item)
        if (published !== null) yield published
        signal.throwIfAborted()
      }
      if (!page.more) {
        // The next poll comes soon if the server may be behind (`stale`), or publications cannot be relied on: there is
        // no proxy, or a poll has found messages that no publication has announced.
        if (page.stale || context.hasNoProxy?.() || (polled && page.items.length > 0)) pollMs = MIN_POLL_MS
        else if (polled) pollMs = Math.min(2 * pollMs, MAX_POLL_MS)
        polled = !(await bell.wait(pollMs * (0.75 + Math.random() / 2)))
        await pause(Math.max(0, readAt + MIN_READ_INTERVAL_MS - performance.now()), signal)
      }
      bell.hush()
      readAt = performance.now()
      page = await read(context, source, page.upTo, signal)
    }
  } catch (error) {
    if (error !== signal.reason) throw error
  } finally {
    ended.abort()
  }
}

/**
 * Reads the page after a position, and retries until that succeeds.
 * @throws {CallError} if the request is refused for good
 */
export async function read(
  context: Reading,
  source: string | OfUser,
  after: number | null,
  signal: AbortSignal,
): Promise<Page> {
  for (;;) {
    signal.throwIfAborted()
    try {
      return readPage(await context.ask(historyRequest(source, after), signal), after)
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

/**
 * Returns an empty page that ends at the newest position. It asks again after a `stale` answer, whose server may not
 * know that position.
 */
export async function readNewest(context: Reading, source: string | OfUser, signal: AbortSignal): Promise<Page> {
  for (;;) {
    const page = await read(context, source, null, signal)
    if (!page.stale) return { ...page, items: [] }
    await pause(MIN_POLL_MS, signal)
  }
}
