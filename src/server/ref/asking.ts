/**
 * A connection for requests that are repeated until they are answered. A server uses it for `ref`, which also sends
 * views over it, and for reading the files of another server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { dial, type Frames } from '../../platform/net/zmtp/zmtp.ts'
import { type Data, isMap, readClock } from '../../protocol/envelope.ts'
import { encode, tryDecode } from '../../protocol/msgpack/codec.ts'
import { type ServerContext, withClusterKey } from '../context.ts'
import { overNetwork } from '../faults.ts'
import { createContact } from './contact.ts'

const ASK_AGAIN_MS = 1000
/** The maximum number of messages that wait for a connection. */
const MAX_WAITING = 2
/** While the other side has not read this many bytes, further messages are dropped. */
const MAX_UNSENT = 64 * 1024
const LINGER_MS = 300
const EMPTY = Buffer.alloc(0)
const REMIND_MS = 10_000

export type PeerLink = {
  /**
   * Sends a message without waiting for an answer. Timestamp and clock are added here; an answer goes to `onAnswer`.
   */
  tell(service: string, data: Data): void
  /**
   * Sends a request, and repeats it every second until there is an answer other than a retriable error. Returns null
   * after `limitMs`.
   */
  ask(service: string, data: Data, limitMs?: number): Promise<Data | null>
  /** Whether the other side is ref, and has not answered for some seconds. */
  isAway(): boolean
  /** Sets the function that is called when an open connection ends. */
  onLost(listener: () => void): void
  close(): void
}

export type LinkOptions = {
  url: string
  /**
   * The identity of this connection. If two connections have the same identity, the other side closes the older one.
   */
  identity: string
  /** The kind of process at the other end, for the log output. */
  peer: 'ref' | 'server'
  /** If this says no, the message counts as not received. */
  accepts?(service: unknown, data: Data): boolean
  /** Receives the data of answers to heartbeats, and of views that ref sends unasked. */
  onAnswer?(data: Data): void
}

export function connectLink(context: ServerContext, { url, identity, peer, accepts, onAnswer }: LinkOptions): PeerLink {
  const { logger, messages, warn, clock, time } = context
  const asked = new Map<string, (data: Data) => void>()
  let lastId = 0
  const contact = peer === 'ref' ? createContact(logger, url) : null
  const receive = overNetwork((body) => {
    const envelope = tryDecode(body)
    if (!isMap(envelope) || !isMap(envelope.data)) return warn(`discarded an invalid message from ${peer}`)
    const { service, id, data } = envelope
    if (accepts?.(service, data) === false) return
    clock.merge(data.clock)
    messages?.received(peer === 'ref' ? 'ref>server' : 'server>tool', body, readClock(data.clock) ?? 0, clock.now)
    contact?.heard(performance.now())
    const resolve = typeof id === 'string' ? asked.get(id) : undefined
    if (resolve !== undefined) resolve(data)
    else if (service === 'heartbeat' || service === 'view') onAnswer?.(data)
  })
  let waiting: Frames[] = []
  let onLost = (): void => {}
  const connection = dial(url, {
    ...withClusterKey(context, url, peer === 'ref' ? 'ref' : 'peers'),
    identity,
    heartbeats: true,
    onMessage: (frames) => receive(frames.at(-1)!),
    onLost: () => onLost(),
    onOpen() {
      for (const frames of waiting) connection.send(frames)
      waiting = []
    },
  })
  const transmit = overNetwork((body) => {
    const frames = [EMPTY, body]
    if (!connection.isOpen) waiting = [...waiting, frames].slice(-MAX_WAITING)
    else if (connection.unsent < MAX_UNSENT) connection.send(frames)
  })
  const send = (service: string, id: string | undefined, data: Data): void => {
    const body = encode({ service, id, data: { ...data, timestamp: time.now(), clock: clock.tick() } })
    messages?.sent(peer === 'ref' ? 'server>ref' : 'tool>server', body, clock.now)
    transmit(body)
  }

  return {
    tell(service, data) {
      send(service, undefined, data)
      if (service === 'heartbeat') contact?.sent(data, connection.isOpen, performance.now())
    },
    async ask(service, data, limitMs = Number.POSITIVE_INFINITY) {
      const id = `${identity}-${++lastId}`
      const remind = (): void => {
        if (peer === 'ref') logger.tell('info', 'waiting for ref', { ref: url, service })
        else logger.info({ server: url, service }, 'waiting for server')
      }
      const again = (): void => {
        send(service, id, data)
        contact?.asked(connection.isOpen, performance.now())
      }
      const answered = new Promise<Data>((resolve) => {
        asked.set(id, (answer) => {
          if (answer.retriable !== true) resolve(answer)
        })
      })
      try {
        return await repeat(again, remind, answered, limitMs)
      } finally {
        asked.delete(id)
      }
    },
    isAway: () => contact?.isAway() ?? false,
    onLost(listener) {
      onLost = listener
    },
    close: () => connection.close(LINGER_MS),
  }
}

/** Repeats a request every second until there is an answer. Returns null after `limitMs`. */
async function repeat(
  again: () => void,
  remind: () => void,
  answered: Promise<Data>,
  limitMs: number,
): Promise<Data | null> {
  const from = performance.now()
  let remindAt = from + ASK_AGAIN_MS
  while (performance.now() - from < limitMs) {
    again()
    const answer = await Promise.race([answered, sleep(Math.min(ASK_AGAIN_MS, limitMs), null)])
    if (answer !== null) return answer
    if (performance.now() < remindAt) continue
    remind()
    remindAt = performance.now() + REMIND_MS
  }
  return null
}
