/** The connection to one broker. Messages are frames `[batch number, '', body]`; a reply has the same first two frames. */

import type { Credentials } from '../../platform/keys/pair.ts'
import { dial } from '../../platform/net/zmtp/zmtp.ts'

export type LinkOptions = {
  credentials?: Credentials | undefined
  /** Called after each handshake that decides about the key: with the reason for a refusal, or null. */
  onHandshake?(refusal: string | null): void
  /** Called when the connection has ended. */
  onLost?(): void
  /** Whether any call still waits for this batch. Queued batches that nobody waits for are not sent. */
  isWanted(batch: number): boolean
  /** Called with each reply and the number of its batch. */
  onReply(batch: number, body: Buffer): void
}

export type BrokerLink = {
  send(batch: number, body: Uint8Array): void
  /** Writes what was sent now, instead of at the end of the event. */
  flush(): void
  isConnected(): boolean
  close(): void
}

type Waiting = { batch: number; body: Uint8Array }

const EMPTY = Buffer.alloc(0)
const NUMBER_BYTES = 6
/** The most bytes to hand to the connection in advance. Further batches wait here, where they can still be dropped. */
const MAX_UNSENT = 256 * 1024
/** The most bytes to queue for a broker that accepts none. Further batches are dropped, and sent again like lost ones. */
const MAX_BYTES = 64 << 20
const MIN_PRUNE_LENGTH = 64

export function connectBroker(url: string, options: LinkOptions): BrokerLink {
  const { credentials, onHandshake, onLost, isWanted, onReply } = options
  let waiting: Waiting[] = []
  let bytes = 0
  /** At this queue length, batches that nobody waits for are removed: their calls were aborted or sent again. */
  let pruneAtLength = MIN_PRUNE_LENGTH

  const isOpen = (): boolean => connection.isOpen && connection.unsent < MAX_UNSENT
  const write = ({ batch, body }: Waiting): void => {
    const number = Buffer.allocUnsafe(NUMBER_BYTES)
    number.writeUIntBE(batch, 0, NUMBER_BYTES)
    connection.send([number, EMPTY, body])
  }
  const dropUnwanted = (): void => {
    waiting = waiting.filter(({ batch }) => isWanted(batch))
    bytes = waiting.reduce((sum, { body }) => sum + body.length, 0)
  }
  const goOn = (): void => {
    if (waiting.length === 0) return
    dropUnwanted()
    let sent = 0
    for (; sent < waiting.length && isOpen(); sent++) {
      write(waiting[sent]!)
      bytes -= waiting[sent]!.body.length
    }
    waiting = waiting.slice(sent)
    pruneAtLength = Math.max(MIN_PRUNE_LENGTH, 2 * waiting.length)
  }
  const wait = (one: Waiting): void => {
    if (waiting.length >= pruneAtLength || bytes + one.body.length > MAX_BYTES) {
      dropUnwanted()
      pruneAtLength = Math.max(MIN_PRUNE_LENGTH, 2 * waiting.length)
    }
    if (bytes + one.body.length > MAX_BYTES) return
    waiting.push(one)
    bytes += one.body.length
  }
  const connection = dial(url, {
    port: 'clients',
    credentials,
    heartbeats: true,
    onOpen: () => onHandshake?.(null),
    onLost: () => onLost?.(),
    onRefused: (why) => onHandshake?.(why),
    onMessage([number, delimiter, body, ...more]) {
      if (body !== undefined && more.length === 0 && number!.length === NUMBER_BYTES && delimiter!.length === 0)
        onReply(number!.readUIntBE(0, NUMBER_BYTES), body)
    },
    onRoom: goOn,
  })
  return {
    send(batch, body) {
      if (waiting.length === 0 && isOpen()) write({ batch, body })
      else wait({ batch, body })
    },
    flush: () => connection.flushEagerly(),
    isConnected: () => connection.isOpen,
    close() {
      waiting = []
      connection.close()
    },
  }
}
