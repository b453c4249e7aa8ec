/**
 * One ZMTP connection: handshake, messages in both directions, and checks that the other side is alive. Messages that
 * are sent together leave in one write.
 */

import type { Socket } from 'node:net'
import { LIMITS } from '../../../protocol/limits.ts'
import { everySecond } from '../../base/every-second.ts'
import { slackMs } from '../../base/own-slack.ts'
import { perProcess } from '../../base/per-process.ts'
import { ClusterCheck } from './cluster-check.ts'
import type { Framing } from './framing.ts'
import { type Handshake, KeyRefusal, type Side, shakeHands } from './handshake.ts'
import { Inlet } from './inlet.ts'
import { returnSpare, takeSpare } from './spares.ts'
import { COMMAND, type Frames, isPing, MORE, PING, pongTo, sizeOf } from './wire.ts'

export type PeerOptions = Side & {
  /** The largest frame that the other side may send. */
  frameBytes?: number | undefined
  /** Whether messages are written once per turn of the event loop, instead of after each event. */
  gathers?: boolean
  /** The address that this side has called. */
  url?: string
}

/** @param why a sentence about the other side, from a fixed set @param address null if it is not known */
export type OnFailed = (why: string, address: string | null) => void

export type PeerEvents = {
  /** The handshake has succeeded. */
  onOpen(peer: Peer): void
  /** The handshake has failed because of keys or the kind of port, on this side or the other. */
  onRefused?: ((why: string, address: string | null) => void) | undefined
  /** This side ends the connection for a cause that the other side has given, unless `onRefused` hears of it. */
  onFailed?: OnFailed | undefined
  /** The other side has named its cluster, or none. With a refusal, the connection does not open. */
  onNamed?: ((cluster: string, refusal: string | null) => void) | undefined
  /** The other side has left in the middle of the handshake. */
  onAbandoned?: ((address: string | null) => void) | undefined
  /** `hasMessage` has become true. */
  onReadable(peer: Peer): void
  /** The kernel has taken everything that was sent. */
  onDrained?: ((peer: Peer) => void) | undefined
  /** The connection has ended, or could not be made. Messages that arrived before can still be received. */
  onClose(peer: Peer, wasOpen: boolean): void
}

/**
 * The time for each of a handshake's few steps. On a busy machine all of them together take longer, and every attempt
 * that is given up makes it busier.
 */
const HANDSHAKE_MS = 5000
/** After this many seconds without any data, the other side counts as gone. */
const MAX_SILENT = 3
/**
 * The same limit while the other side has not read everything that was sent. It is probably busy then, and a PING would
 * be queued behind that data.
 */
const MAX_BUSY = 10
/** What a machine that is short of CPU time adds to these three limits. */
const extraSeconds = (): number => Math.round((5 * slackMs()) / 1000)
/** The number of bytes read ahead while no message is being received. */
const READ_AHEAD = 64 * 1024
/**
 * The maximum number of bytes given to the kernel at a time. The rest waits here, so that `givenAt` shows when the
 * other side has stopped reading.
 */
const WRITE_BYTES = 256 * 1024
/** By how much a whole message may exceed the limit for one frame, bytes. */
const AROUND_BYTES = 64 * 1024
const MESSAGE_FRAMES = 1000

/** With `gathers`, this many bytes are written at once instead of at the end of the turn. */
const MAX_GATHERED = 16 * 1024

/** Collects peers that have messages to write, and flushes all of them when `schedule` calls back. */
function createFlusher(schedule: (flush: () => void) => unknown): { add(peer: Peer): void; flushAll(): void } {
  const own = perProcess(() => ({ peers: [] as Peer[] }))
  const flushAll = (): void => {
    const sent = own.peers
    own.peers = []
    for (const peer of sent) peer.flush()
  }
  const add = (peer: Peer): void => {
    if (own.peers.push(peer) === 1) schedule(flushAll)
  }
  return { add, flushAll }
}

/** Also after the event's promise callbacks, which may send more. */
const afterEvent = createFlusher((flush) => queueMicrotask(() => process.nextTick(flush)))
const afterTurn = createFlusher((flush) => setImmediate(flush))

/** Writes the queued messages of all connections of this thread now. */
export function flushAllPeers(): void {
  afterEvent.flushAll()
  afterTurn.flushAll()
}

