/**
 * Live subscriptions through the proxies. ZeroMQ matches topics by prefix, so complete topics are compared here. With several
 * proxies, or after a retry, a publication may arrive twice, so repeated ids are dropped.
 */

import { onAbort } from '../../platform/base/waiting.ts'
import { hasName } from '../../platform/net/libzmq/named.ts'
import { followOwnProxies } from '../../platform/net/libzmq/own-proxies.ts'
import { keepConnected } from '../../platform/net/libzmq/retry.ts'
import { connectSocket, createSocket, readLoop } from '../../platform/net/libzmq/sockets.ts'
import { hasOwnCluster } from '../../platform/net/own-cluster.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { scopedId } from '../../protocol/id-scope.ts'
import { firstClock, lastClock } from '../../protocol/msgpack/carried.ts'
import { decode } from '../../protocol/msgpack/codec.ts'
import { readSimilar } from '../../protocol/msgpack/similar.ts'
import { decodeAround, mayHavePayloads } from '../../protocol/msgpack/split-payloads.ts'
import { PUBLICATIONS } from '../../protocol/payload/fields.ts'
import { TOPIC_BYTES } from '../../protocol/topics.ts'
import { WELCOME_TOPIC } from '../../protocol/welcome.ts'
import type { Shared } from '../calls/requests.ts'
import { CallError } from '../error.ts'
import type { FetchLarge } from '../large/calls.ts'
import { completePublication } from '../large/live.ts'
import { hasLarge } from '../large/replies.ts'
import type { Subscription } from '../types.ts'
import { createConfirmations } from './confirmations.ts'
import type { ProxyRefusal } from './proxy-refusal.ts'
import { createRecent } from './recent.ts'
import { createStream } from './stream.ts'

/** Receives the publications of a topic. @param bytes the approximate size */
type Reader = (map: Data, bytes: number) => void
type Topic = { readers: Set<Reader>; recent: ReturnType<typeof createRecent> }

/** The number of ids remembered per topic, to drop repeated publications. */
const RECENT_IDS = 10_000
/** The number of messages that ZeroMQ queues per proxy. If the program is busy for longer, it misses some. */
const READ_AHEAD = 1000

export type Subscriptions = {
  /**
   * Subscribes to the publications on a topic from now on.
   * @param ended aborting it ends the subscription; it is also aborted when the reader leaves its loop
   * @param wanted selects publications; default: all
   * @param respelt gives the topic under which the servers publish for this name, if that is another one
   */
  subscribe(
    topic: string,
    ended: AbortController,
    wanted?: (map: Data) => boolean,
    respelt?: Promise<string | null> | null,
  ): Subscription
  /** Calls `heard` for each publication until the signal is aborted, and once when the subscription is active. */
  listen(topic: string, signal: AbortSignal, heard: () => void): void
  close(): void
}

