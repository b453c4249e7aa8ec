/** ZMTP 3, the protocol of ZeroMQ on a TCP connection: greeting, commands and frames as bytes (rfc.zeromq.org/spec/23). */

export type Frames = readonly Uint8Array[]

/** The kinds of sockets used here, and the kinds that may connect to them. */
const PEERS = { ROUTER: ['REQ', 'DEALER', 'ROUTER'], DEALER: ['REP', 'DEALER', 'ROUTER'] }
export type Kind = keyof typeof PEERS

/** All kinds of sockets, in the order of their numbers in ZMTP 2.0. */
export const SOCKET_TYPES = 'PAIR PUB SUB REQ REP DEALER ROUTER PULL PUSH XPUB XSUB'.split(' ')

/** Flags of a frame. */
export const MORE = 1
const LONG = 2
export const COMMAND = 4

export const GREETING_BYTES = 64
/** A greeting begins with a signature of this size, followed by the major and the minor version. */
export const SIGNATURE_BYTES = 10
const VERSION_AT = 10
export const MECHANISM_AT = 12
const AS_SERVER_AT = 32

/** No security, or keys. */
export type Mechanism = 'NULL' | 'CURVE'

/** The part of a greeting that is the same for all mechanisms: the signature and version 3.1. */
export const GREETING_START = Buffer.of(0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 1)

/** The first bytes that each side sends. */
export function greeting(mechanism: Mechanism, asServer = false): Buffer {
  const bytes = Buffer.concat([GREETING_START, Buffer.from(mechanism)], GREETING_BYTES)
  bytes[AS_SERVER_AT] = Number(asServer)
  return bytes
}

/** @throws unless a greeting of version 3 or later has one of the two mechanisms */
export function mechanismOf(greeting: Buffer): Mechanism {
  const [mechanism] = greeting.toString('latin1', MECHANISM_AT, AS_SERVER_AT).split('\0')
  if (mechanism === 'NULL' || mechanism === 'CURVE') return mechanism
  const name = mechanism === 'PLAIN' || mechanism === 'GSSAPI' ? mechanism : 'unknown'
  throw new Error(`its security mechanism is ${name}; only NULL and CURVE are supported`)
}

/** Whether the other side's version has PING, which version 3.1 introduced. */
export const hasPing = (greeting: Buffer): boolean => greeting[VERSION_AT]! > 3 || greeting[VERSION_AT + 1]! > 0

/**
 * What a side says about itself at the end of the handshake.
 * @param identity at most 255 characters of Latin-1
 * @param isBulk see encrypted.ts
 * @param port the kind of port that this side is, or means to reach; see ports.ts
 */
export const writeProperties = (kind: Kind, identity = '', isBulk = false, port?: string): Buffer =>
  Buffer.concat([
    property('Socket-Type', kind),
    property('Identity', identity),
    isBulk ? property('X-Bulk', '1') : EMPTY,
    port === undefined ? EMPTY : property('X-Port', port),
  ])

const property = (name: string, value: string): Buffer => Buffer.concat([text(name), Buffer.of(0, 0, 0), text(value)])

/** `type` and `port` are null if the other side does not name them. */
export type Properties = { type: string | null; identity: Buffer; isBulk: boolean; port: string | null }

/** Reads the other side's properties. @throws if they are malformed */
export function readProperties(body: Buffer): Properties {
  const found: Properties = { type: null, identity: EMPTY, isBulk: false, port: null }
  for (let at = 0; at < body.length; ) {
    const name = at + 1
    const value = name + body[at]! + 4
    at = value > body.length ? value : value + body.readUInt32BE(value - 4)
    if (at > body.length) throw new Error('a property in its handshake ends too early')
    const property = body.toString('latin1', name, value - 4).toLowerCase()
    if (property === 'socket-type') found.type = body.toString('latin1', value, at)
    else if (property === 'x-bulk') found.isBulk = true
    else if (property === 'x-port') found.port = body.toString('latin1', value, at)
    // An identity that is too long counts as none, so that it does not travel with every request.
    else if (property === 'identity' && at - value <= LONGEST_IDENTITY)
      found.identity = Buffer.from(body.subarray(value, at))
  }
  return found
}

/** Why a socket of this type cannot talk to one of ours; null if it can. Like libzmq, it takes one that names no type. */
export function misfitOf(type: string | null, kind: Kind): string | null {
  if (type === null || PEERS[kind].includes(type)) return null
  const name = SOCKET_TYPES.includes(type) ? type : 'unknown'
  return `its socket type is ${name}, but a ${kind} talks only to ${PEERS[kind].join(', ')}`
}

/**
 * The command that asks whether the other side is alive. Its time to live is 0, since the answer does not depend on it.
 */
export const PING = commandBody('PING', Buffer.alloc(2))

/** Whether a command is a PING. */
export const isPing = (body: Buffer): boolean => body[0] === 4 && body[1] === 0x50 && body[2] === 0x49

/** The answer to a PING, with the context that the PING contains. */
export const pongTo = (body: Buffer): Buffer => commandBody('PONG', body.subarray(7, 7 + 16))

export const nameOf = (body: Buffer): string => body.toString('latin1', 1, 1 + (body[0] ?? 0))

export function commandBody(name: string, ...parts: Buffer[]): Buffer {
  return Buffer.concat([text(name), ...parts])
}