export class Peer {
  /** The identity of the other side; empty if it has none. */
  identity: Buffer = Buffer.alloc(0)
  /** The key that the other side has proved to have; null on a connection without keys. */
  publicKey: Buffer | null = null
  /** Whether the other side has said that it serves no client without a login. */
  needsLogin = false
  isOpen = false
  /** Bytes that the kernel has not taken yet. */
  unsent = 0
  /** When the write in progress began, by `performance.now`; infinity if there is none. */
  givenAt = Number.POSITIVE_INFINITY
  /** The address of the other side, if it made the connection. */
  readonly address: string | null
  readonly #socket: Socket
  readonly #maxBytes: number
  readonly #gathers: boolean
  readonly #events: PeerEvents
  readonly #inlet = new Inlet()
  readonly #clusterCheck: ClusterCheck
  readonly #handshake: Handshake
  readonly #handshakeTimer: NodeJS.Timeout
  /** Set by the handshake. */
  #framing!: Framing
  /** The frames so far of the message that is being read. */
  #frames: Buffer[] = []
  #frameBytes = 0
  /** The next message to be received. */
  #next: Buffer[] | null = null
  #out: Frames[] = []
  #isFlushing = false
  /** The size of the write in progress. */
  #given = 0
  /** The rest of packed messages whose beginning was given to the kernel. */
  #rest: Buffer | null = null
  /** The memory of the messages that are being written, if it is a spare. */
  #spare: Buffer | null = null
  #isClosing = false
  /** Whether the other side has begun a handshake that neither side has ended. */
  #isGreeting = false
  /** Input is ignored. This side only waits for the other side to close. */
  #isDone = false
  /** Whether the other side's version has PING. */
  #knowsPing = false
  /** The last PING received, until it is answered. */
  #question: Buffer | null = null
  #stopBeating: (() => void) | null = null
  #onHeard: (() => void) | null = null
  /** `#silent`: the number of seconds without any data. `#hasSpoken`: whether a message arrived in the last second. */
  #silent = 0
  #hasSpoken = false

