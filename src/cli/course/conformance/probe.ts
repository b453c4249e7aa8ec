/** The tools of a rule: it sends requests to the broker, receives publications from the proxy, and gets unique names. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { encode } from '../../../protocol/msgpack/codec.ts'
import { type Connection, type Listener, openConnection, openListener, tryDecode } from './connection.ts'
import { Deviation, describe, expect } from './deviation.ts'

/** A reply. Nothing is assumed about its fields, because the broker may be any program. */
export type Reply = { service?: unknown; id?: unknown; data: Data }

export type Probe = {
  /** Whether a reply said "not now" (see saysNotNow). The result of the rule then means nothing. */
  readonly disturbed: boolean
  /** A unique name. Within a rule, the same word gives the same name. */
  name(word: string): string
  /** Sends an envelope or a batch. @returns the decoded reply @throws {Deviation} if none comes or it is not MessagePack */
  send(body: unknown): Promise<unknown>
  /** Like `send`, with a body that is already encoded. */
  sendBytes(body: Uint8Array): Promise<unknown>
  /**
   * Sends a request and returns its reply. Adds a timestamp and a Lamport clock, unless `data` has them.
   * @param more further fields of the envelope
   */
  ask(service: string, data?: Data, more?: Data): Promise<Reply>
  /** Like `ask`, but returns only the reply's data. */
  call(service: string, data?: Data, more?: Data): Promise<Data>
  /** Opens a further connection. */
  connect(): Connection
  /** Subscribes to topics until the end of the rule. */
  listen(...topics: string[]): Listener
  /** Waits until a condition holds, or for about 10 s. @param action repeated meanwhile */
  until(isSo: () => boolean, action?: () => Promise<unknown>): Promise<void>
  /** Ends the rule: closes all connections, so that later requests fail. */
  close(): void
}

const REPEAT_MS = 100
const MAX_REPEATS = 100

/**
 * @param unique the prefix of all names
 * @param clock the Lamport clock, shared by all rules
 */
export function createProbe(
  { broker, proxy }: { broker: string; proxy: string | null },
  unique: string,
  clock: { value: number },
): Probe {
  const opened: { close(): void }[] = []
  const keep = <T extends { close(): void }>(one: T): T => {
    opened.push(one)
    return one
  }
  let connection: Connection | null = null
  let closed = false
  let disturbed = false
  const connect = (): Connection =>
    keep(openConnection(broker, (frames) => (disturbed ||= saysNotNow(tryDecode(frames.at(-1)!)))))
  const probe: Probe = {
    get disturbed() {
      return disturbed
    },
    connect,
    name: (word) => `${unique}-${word}`,
    send: (body) => probe.sendBytes(encode(body)),
    async sendBytes(body) {
      connection ??= connect()
      const frames = await connection.exchange(body)
      const value = tryDecode(frames.at(-1)!)
      expect(value !== undefined, 'a reply in MessagePack', frames.at(-1))
      return value
    },
    async ask(service, data = {}, more = {}) {
      const sent = { timestamp: Date.now(), clock: ++clock.value, ...data }
      const reply = readReply(await probe.send({ service, ...more, data: sent }))
      if (Number.isSafeInteger(reply.data.clock)) clock.value = Math.max(clock.value, Number(reply.data.clock))
      return reply
    },
    call: async (service, data, more) => (await probe.ask(service, data, more)).data,
    listen: (...topics) => keep(openListener(proxy!, topics, `${unique}-${opened.length}`)),
    async until(isSo, action) {
      for (let count = 0; count < MAX_REPEATS && !isSo() && !closed; count++) {
        await action?.()
        await sleep(REPEAT_MS)
      }
    },
    close() {
      closed = true
      for (const one of opened) one.close()
    },
  }
  return probe
}

/** Whether a reply is an error because the cluster is changing its view, or a read that may be out of date. */
function saysNotNow(reply: unknown): boolean {
  if (Array.isArray(reply)) return reply.some(saysNotNow)
  if (!isMap(reply) || !isMap(reply.data)) return false
  const { status, code, stale } = reply.data
  return stale === true || (status === 'erro' && (code === 'unavailable' || code === 'expelled'))
}

/** Checks that a value is an envelope whose `data` is a map. @throws {Deviation} */
export function readReply(value: unknown): Reply {
  if (isMap(value) && isMap(value.data)) return { ...value, data: value.data }
  throw new Deviation('a reply {service, data: {…}}', describe(value))
}