export function commandFrame(body: Buffer): Buffer {
  const frame = pack([[body]], sizeOf([body]))
  frame[0]! |= COMMAND
  return frame
}

/** A text with its length in one byte. */
export function text(value: string): Buffer {
  return Buffer.concat([Buffer.of(value.length), Buffer.from(value, 'latin1')])
}

/** The number of bytes that a message takes on the wire. */
export function sizeOf(frames: Frames): number {
  let size = 0
  for (const { length } of frames) size += length + (length > 255 ? 9 : 2)
  return size
}

/** The flags of a long frame and its size. */
export const LONG_HEAD = 9

export function writeLongHead(out: Buffer, at: number, flags: number, size: number): void {
  out[at] = flags | LONG
  out.writeUInt32BE(0, at + 1)
  out.writeUInt32BE(size, at + 5)
}

/**
 * Encodes messages.
 * @param size the size of all of them, by `sizeOf`
 * @param room the number of bytes before them, which the caller fills
 */
export function pack(messages: readonly Frames[], size: number, room = 0): Buffer {
  const out = Buffer.allocUnsafe(room + size)
  let at = room
  for (const frames of messages) {
    const last = frames.length - 1
    for (let i = 0; i <= last; i++) {
      const frame = frames[i]!
      const more = i < last ? MORE : 0
      if (frame.length > 255) {
        writeLongHead(out, at, more, frame.length)
        at += LONG_HEAD
      } else {
        out[at] = more
        out[at + 1] = frame.length
        at += 2
      }
      out.set(frame, at)
      at += frame.length
    }
  }
  return out
}

export const LONGEST_IDENTITY = 255

/** The maximum number of received pieces that are kept separately until a frame is complete. */
const MAX_PIECES = 256

export const tooLarge = (most: number): RangeError => new RangeError(`it sent a frame of more than ${most} bytes`)

/** Collects received bytes and finds the frames in them. */
export class Inlet {
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0
  /** Pieces received after `#bytes`. They are joined to it when a frame needs them. */
  #later: Buffer[] = []
  #laterBytes = 0
  /** The flags of the frame that was read last. */
  flags = 0

  /** The number of bytes that are not read yet. */
  get length(): number {
    return this.#bytes.length - this.#at + this.#laterBytes
  }

  add(chunk: Buffer): void {
    if (this.#at === this.#bytes.length && this.#later.length === 0) {
      this.#bytes = chunk
      this.#at = 0
      return
    }
    this.#later.push(chunk)
    this.#laterBytes += chunk.length
    // Each piece takes hundreds of bytes of memory in addition to its content.
    if (this.#later.length > MAX_PIECES) this.#later = [Buffer.concat(this.#later)]
  }

  /** Like `take`, but the bytes stay unread. */
  peek(size: number): Buffer | null {
    return this.#has(size) ? this.#bytes.subarray(this.#at, this.#at + size) : null
  }

  /** Returns the next `size` bytes, or null if there are fewer. */
  take(size: number): Buffer | null {
    if (!this.#has(size)) return null
    this.#at += size
    return this.#bytes.subarray(this.#at - size, this.#at)
  }

  /** Returns the next frame, or null if it is not complete. @throws {RangeError} if it has more than `most` bytes */
  frame(most: number): Buffer | null {
    if (!this.#has(2)) return null
    const flags = this.#bytes[this.#at]!
    const head = (flags & LONG) === 0 ? 2 : 9
    if (!this.#has(head)) return null
    let size = this.#bytes[this.#at + 1]!
    if (head === 9) {
      size = this.#bytes.readUInt32BE(this.#at + 5)
      if (this.#bytes.readUInt32BE(this.#at + 1) > 0) size = Number.POSITIVE_INFINITY
    }
    if (size > most) throw tooLarge(most)
    if (!this.#has(head + size)) return null
    this.flags = flags
    this.#at += head + size
    if (size === 0) return EMPTY
    const frame = this.#bytes.subarray(this.#at - size, this.#at)
    const { length } = this.#bytes
    // An idle connection must not keep its last message in memory.
    if (this.#at === length) {
      this.#bytes = EMPTY
      this.#at = 0
    }
    // A small frame is copied, so that keeping it does not keep everything that arrived with it.
    return length > MAX_KEPT && size < length >> 1 ? Buffer.from(frame) : frame
  }

  #has(size: number): boolean {
    if (this.#bytes.length - this.#at >= size) return true
    if (this.length < size) return false
    this.#bytes = Buffer.concat([this.#bytes.subarray(this.#at), ...this.#later])
    this.#at = 0
    this.#later = []
    this.#laterBytes = 0
    return true
  }
}

/** How frames travel after the handshake. The results of `pack` and `command` must be written in the order of the calls. */
export type Framing = Pick<Inlet, 'frame' | 'flags'> & {
  pack(messages: readonly Frames[], size: number): Buffer
  command(body: Buffer): Buffer
}

export class PlainFraming implements Framing {
  readonly pack = pack
  readonly command = commandFrame
  readonly #received: Inlet

  constructor(received: Inlet) {
    this.#received = received
  }

  get flags(): number {
    return this.#received.flags
  }

  frame(most: number): Buffer | null {
    return this.#received.frame(most)
  }
}

const EMPTY = Buffer.alloc(0)
/** The largest buffer that a small frame may keep in memory. */
const MAX_KEPT = 4 * 1024
