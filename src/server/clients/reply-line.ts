/**
 * The queue of replies to one broker. A reply is encoded only when there is room to send it. Until then, only its
 * answers are in memory, and many replies share the same answer. So if one event answers thousands of large requests,
 * their replies neither fill the memory nor block the event loop.
 */
import type { Connection, Frames } from '../../platform/net/zmtp/zmtp.ts'

export type ReplyLine = {
  /** The number of replies that are not encoded yet. */
  readonly length: number
  /**
   * Adds a reply.
   * @param make encodes the reply when it is its turn. It is called exactly once, even if the connection is gone.
   */
  add(make: () => Frames): void
  /** Call this when there may be room again. */
  goOn(): void
  /** Encodes all remaining replies, even if they cannot be sent. */
  close(): void
}

/** After this many encoded bytes, the next reply waits for the next turn of the event loop. */
const BYTES_PER_TURN = 1 << 20
/** While the connection has this many unsent bytes, no reply is encoded. */
const MAX_UNSENT = 1 << 20

export function createReplyLine(out: Pick<Connection, 'send' | 'unsent'>): ReplyLine {
  let line: (() => Frames)[] = []
  let made = 0
  let isClosed = false

  const isOpen = (): boolean => isClosed || (out.unsent < MAX_UNSENT && made < BYTES_PER_TURN)
  const nextTurn = (): void => {
    made = 0
    goOn()
  }
  const send = (make: () => Frames): void => {
    const frames = make()
    if (made === 0) setImmediate(nextTurn)
    for (const frame of frames) made += frame.length
    out.send(frames)
  }
  const goOn = (): void => {
    let taken = 0
    while (taken < line.length && isOpen()) send(line[taken++]!)
    if (taken > 0) line = line.slice(taken)
  }
  return {
    get length() {
      return line.length
    },
    add(make) {
      if (line.length === 0 && isOpen()) send(make)
      else line.push(make)
    },
    goOn,
    close() {
      isClosed = true
      goOn()
    },
  }
}
