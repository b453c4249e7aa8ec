/**
 * Sends the events of a feed to one reader: all events after its position, in order, each once. It writes only as fast as the
 * reader reads. While the reader does not read, only the data in its socket is in memory.
 *
 * A reader that needs events older than those in the feed gets pages of the history until it has caught up. A page has up to
 * half a megabyte, and there may be hundreds of slow readers. So only a few pages are in memory at a time (see
 * rpc/semaphore.ts), each for at most a second. If the reader has not read a whole page by then, the rest is requested
 * again later.
 */

import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { Page } from '../../../client/subscriptions/pages.ts'
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { pause } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Semaphore } from '../../rpc/semaphore.ts'
import { type Feed, itemOf } from './feeds.ts'

/** The source of the events. */
export type Source = {
  feed: Feed
  /** The position when the reader came. Up to it, the feed may have events that were erased before. */
  cameAt?: number
  /** Reads the page of the history after a position. */
  read(after: number, signal: AbortSignal): Promise<Page>
  /** Whether the reader's login still holds. It is asked after events have arrived, and before they are sent. */
  confirm?: (() => Promise<boolean>) | undefined
  /** Limits how many pages are in memory, for all readers together. */
  semaphore: Semaphore
}

/** The destination of the events: an HTTP response, or a substitute in tests. */
export type Sink = {
  /** @returns whether there is room for more; if not, wait for `drained` */
  write(text: string): boolean
  /** Sends a message that has `large`, with its whole payload. */
  writeLarge(map: Data, signal: AbortSignal): Promise<void>
  /** Resolves when there is room for more, or the signal is aborted. */
  drained(signal: AbortSignal): Promise<void>
}

export async function drained(response: ServerResponse, signal: AbortSignal): Promise<void> {
  if (response.writableNeedDrain) await once(response, 'drain', { signal }).catch(() => {})
}

/** How long a page stays in memory while its reader does not read it. */
const UNREAD_PAGE_TIMEOUT_MS = 1000
/** The pause after an empty page: the server that answered did not have the events yet. */
const PAUSE_MS = 100

/** Sends all events after a position until the signal is aborted. @throws {CallError} if the history is refused for good */
export async function streamEvents(source: Source, from: number, sink: Sink, signal: AbortSignal): Promise<void> {
  const { feed, cameAt = 0, confirm } = source
  let position = from
  /** The feed's items up to here had arrived before the last confirmation. */
  let confirmed = 0
  while (!signal.aborted) {
    if (position < Math.max(feed.base, cameAt)) {
      const { reached, large } = await catchUp(source, position, sink, signal)
      await sink.drained(signal)
      if (large !== undefined) await sink.writeLarge(large, signal)
      if (reached === position) await pause(PAUSE_MS, signal)
      position = reached
      continue
    }
    const item = feed.next(position)
    if (item === null) await feed.more(signal)
    else if (confirm !== undefined && item.n > confirmed) {
      confirmed = feed.newest
      if (!(await confirm())) return
    } else {
      position = item.n
      if (item.large !== undefined) await sink.writeLarge(item.large, signal)
      else if (!sink.write(item.text)) await sink.drained(signal)
    }
  }
}

/** `large` is the message at that position, if it is still to be sent. That takes too long to keep a page's turn. */
type Sent = { reached: number; large?: Data }

/** Waits for a turn, then sends one page. @returns the new position; the old one if the signal was aborted */
async function catchUp(source: Source, from: number, sink: Sink, signal: AbortSignal): Promise<Sent> {
  try {
    return await source.semaphore.take(async () => {
      const page = await source.read(from, signal)
      return (await source.confirm?.()) === false ? { reached: from } : sendPage(page, sink, signal)
    }, signal)
  } catch (error) {
    if (error === signal.reason) return { reached: from }
    throw error
  }
}

/** Sends as much of a page as the reader reads in time. @returns the new position */
async function sendPage({ items, upTo }: Page, sink: Sink, signal: AbortSignal): Promise<Sent> {
  const heldUntil = performance.now() + UNREAD_PAGE_TIMEOUT_MS
  for (const map of items) {
    const { n, text, large } = itemOf(map)
    if (large !== undefined) return { reached: n, large }
    if (sink.write(text)) continue
    const isTaken = await isDoneWithin(sink.drained(signal), Math.max(0, heldUntil - performance.now()))
    if (!isTaken || signal.aborted) return { reached: n }
  }
  return { reached: upTo }
}