  /** @param socket connected or connecting */
  constructor(
    socket: Socket,
    { frameBytes = LIMITS.frameBytes, gathers = false, url, ...side }: PeerOptions,
    events: PeerEvents,
  ) {
    this.#socket = socket
    this.address = socket.remoteAddress ?? null
    this.#maxBytes = frameBytes
    this.#gathers = gathers
    this.#events = events
    const handshakeMs = HANDSHAKE_MS + 1000 * extraSeconds()
    this.#handshakeTimer = setTimeout(() => {
      if (side.listens && !this.#isDone) this.fail(`it did not finish the handshake within ${handshakeMs / 1000} s`)
      else socket.destroy()
    }, handshakeMs).unref()
    socket.on('data', (chunk: Buffer) => this.take(chunk))
    socket.on('error', () => {})
    socket.on('close', () => this.#end())
    const write = (bytes: Uint8Array): void => {
      socket.write(bytes)
      this.#handshakeTimer.refresh()
    }
    const goOn = (): void => {
      if (!this.isOpen && this.#hears() && this.#shakeHands()) this.#readAhead()
    }
    this.#clusterCheck = new ClusterCheck(side, url ?? `a process on ${this.address}`)
    this.#handshake = shakeHands({ inlet: this.#inlet, write, goOn }, { ...side, cluster: this.#clusterCheck.named })
    this.#handshake.next()
  }

  /**
   * Checks every second that the other side is alive, and closes the connection after a long silence. It sends a PING
   * only if no message arrived in the last second.
   */
  beat(): void {
    if (!this.#knowsPing) return
    this.#stopBeating = everySecond(() => {
      const isBusy = this.unsent > 0
      if (++this.#silent > (isBusy ? MAX_BUSY : MAX_SILENT) + extraSeconds()) this.#socket.destroy()
      else if (!isBusy && !this.#hasSpoken) this.#command(PING)
      this.#hasSpoken = false
    })
  }

  /**
   * Tells the other side that this side is alive. Call it regularly while nothing is read, since the other side's PINGs
   * are not seen then.
   */
  ping(): void {
    if (this.#knowsPing) this.#command(PING)
  }

  /**
   * Sends a PING, and resolves when any bytes arrive; at once if the other side knows no PING. It rejects if the
   * connection is not open, or after `limitMs`. Only the last call is told of the bytes.
   */
  hear(limitMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const giveUp = (): void => reject(new Error('the other side is silent'))
      if (!this.isOpen) return giveUp()
      if (!this.#knowsPing) return resolve()
      this.#onHeard = resolve
      setTimeout(giveUp, limitMs).unref()
      this.ping()
    })
  }

  /** Sends a PING or PONG, unless the other side does not read, or packed messages are only partly written. */
  #command(body: Buffer): void {
    if (this.#rest === null && !this.#socket.writableNeedDrain) this.#socket.write(this.#framing.command(body))
  }

  /** Sends a message after all earlier ones. It is dropped if the connection is not open. */
  send(frames: Frames): void {
    if (!this.isOpen) return
    this.#out.push(frames)
    this.unsent += sizeOf(frames)
    if (this.givenAt !== Number.POSITIVE_INFINITY) return
    if (!this.#isFlushing) this.#flushLater()
    else if (this.#gathers && this.unsent >= MAX_GATHERED) this.flush()
  }

  #flushLater(): void {
    this.#isFlushing = true
    if (this.#gathers) afterTurn.add(this)
    else afterEvent.add(this)
  }

  get hasMessage(): boolean {
    return this.#next !== null
  }

  /** Returns the next message. Check `hasMessage` first. */
  receive(): Buffer[] {
    const message = this.#next!
    this.#next = this.#read()
    if (this.#next === null && this.#socket.isPaused()) this.#socket.resume()
    return message
  }

  /** Closes the connection. @param lingerMs the time allowed for sending what is queued */
  close(lingerMs = 0): void {
    this.#isGreeting = false
    if (lingerMs === 0) return void this.#socket.destroy()
    this.#isClosing = true
    setTimeout(() => this.#socket.destroy(), lingerMs).unref()
    if (this.unsent === 0) this.#hangUp()
  }

  /** Closes the connection at once, and reports why. */
  fail(why: string): void {
    if (!this.#socket.destroyed) this.#events.onFailed?.(why, this.address)
    this.close()
  }

  /**
   * Ends the connection but goes on reading. If this side closed with unread input, the kernel would discard bytes that
   * are still on their way to the other side.
   */
  #hangUp(): void {
    this.#isDone = true
    this.#socket.end()
    this.#socket.resume()
  }

  /** Takes received bytes. The caller must not use them afterwards. */
  take(chunk: Buffer): void {
    if (!this.#hears()) return
    this.#inlet.add(chunk)
    if (this.isOpen || this.#shakeHands()) this.#readAhead()
    // A handshake that waits for the check of a login reads nothing meanwhile.
    else if (this.#inlet.length > 2 * READ_AHEAD) this.fail('it sends too much during the handshake')
  }

  /** Takes received bytes, whose memory the caller may use again afterwards. */
  copy(chunk: Buffer): void {
    if (!this.isOpen) return this.take(Buffer.from(chunk))
    if (!this.#hears()) return
    this.#inlet.borrow(chunk)
    try {
      this.#readAhead()
    } finally {
      this.#inlet.giveBack()
    }
  }

  /** Notes that bytes have arrived. @returns whether they are to be read */
  #hears(): boolean {
    this.#silent = 0
    this.#onHeard?.()
    this.#onHeard = null
    // After a violation, Node still delivers what it had buffered. That must not be read as if nothing were missing.
    return !this.#isDone && !this.#socket.destroyed
  }

  #readAhead(): void {
    if (this.#next !== null) {
      if (this.#inlet.length > READ_AHEAD) this.#socket.pause()
      return
    }
    this.#next = this.#read()
    if (this.#next !== null) this.#events.onReadable(this)
  }

  /** Continues the handshake. @returns whether it is complete */
  #shakeHands(): boolean {
    try {
      const { done, value } = this.#handshake.next()
      this.#isGreeting = !done
      if (!done) return false
      this.#framing = value.framing
      this.#knowsPing = value.knowsPing
      this.identity = value.identity
      this.publicKey = value.publicKey
      this.needsLogin = value.isClosed === true
      const refusal = this.#clusterCheck.begin(value.cluster ?? '', () => this.close())
      this.#events.onNamed?.(value.cluster ?? '', refusal)
      if (refusal !== null) {
        this.#hangUp()
        return false
      }
    } catch (error) {
      const { onRefused, onFailed } = this.#events
      const report = error instanceof KeyRefusal ? (onRefused ?? onFailed) : onFailed
      this.#isGreeting = false
      report?.((error as Error).message, this.address)
      // The other side must be able to read why.
      this.#hangUp()
      return false
    }
    clearTimeout(this.#handshakeTimer)
    this.isOpen = true
    this.#events.onOpen(this)
    return true
  }

  #read(): Buffer[] | null {
    try {
      return this.#readMessage()
    } catch (error) {
      this.fail((error as Error).message)
      return null
    } finally {
      // Only the last of several PINGs is answered.
      if (this.#question !== null) this.#command(pongTo(this.#question))
      this.#question = null
    }
  }

  /**
   * Reads the next message; null if it is not complete.
   * @throws if the other side violates the protocol or its limits
   */
  #readMessage(): Buffer[] | null {
    for (;;) {
      const frame = this.#framing.frame(this.#maxBytes)
      if (frame === null) return null
      const { flags } = this.#framing
      if ((flags & COMMAND) !== 0) {
        if (isPing(frame)) this.#question = frame
        continue
      }
      this.#frames.push(frame)
      this.#frameBytes += frame.length
      if (this.#frameBytes > this.#maxBytes + AROUND_BYTES)
        throw new Error(`it sent a message of more than ${this.#maxBytes + AROUND_BYTES} bytes`)
      if (this.#frames.length > MESSAGE_FRAMES)
        throw new Error(`it sent a message of more than ${MESSAGE_FRAMES} frames`)
      if ((flags & MORE) !== 0) continue
      const message = this.#frames
      this.#hasSpoken = true
      this.#frames = []
      this.#frameBytes = 0
      return message
    }
  }

  /** Writes queued messages now, instead of at the end of the event or turn. */
  flush(): void {
    if (this.#isFlushing) this.#write()
    this.#isFlushing = false
  }

  /** As `flush`, but also after a write whose end Node has not reported, because promise callbacks still run. */
  flushEagerly(): void {
    this.flush()
    if (!this.isOpen || this.#out.length === 0 || this.#rest !== null || this.#socket.writableLength > 0) return
    const size = this.unsent - this.#given
    this.unsent = this.#given
    this.#socket.write(this.#framing.pack(this.#out.splice(0), size, null))
  }

  #write(): void {
    if (!this.isOpen) return
    const bytes = this.#rest ?? this.#pack()
    const piece = bytes.length > WRITE_BYTES ? bytes.subarray(0, WRITE_BYTES) : bytes
    this.#rest = piece === bytes ? null : bytes.subarray(WRITE_BYTES)
    this.givenAt = performance.now()
    this.#given = piece.length
    this.#socket.write(piece, this.#written)
  }

  /** Packs as many queued messages as are written at once. */
  #pack(): Buffer {
    let messages = this.#out
    let size = this.unsent
    if (size <= WRITE_BYTES) this.#out = []
    else {
      let count = 0
      for (size = 0; count < messages.length && size < WRITE_BYTES; count++) size += sizeOf(messages[count]!)
      this.#out = messages.slice(count)
      messages = messages.slice(0, count)
    }
    this.#spare = takeSpare(size)
    const bytes = this.#framing.pack(messages, size, this.#spare)
    this.unsent += bytes.length - size
    return bytes
  }

  readonly #written = (): void => {
    // This may also be called when the connection has just ended.
    if (!this.isOpen || this.#socket.destroyed) return
    this.givenAt = Number.POSITIVE_INFINITY
    this.unsent -= this.#given
    if (this.#rest === null) this.#returnSpare()
    if (this.#rest !== null || this.#out.length > 0) this.#write()
    else if (this.#isClosing) this.#hangUp()
    else this.#events.onDrained?.(this)
  }

  #returnSpare(): void {
    if (this.#spare !== null) returnSpare(this.#spare)
    this.#spare = null
  }

  #end(): void {
    this.#returnSpare()
    clearTimeout(this.#handshakeTimer)
    this.#stopBeating?.()
    this.#clusterCheck.end()
    if (this.#isGreeting) this.#events.onAbandoned?.(this.address)
    const wasOpen = this.isOpen
    this.isOpen = false
    this.unsent = 0
    this.givenAt = Number.POSITIVE_INFINITY
    this.#events.onClose(this, wasOpen)
  }
}
