/**
 * Live subscriptions through the proxies. ZeroMQ matches topics by prefix, so complete topics are compared here. With several
 * proxies, or after a retry, a publication may arrive twice, so repeated ids are dropped.
 */
import { randomBytes } from 'node:crypto'
import type { Clock } from '../core/lamport.ts'
import type { Credentials } from '../platform/keys/pair.ts'
import type { MessageLog } from '../platform/process/message-log.ts'
import type { Complain } from '../platform/sockets/complaints.ts'
import { retryWhenRefused } from '../platform/sockets/retry.ts'
import { connectSocket, createSocket, readLoop } from '../platform/sockets/sockets.ts'
import { WELCOME_TOPIC } from '../platform/sockets/welcome.ts'
import { firstClock, lastClock } from '../protocol/carried.ts'
import { decode } from '../protocol/codec.ts'
import { type Data, isMap } from '../protocol/envelope.ts'
import { createRecent } from './recent.ts'
import { createStream } from './stream.ts'
import type { Subscription } from './types.ts'
import { onAbort, pause } from './waiting.ts'

/** Receives the publications of a topic. @param bytes the approximate size */
type Reader = (map: Data, bytes: number) => void
type Topic = { readers: Set<Reader>; recent: ReturnType<typeof createRecent> }

/** The number of ids remembered per topic, to drop repeated publications. */
const RECENT_IDS = 10_000
/** The messages, of up to 0.5 MiB each, that ZeroMQ queues per proxy. If the program is busy for longer, it misses some. */
const READ_AHEAD = 1000
/** The wait for a confirmation before it is requested again. It doubles each time. */
const CONFIRM_AGAIN_MS = 1000
const CONFIRM_AGAIN_MAX_MS = 30_000

export type Subscriptions = {
  /**
   * Subscribes to the publications on a topic from now on.
   * @param ended aborting it ends the subscription; it is also aborted when the reader leaves its loop
   * @param wanted selects publications; default: all
   */
  subscribe(topic: string, ended: AbortController, wanted?: (map: Data) => boolean): Subscription
  /** Calls `heard` for each publication until the signal is aborted, and once when the subscription is active. */
  listen(topic: string, signal: AbortSignal, heard: () => void): void
  close(): void
}

export function createSubscriptions(
  urls: string[],
  credentials: Credentials | undefined,
  clock: Clock,
  complain: Complain,
  messages: MessageLog | null,
): Subscriptions {
  const topics = new Map<string, Topic>()
  const confirmations = new Map<string, () => void>()
  const me = randomBytes(8).toString('hex')
  let asked = 0
  const socket = urls.length === 0 ? null : createSocket('sub', { receiveHighWaterMark: READ_AHEAD })
  if (socket !== null) {
    if (credentials !== undefined)
      retryWhenRefused(socket, urls, (proxy) => complain('a proxy refused the key', { proxy }))
    connectSocket(socket, urls, credentials)
    void readLoop(socket, receive)
  }

  function receive(frames: Buffer[]): void {
    const name = frames[0]!.toString()
    const topic = topics.get(name)
    if (frames.length === 2) hear(name, frames[1]!)
    if (topic === undefined) {
      confirmations.get(name)?.()
      return
    }
    if (frames.length !== 2) return
    let body: unknown
    try {
      body = decode(frames[1]!)
    } catch (error) {
      complain('a publication could not be read', { topic: name, error: String(error) })
      return
    }
    const bytes = frames[1]!.length
    if (!Array.isArray(body)) deliver(topic, body, bytes)
    else for (const map of body) deliver(topic, map, bytes / body.length)
  }
  /** Merges the clock of the message itself; the maps in it carry the clocks of their events. Repeated messages count too. */
  function hear(name: string, body: Buffer): void {
    const sent = lastClock(body, 'sent')
    const carried = sent ?? firstClock(body)
    clock.merge(carried)
    const isOurs = sent !== null || name.startsWith(WELCOME_TOPIC)
    messages?.received(isOurs ? 'proxy>client' : 'publisher>client', body, carried, clock.now)
  }
  function deliver(topic: Topic, map: unknown, bytes: number): void {
    if (!isMap(map)) return
    if (typeof map.id === 'string' && topic.recent.seen(map.id)) return
    clock.merge(map.clock)
    for (const reader of topic.readers) reader(map, bytes)
  }

  /**
   * Waits until all earlier subscriptions are active. The proxy answers a subscription to a welcome topic with a publication
   * on it. It processes the subscriptions of a connection in order, so this publication confirms the earlier ones.
   */
  async function confirm(signal: AbortSignal): Promise<void> {
    for (let wait = CONFIRM_AGAIN_MS; !signal.aborted; wait = Math.min(wait * 2, CONFIRM_AGAIN_MAX_MS)) {
      const name = `${WELCOME_TOPIC}/${me}.${++asked}`
      let confirmed = false
      await pause(wait, signal, (release) => {
        confirmations.set(name, () => {
          confirmed = true
          release()
        })
        socket!.subscribe(name)
      })
      confirmations.delete(name)
      if (!socket!.closed) socket!.unsubscribe(name)
      if (confirmed) return
    }
  }

  /** Adds a reader to a topic until the signal is aborted. @returns resolves when the subscription is confirmed or has ended */
  function add(name: string, reader: Reader, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    const topic = topics.get(name) ?? { readers: new Set(), recent: createRecent(RECENT_IDS) }
    if (topic.readers.size === 0) {
      topics.set(name, topic)
      socket!.subscribe(name)
    }
    topic.readers.add(reader)
    onAbort(signal, () => {
      topic.readers.delete(reader)
      if (topic.readers.size > 0) return
      topics.delete(name)
      if (!socket!.closed) socket!.unsubscribe(name)
    })
    return confirm(signal)
  }

  return {
    subscribe(name, ended, wanted) {
      const stream = createStream<Data>()
      let missed = 0
      onAbort(ended.signal, stream.end)
      const read: Reader = (map, bytes) => {
        if (wanted !== undefined && !wanted(map)) return
        const dropped = stream.push(map, bytes)
        missed += dropped
        if (dropped > 0)
          complain('a subscription is read too slowly, so its oldest publications are dropped', { dropped })
      }
      const close = (): void => ended.abort()
      return {
        ready: add(name, read, ended.signal),
        get missed() {
          return missed
        },
        close,
        [Symbol.asyncIterator]: () => stream.iterate(close),
      }
    },
    listen(name, signal, heard) {
      void add(name, heard, signal).then(heard)
    },
    close: () => socket?.close(),
  }
}
