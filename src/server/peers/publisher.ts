/**
 * Sends publications to the proxies. It keeps track of the subscriptions,
 * so that publications without a subscriber are neither made nor sent.
 */

import { trace } from '../../platform/process/trace.ts'
import type { Complain } from '../../platform/sockets/complaints.ts'
import {
  connectSocket,
  createSocket,
  createSocketWriter,
  readLoop,
  type SocketKinds,
} from '../../platform/sockets/sockets.ts'
import { lastClock, setLastClock, WIDE } from '../../protocol/carried.ts'
import { encode } from '../../protocol/codec.ts'
import { type Data, extend } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { ServerContext } from '../context.ts'

/** The maximum size of a subscription's frame, bytes: 1 or 0, and a topic. */
const LONGEST_SUBSCRIPTION = 512
const MOST_SUBSCRIPTIONS = 200_000
const MOST_REMEMBERED = 10_000
/** The maximum size of any frame received here: a subscription, or a handshake with the longest identity. */
const LONGEST_FRAME = 1024
/** The number of messages, of up to 0.5 MiB each, queued for a proxy. A slower one misses some. */
const QUEUE = 500
const LINGER_MS = 500
/**
 * If a topic has at least this many publications at a time, they are sent together, as an array. The course's
 * subscribers do not understand arrays, but at the rate at which people write, they never receive one.
 */
const ARRAY_FROM = 8
/** The maximum size of an array. It leaves ample room below the frame limit. */
const BATCH_BYTES = LIMITS.frameBytes / 2

export type Publisher = {
  /** Whether anybody has subscribed to a topic, or to a prefix of it. */
  wanted(topic: string): boolean
  publish(topic: string, body: Uint8Array): void
  /** Adds a map to a topic's publications, which `flush` sends. */
  gather(topic: string, map: Data): void
  flush(): void
  close(): void
}

export function createPublisher(
  { complain, clock, messages, clusterKey }: ServerContext,
  proxyUrls: readonly string[],
): Publisher {
  const socket = createSocket('xpub', { sendHighWaterMark: QUEUE, maxMessageSize: LONGEST_FRAME, linger: LINGER_MS })
  const writer = createSocketWriter(socket)
  const wanted = trackSubscriptions(socket, complain)
  const gathered = new Map<string, Data[]>()
  connectSocket(socket, proxyUrls, clusterKey.credentials)
  const publish = (topic: string, body: Uint8Array): void => {
    if (!writer.send([topic, body])) complain('dropped a publication: the queue is full')
  }
  return {
    wanted,
    publish,
    gather(topic, map) {
      if (!wanted(topic)) return
      const maps = gathered.get(topic)
      if (maps === undefined) gathered.set(topic, [map])
      else maps.push(map)
    },
    flush() {
      if (gathered.size === 0) return
      for (const [topic, maps] of gathered)
        for (const [index, body] of encodeMaps(maps, clock.tick).entries()) {
          messages?.sent('server>proxy', body, lastClock(body, 'sent')!)
          if (trace.isRead && maps.length < ARRAY_FROM) trace.tag(trace.idsOf([maps[index]!]))
          else if (index === 0) trace.tag(trace.idsOf(maps))
          publish(topic, body)
        }
      gathered.clear()
    },
    close() {
      writer.close()
      socket.close()
    },
  }
}

/**
 * Encodes a topic's maps: one message for each if there are few, otherwise arrays within the size limit. A map's
 * `clock` is its event's clock. The Lamport clock of the message is at its end, as `sent` of the last map.
 */
export function encodeMaps(maps: readonly Data[], nextClock: () => number): Buffer[] {
  if (maps.length >= ARRAY_FROM) return encodeArrays(maps, nextClock)
  return maps.map((map) => sealed(encode(extend(map, { sent: WIDE })), nextClock))
}

function encodeArrays(maps: readonly Data[], nextClock: () => number): Buffer[] {
  const last = extend(maps.at(-1)!, { sent: WIDE })
  const body = encode(maps.length === 1 ? last : [...maps.slice(0, -1), last])
  if (body.length <= BATCH_BYTES || maps.length === 1) return [sealed(body, nextClock)]
  const half = maps.length >> 1
  return [...encodeArrays(maps.slice(0, half), nextClock), ...encodeArrays(maps.slice(half), nextClock)]
}

function sealed(body: Buffer, nextClock: () => number): Buffer {
  setLastClock(body, 'sent', nextClock())
  return body
}

/** Keeps track of the subscriptions, which ZeroMQ matches by prefix. @returns whether a topic has a subscriber */
function trackSubscriptions(socket: SocketKinds['xpub'], complain: Complain): (topic: string) => boolean {
  const prefixes = new Set<string>()
  const lengths = new Map<number, number>()
  const remembered = new Map<string, boolean>()
  const count = (length: number, by: number): void => {
    const now = (lengths.get(length) ?? 0) + by
    if (now === 0) lengths.delete(length)
    else lengths.set(length, now)
  }
  const take = (frame: Buffer): void => {
    if (frame.length === 0 || frame.length > LONGEST_SUBSCRIPTION || frame[0]! > 1) return
    const prefix = frame.toString('latin1', 1)
    if (frame[0] === 1) {
      if (prefixes.size >= MOST_SUBSCRIPTIONS) return complain('too many subscriptions: one was ignored')
      if (!prefixes.has(prefix)) count(prefix.length, 1)
      prefixes.add(prefix)
    } else if (prefixes.delete(prefix)) count(prefix.length, -1)
    remembered.clear()
  }
  void readLoop(socket, (frames) => take(frames[0]!))
  return (topic) => {
    const before = remembered.get(topic)
    if (before !== undefined) return before
    const bytes = Buffer.from(topic).toString('latin1')
    let found = false
    for (const length of lengths.keys())
      if (prefixes.has(bytes.slice(0, length)) && length <= bytes.length) found = true
    if (remembered.size >= MOST_REMEMBERED) remembered.clear()
    remembered.set(topic, found)
    return found
  }
}
