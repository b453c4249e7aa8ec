/**
 * Implements live subscriptions, which get each new publication at once, but may miss some. One ZeroMQ SUB socket
 * connects to all *proxies*, which pass publications on from the servers. Each message has a topic (the name of a
 * channel or user) and one or more publications. ZeroMQ matches topics by prefix, so complete topics are compared here.
 * With several proxies, or after a retry, a publication may arrive twice, so repeated ids are dropped.
 */

import { onAbort } from '../../platform/base/waiting.ts'
import { isSpare } from '../../platform/net/credentials.ts'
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
type Reader = (publication: Data, bytes: number) => void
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
   * @param storedSpelling gives the topic under which the servers publish for this name, if that is spelt differently
   */
  subscribe(
    topic: string,
    ended: AbortController,
    wanted?: (publication: Data) => boolean,
    storedSpelling?: Promise<string | null> | null,
  ): Subscription
  /** Calls `onMessage` for each publication until the signal is aborted, and once when the subscription is active. */
  listen(topic: string, signal: AbortSignal, onMessage: () => void): void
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
    // A spare key and a proxy may disagree for a moment, while the cluster closes.
    if (credentials === undefined || isSpare(credentials) || (await refusal.isKeyLimited()) || closed.signal.aborted)
      return
    warn('a proxy refused the key', { proxy })
  }
  // The cluster's own processes and commands check that each of several proxies belongs to their cluster.
  const checksProxies = hasOwnCluster() && urls.length > 1
  // `keepConnected` handles refused keys and host names whose address changes. It is avoided if possible, because its
  // monitor takes two more ZeroMQ sockets.
  if (credentials === undefined && !urls.some(hasName) && !checksProxies) connectSocket(socket, urls, undefined)
  else {
    const use = keepConnected(socket, credentials, onRefused, undefined, false)
    if (checksProxies) followOwnProxies(urls, { credentials, signal: closed.signal, onRefused }, use)
    else use(urls)
    // Every proxy refuses a key with limited rights, so the socket disconnects from all of them.
    onAbort(refusal.limited, () => use([]))
  }
  void readLoop(socket, receive)

  function receive(frames: Buffer[]): void {
    const name = frames[0]!.toString()
    const topic = topics.get(name)
    if (frames.length === 2) noteReceived(name, frames[1]!)
    if (topic === undefined) {
      // A topic without readers may be the proxy's answer that the earlier subscriptions are active.
      confirmations.onPublication(name)
      return
    }
    if (frames.length !== 2) return
    let body: unknown
    try {
      // Payloads are decoded in the form that the client wants.
      body = mayHavePayloads(frames[1]!)
        ? decodeAround(frames[1]!, PUBLICATIONS, readPayload, decode)
        : decode(frames[1]!)
    } catch (error) {
      warn('a publication could not be read', { topic: name, error: String(error) })
      return
    }
    const bytes = frames[1]!.length
    if (!Array.isArray(body)) deliver(topic, body, bytes)
    else for (const publication of body) deliver(topic, publication, bytes / body.length)
  }
  /** Advances the Lamport clock by the clock at which a message was sent, and logs the message. Repeats count too. */
  function noteReceived(name: string, body: Buffer): void {
    const sent = lastClock(body, 'sent')
    const carried = sent ?? firstClock(body)
    clock.merge(carried)
    // Only the cluster's own messages have the clock `sent`, or the welcome topic. Others are from foreign publishers.
    const isOurs = sent !== null || name.startsWith(WELCOME_TOPIC)
    messages?.received(isOurs ? 'proxy>client' : 'publisher>client', body, carried, clock.now)
  }
  function deliver(topic: Topic, publication: unknown, bytes: number): void {
    if (!isMap(publication)) return
    if (
      typeof publication.id === 'string' &&
      topic.recent.seen(scopedId(publication.id_scope as string | undefined, publication.id))
    )
      return
    clock.merge(publication.clock)
    // With their setting PUBLICATION_SECONDS, the servers send `timestamp` in seconds. Programs always get
    // milliseconds.
    if (
      typeof publication.timestamp_ms === 'number' &&
      publication.timestamp === Math.floor(publication.timestamp_ms / 1000)
    )
      publication.timestamp = publication.timestamp_ms
    for (const reader of topic.readers) reader(publication, bytes)
  }

  /**
   * Adds a reader to a topic until the signal is aborted.
   * @returns resolves when the subscription is confirmed or has ended
   */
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
    subscribe(name, ended, wanted, storedSpelling) {
      const topicError = checkTopic(name)
      if (topicError !== null) {
        ended.abort()
        return failedSubscription(topicError)
      }
      const stream = createStream<Data>()
      let missed = 0
      onAbort(ended.signal, stream.end)
      const load = (publication: Data): Promise<Data | null> =>
        completePublication(fetchLarge, publication, ended.signal).catch((error) => {
          missed++
          if (!ended.signal.aborted) warn('a large publication could not be fetched', { error: String(error) })
          return null
        })
      const read: Reader = (publication, bytes) => {
        if (wanted !== undefined && !wanted(publication)) return
        const dropped = stream.push(publication, bytes, hasLarge(publication) && !shared.keepsLarge ? load : undefined)
        missed += dropped
        if (dropped > 0) warn('a subscription is read too slowly, so its oldest publications are dropped', { dropped })
      }
      const close = (): void => ended.abort()
      const ready = add(name, read, ended.signal)
      return {
        ready: storedSpelling?.then((other) => (other === null ? ready : add(other, read, ended.signal))) ?? ready,
        get missed() {
          return missed
        },
        close,
        [Symbol.asyncIterator]: () => stream.iterate(close),
      }
    },
    listen(name, signal, onMessage) {
      if (checkTopic(name) === null) void add(name, onMessage, signal).then(onMessage)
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
function failedSubscription(error: CallError): Subscription {
  const ready = Promise.reject(error)
  ready.catch(() => {})
  return { ready, missed: 0, close() {}, [Symbol.asyncIterator]: () => ({ next: () => ready }) }
}