export function createSubscriptions(
  urls: string[],
  shared: Shared,
  refusal: ProxyRefusal,
  fetchLarge: FetchLarge,
): Subscriptions {
  const { credentials, clock, warn, messages, readPayload } = shared
  const topics = new Map<string, Topic>()
  const closed = new AbortController()
  const socket = createSocket('sub', { receiveHighWaterMark: READ_AHEAD })
  const confirmations = createConfirmations(socket, closed.signal)
  const onRefused = async (proxy: string): Promise<void> => {
    if (credentials === undefined || (await refusal.isForLimits()) || closed.signal.aborted) return
    warn('a proxy refused the key', { proxy })
  }
  // The cluster's own processes and commands may have a stranger in their list.
  const isChecked = hasOwnCluster() && urls.length > 1
  // `keepConnected` needs a monitor, which takes two more of the library's sockets.
  if (credentials === undefined && !urls.some(hasName) && !isChecked) connectSocket(socket, urls, undefined)
  else {
    const use = keepConnected(socket, credentials, onRefused, undefined, false)
    if (isChecked) followOwnProxies(urls, { credentials, signal: closed.signal, onRefused }, use)
    else use(urls)
    onAbort(refusal.limited, () => use([]))
  }
  void readLoop(socket, receive)

  function receive(frames: Buffer[]): void {
    const name = frames[0]!.toString()
    const topic = topics.get(name)
    if (frames.length === 2) hear(name, frames[1]!)
    if (topic === undefined) {
      confirmations.hear(name)
      return
    }
    if (frames.length !== 2) return
    let body: unknown
    try {
      body = mayHavePayloads(frames[1]!)
        ? decodeAround(frames[1]!, PUBLICATIONS, readPayload, decode)
        : (readSimilar(frames[1]!) ?? decode(frames[1]!))
    } catch (error) {
      warn('a publication could not be read', { topic: name, error: String(error) })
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
    if (typeof map.id === 'string' && topic.recent.seen(scopedId(map.id_scope as string | undefined, map.id))) return
    clock.merge(map.clock)
    // With PUBLICATION_SECONDS, the servers send `timestamp` in seconds.
    if (typeof map.timestamp_ms === 'number' && map.timestamp === Math.floor(map.timestamp_ms / 1000))
      map.timestamp = map.timestamp_ms
    for (const reader of topic.readers) reader(map, bytes)
  }

  /** Adds a reader to a topic until the signal is aborted. @returns resolves when the subscription is confirmed or has ended */
  function add(name: string, reader: Reader, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    const topic = topics.get(name) ?? { readers: new Set(), recent: createRecent(RECENT_IDS) }
    if (topic.readers.size === 0) {
      topics.set(name, topic)
      socket.subscribe(name)
    }
    topic.readers.add(reader)
    onAbort(signal, () => {
      topic.readers.delete(reader)
      if (topic.readers.size > 0) return
      topics.delete(name)
      if (!socket.closed) socket.unsubscribe(name)
    })
    return confirmations.confirm(signal)
  }

  return {
    subscribe(name, ended, wanted, respelt) {
      const wrong = checkTopic(name)
      if (wrong !== null) {
        ended.abort()
        return refused(wrong)
      }
      const stream = createStream<Data>()
      let missed = 0
      onAbort(ended.signal, stream.end)
      const load = (map: Data): Promise<Data | null> =>
        completePublication(fetchLarge, map, ended.signal).catch((error) => {
          missed++
          if (!ended.signal.aborted) warn('a large publication could not be fetched', { error: String(error) })
          return null
        })
      const read: Reader = (map, bytes) => {
        if (wanted !== undefined && !wanted(map)) return
        const dropped = stream.push(map, bytes, hasLarge(map) && !shared.keepsLarge ? load : undefined)
        missed += dropped
        if (dropped > 0) warn('a subscription is read too slowly, so its oldest publications are dropped', { dropped })
      }
      const close = (): void => ended.abort()
      const ready = add(name, read, ended.signal)
      return {
        ready: respelt?.then((other) => (other === null ? ready : add(other, read, ended.signal))) ?? ready,
        get missed() {
          return missed
        },
        close,
        [Symbol.asyncIterator]: () => stream.iterate(close),
      }
    },
    listen(name, signal, heard) {
      if (checkTopic(name) === null) void add(name, heard, signal).then(heard)
    },
    close() {
      closed.abort()
      socket.close()
    },
  }
}

/** The proxy ignores a topic that is too long, and a much longer one breaks the connection of all subscriptions. */
function checkTopic(name: string): CallError | null {
  if (!name.isWellFormed())
    return new CallError('bad_request', `the topic is not well-formed Unicode: ${quote(name)}`, false)
  const bytes = Buffer.byteLength(name)
  if (bytes <= TOPIC_BYTES) return null
  return new CallError('bad_request', `a topic must have at most ${TOPIC_BYTES} bytes, got ${bytes}`, false)
}

/** A subscription whose `ready` and whose loop both fail. */
function refused(error: CallError): Subscription {
  const ready = Promise.reject(error)
  ready.catch(() => {})
  return { ready, missed: 0, close() {}, [Symbol.asyncIterator]: () => ({ next: () => ready }) }
}
