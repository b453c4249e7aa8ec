/**
 * Sends publications to the proxies. It keeps track of the subscriptions,
 * so that publications without a subscriber are neither made nor sent.
 */

import { trace } from '../../platform/logger/trace.ts'
import { type Data, extend } from '../../protocol/envelope.ts'
import { lastClock, setLastClock, WIDE } from '../../protocol/msgpack/carried.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import type { ServerContext } from '../context.ts'
import { inForm, type PublicationForm } from './course-form.ts'
import { connectProxy, type ProxyLink } from './proxy-link.ts'

/**
 * If one batch of a client has at least this many publications for a topic, they are sent together, as an array. The
 * course's subscribers do not understand arrays, and its clients send no batches.
 */
const ARRAY_FROM = 8
/** The maximum size of an array. ZeroMQ's queues count messages, so this limits their memory. */
const ARRAY_BYTES = 64 << 10
/** The maximum length of an array. This many short messages fit into ARRAY_BYTES, and are encoded only once. */
const ARRAY_MAPS = 200

export type Publisher = {
  /** Whether a topic has a subscriber. */
  wanted(topic: string): boolean
  publish(topic: string, body: Uint8Array): void
  /**
   * Adds a map to a topic's publications, which `flush` sends.
   * @param batch identifies the client's message that had the request, if it is known
   */
  gather(topic: string, service: string, map: Data, batch: object | undefined): void
  flush(): void
  /** Sets the receiver of the signals of the second route between servers (protocol/route.ts). */
  onSignal(listener: (topic: string) => void): void
  /** Replaces the proxies' addresses. Connections to those that stay are not disturbed. */
  use(urls: readonly string[]): void
  close(): void
}

/** Publications that follow each other on a topic, and come from one message of a client. */
type Run = { batch: object | undefined; maps: Data[] }

/**
 * @param mustClose whether the proxies must admit no subscriber without a key
 * @param atOwnRef as for `mayPublish`
 */
export function createPublisher(
  context: ServerContext,
  proxyUrls: readonly string[],
  form: PublicationForm,
  mustClose: () => boolean = () => false,
  atOwnRef: () => string | null = () => null,
): Publisher {
  const { clock, messages } = context
  const gathered = new Map<string, Run[]>()
  const links = new Map<string, ProxyLink>()
  let onSignal = (_topic: string): void => {}
  const connect = (url: string): void => {
    links.set(url, connectProxy(context, url, { atOwnRef, isClosed: mustClose, onSignal: (topic) => onSignal(topic) }))
  }
  let inUse: readonly ProxyLink[] = []
  let isClosed = false
  const use = (urls: readonly string[]): void => {
    for (const [url, link] of links) if (!urls.includes(url) && links.delete(url)) link.close()
    for (const url of urls) if (!links.has(url) && !isClosed) connect(url)
    inUse = [...links.values()]
  }
  use(proxyUrls)
  const wanted = (topic: string): boolean => {
    for (let index = 0; index < inUse.length; index++) if (inUse[index]!.wants(topic)) return true
    return false
  }
  const publish = (topic: string, body: Uint8Array): void => {
    for (const link of inUse) if (link.wants(topic)) link.send(topic, body)
  }
  /** @param maps what the bodies contain; the trace needs only their ids */
  const publishAll = (topic: string, bodies: readonly Buffer[], maps: readonly Data[]): void => {
    for (const [index, body] of bodies.entries()) {
      messages?.sent('server>proxy', body, lastClock(body, 'sent')!)
      if (trace.isRead && maps.length < ARRAY_FROM) trace.tag(trace.idsOf([maps[index]!]))
      else if (index === 0) trace.tag(trace.idsOf(maps))
      publish(topic, body)
    }
  }
  const flush = (): void => {
    if (gathered.size === 0) return
    for (const [topic, runs] of gathered)
      for (const { maps } of runs) publishAll(topic, encodeMaps(maps, clock.tick), maps)
    gathered.clear()
  }
  return {
    wanted,
    publish,
    gather(topic, service, plain, batch) {
      if (!wanted(topic)) return
      const map = inForm(form, service, plain)
      const runs = gathered.get(topic)
      const last = runs?.at(-1)
      if (runs === undefined) gathered.set(topic, [{ batch, maps: [map] }])
      else if (batch !== undefined && last!.batch === batch) last!.maps.push(map)
      else runs.push({ batch, maps: [map] })
    },
    flush,
    onSignal(listener) {
      onSignal = listener
    },
    use,
    close() {
      isClosed = true
      use([])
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
  if (maps.length <= ARRAY_MAPS) {
    const last = extend(maps.at(-1)!, { sent: WIDE })
    const body = encode(maps.length === 1 ? last : [...maps.slice(0, -1), last])
    if (body.length <= ARRAY_BYTES || maps.length === 1) return [sealed(body, nextClock)]
  }
  const half = maps.length >> 1
  return [...encodeArrays(maps.slice(0, half), nextClock), ...encodeArrays(maps.slice(half), nextClock)]
}

function sealed(body: Buffer, nextClock: () => number): Buffer {
  setLastClock(body, 'sent', nextClock())
  return body
}
