/**
 * A queue for all messages sent on a socket. zeromq.js allows only one unfinished `send` at a time; a second one fails
 * with EBUSY. Most sends finish at once, so the queue sends without pauses and waits only after EBUSY.
 */
import type { MessageLike, Socket, Writable } from 'zeromq'

export type Frames = MessageLike[]

export type SocketWriterOptions = {
  /** The maximum length of this queue; the socket has another one. Default 10,000. */
  maxQueued?: number
}

type Sending = Socket & Writable<Frames>

export class SocketWriter {
  readonly #socket: Sending
  readonly #maxQueued: number
  #queue: Frames[] = []
  /** The index of the first message in the queue that is not sent yet. */
  #head = 0
  /**
   * The number of sends whose promises are pending. There can be several within one turn of the event loop, but only
   * the last can be unfinished.
   */
  #unsettled = 0
  #last: Promise<void> = Promise.resolve()
  #waiting = false
  #closed = false
  #drainers: (() => void)[] = []

  constructor(socket: Sending, options: SocketWriterOptions = {}) {
    this.#socket = socket
    this.#maxQueued = options.maxQueued ?? 10_000
  }

  /** The number of queued messages, including one that the socket is still sending. */
  get queued(): number {
    return this.#queue.length - this.#head + (this.#unsettled > 0 ? 1 : 0)
  }

  /**
   * Sends a message, in order. The caller must not change the frames afterwards, because ZeroMQ does not copy larger
   * buffers.
   * @returns false if the queue is full or the writer is closed; then the message is not sent
   */
  send(frames: Frames): boolean {
    if (this.#closed) return false
    const waiting = this.#queue.length - this.#head
    if (waiting === 0 && this.#trySend(frames)) return true
    if (waiting >= this.#maxQueued) return false
    this.#queue.push(frames)
    this.#wait()
    return true
  }

  /** Resolves when the queue is empty or the writer is closed. */
  drained(): Promise<void> {
    if (this.#closed || this.queued === 0) return Promise.resolve()
    return new Promise((resolve) => this.#drainers.push(resolve))
  }

  /** Discards the queue. The caller must close the socket. */
  close(): void {
    this.#closed = true
    this.#queue = []
    this.#head = 0
    this.#releaseDrainers()
  }

  /** @returns false if the socket is still busy with an earlier message */
  #trySend(frames: Frames): boolean {
    try {
      this.#last = this.#socket.send(frames)
    } catch (error) {
      // After any other error, the message is dropped.
      return (error as NodeJS.ErrnoException).code !== 'EBUSY'
    }
    this.#unsettled++
    this.#last.then(this.#settle, this.#settle)
    return true
  }

  readonly #settle = (): void => {
    this.#unsettled--
    if (this.queued === 0) this.#releaseDrainers()
  }

  #wait(): void {
    if (this.#waiting) return
    this.#waiting = true
    this.#last.then(this.#pump, this.#pump)
  }

  readonly #pump = (): void => {
    this.#waiting = false
    while (this.#head < this.#queue.length && this.#trySend(this.#queue[this.#head]!)) this.#head++
    if (this.#head === this.#queue.length || this.#head > 1000) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
    if (this.#queue.length > 0) this.#wait()
    else if (this.queued === 0) this.#releaseDrainers()
  }

  #releaseDrainers(): void {
    const released = this.#drainers
    this.#drainers = []
    for (const release of released) release()
  }
}
