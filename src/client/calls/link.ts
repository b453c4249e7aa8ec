/**
 * A client's connection to one broker. Each message has the frames `[batch number, '', body]`, where the body is a
 * *batch* of one or more calls, and a reply repeats the first two frames. While the connection is down or congested,
 * batches wait in a bounded queue here. A batch may be dropped at any time, because the caller sends unanswered calls
 * again.
 */

import type { ClientCredentials } from '../../platform/net/credentials.ts'
import { dial } from '../../platform/net/zmtp/zmtp.ts'

export type LinkOptions = {
  credentials?: ClientCredentials | undefined
  /** Called after each handshake that decides about the key: with the reason for a refusal, or null. */
  onHandshake?(refusal: string | null): void
  /** As for `dial`. */
  onLoginNeeded?: (() => void) | undefined
  /** Called when the connection has ended. */
  onLost?(): void
  /** Whether any call still waits for this batch. Queued batches that nobody waits for are not sent. */
  isWanted(batch: number): boolean
  /** Called with each reply and the number of its batch. */
  onReply(batch: number, body: Buffer): void
}

export type BrokerLink = {
  send(batch: number, body: Uint8Array): void
  /** Writes the sent batches to the socket now, instead of at the end of the current callback. */
  flush(): void
  isConnected(): boolean
  close(): void
}

type QueuedBatch = { batch: number; body: Uint8Array }

const EMPTY = Buffer.alloc(0)
const NUMBER_BYTES = 6
/**
 * The most bytes to hand to the connection in advance. Further batches are queued here, where they can still be
 * dropped.
 */
const MAX_UNSENT_BYTES = 256 * 1024
/** The most bytes in the queue. Further batches are dropped, and their calls are sent again like lost ones. */
const MAX_QUEUED_BYTES = 64 << 20
const MIN_PRUNE_LENGTH = 64

export function connectBroker(url: string, options: LinkOptions): BrokerLink {
  const { credentials, onHandshake, onLost, isWanted, onReply } = options
  let queued: QueuedBatch[] = []
  let queuedBytes = 0
  /** At this queue length, batches that nobody waits for are removed: their calls were aborted or sent again. */
  let pruneAtLength = MIN_PRUNE_LENGTH

  const canWrite = (): boolean => connection.isOpen && connection.unsent < MAX_UNSENT_BYTES
  const write = ({ batch, body }: QueuedBatch): void => {
    const number = Buffer.allocUnsafe(NUMBER_BYTES)
    number.writeUIntBE(batch, 0, NUMBER_BYTES)
    connection.send([number, EMPTY, body])
  }
  const dropUnwanted = (): void => {
    queued = queued.filter(({ batch }) => isWanted(batch))
    queuedBytes = queued.reduce((sum, { body }) => sum + body.length, 0)
  }
  const writeQueued = (): void => {
    if (queued.length === 0) return
    dropUnwanted()
    let sent = 0
    for (; sent < queued.length && canWrite(); sent++) {
      write(queued[sent]!)
      queuedBytes -= queued[sent]!.body.length
    }
    queued = queued.slice(sent)
    pruneAtLength = Math.max(MIN_PRUNE_LENGTH, 2 * queued.length)
  }
  const enqueue = (entry: QueuedBatch): void => {
    if (queued.length >= pruneAtLength || queuedBytes + entry.body.length > MAX_QUEUED_BYTES) {
      dropUnwanted()
      pruneAtLength = Math.max(MIN_PRUNE_LENGTH, 2 * queued.length)
    }
    if (queuedBytes + entry.body.length > MAX_QUEUED_BYTES) return
    queued.push(entry)
    queuedBytes += entry.body.length
  }
  const connection = dial(url, {
    port: 'clients',
    credentials,
    onLoginNeeded: options.onLoginNeeded,
    heartbeats: true,
    onOpen: () => onHandshake?.(null),
    onLost: () => onLost?.(),
    onRefused: (why) => onHandshake?.(why),
    onMessage([number, delimiter, body, ...extraFrames]) {
      if (body !== undefined && extraFrames.length === 0 && number!.length === NUMBER_BYTES && delimiter!.length === 0)
        onReply(number!.readUIntBE(0, NUMBER_BYTES), body)
    },
    onRoom: writeQueued,
  })
  return {
    send(batch, body) {
      if (queued.length === 0 && canWrite()) write({ batch, body })
      else enqueue({ batch, body })
    },
    flush: () => connection.flushEagerly(),
    isConnected: () => connection.isOpen,
    close() {
      queued = []
      connection.close()
    },
  }
}
