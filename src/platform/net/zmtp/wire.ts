/** ZMTP 3, the protocol of ZeroMQ on a TCP connection: greeting, commands and frames as bytes (rfc.zeromq.org/spec/23). */

import { readClusterName } from '../../../protocol/belonging.ts'

export type Frames = readonly Uint8Array[]

/** The kinds of sockets used here, and the kinds that may connect to them. */
const PEERS = { ROUTER: ['REQ', 'DEALER', 'ROUTER'], DEALER: ['REP', 'DEALER', 'ROUTER'] }
export type Kind = keyof typeof PEERS

/** All kinds of sockets, in the order of their numbers in ZMTP 2.0. */
export const SOCKET_TYPES = 'PAIR PUB SUB REQ REP DEALER ROUTER PULL PUSH XPUB XSUB'.split(' ')

/** Flags of a frame. */
export const MORE = 1
export const LONG = 2
export const COMMAND = 4

const EMPTY = Buffer.alloc(0)

export const GREETING_BYTES = 64
/** A greeting begins with a signature of this size, followed by the major and the minor version. */
export const SIGNATURE_BYTES = 10
const VERSION_AT = 10
export const MECHANISM_AT = 12
const AS_SERVER_AT = 32

/** No security, a login, or keys. */
export type Mechanism = 'NULL' | 'PLAIN' | 'CURVE'

/** The part of a greeting that is the same for all mechanisms: the signature and version 3.1. */
export const GREETING_START = Buffer.of(0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 1)

/** The first bytes that each side sends. */
export function greeting(mechanism: Mechanism, asServer = false): Buffer {
  const bytes = Buffer.concat([GREETING_START, Buffer.from(mechanism)], GREETING_BYTES)
  bytes[AS_SERVER_AT] = Number(asServer)
  return bytes
}

/** @throws unless a greeting of version 3 or later has a mechanism that this side takes */
export function mechanismOf(greeting: Buffer, takesLogins: boolean): Mechanism {
  const [mechanism] = greeting.toString('latin1', MECHANISM_AT, AS_SERVER_AT).split('\0')
  if (mechanism === 'NULL' || mechanism === 'CURVE' || (mechanism === 'PLAIN' && takesLogins)) return mechanism
  const name = mechanism === 'PLAIN' || mechanism === 'GSSAPI' ? mechanism : 'unknown'
  throw new Error(`its security mechanism is ${name}; only NULL and CURVE are supported`)
}

/** Whether the other side's version has PING, which version 3.1 introduced. */
export const hasPing = (greeting: Buffer): boolean => greeting[VERSION_AT]! > 3 || greeting[VERSION_AT + 1]! > 0

/**
 * What a side says about itself at the end of the handshake.
 * @param identity at most 255 characters of Latin-1
 * @param packs see encrypted.ts
 * @param port the kind of port that this side is, or means to reach; see ports.ts
 * @param cluster see own-cluster.ts
 */
export const writeProperties = (kind: Kind, identity = '', packs = false, port?: string, cluster = ''): Buffer =>
  Buffer.concat([
    property('Socket-Type', kind),
    property('Identity', identity),
    packs ? property('X-Pack', '1') : EMPTY,
    port === undefined ? EMPTY : property('X-Port', port),
    cluster === '' ? EMPTY : property('X-Cluster', cluster),
  ])

/** A broker tells a client without a login that its requests will be refused. */
export const closedProperty = (): Buffer => property('X-Closed', '1')

/** See `ActingKey`. */
export const userProperty = (user: string): Buffer => property('X-User', Buffer.from(user).toString('latin1'))

const property = (name: string, value: string): Buffer => Buffer.concat([text(name), Buffer.of(0, 0, 0), text(value)])

/** `type` and `port` are null if the other side does not name them. */
export type Properties = {
  type: string | null
  identity: Buffer
  packs: boolean
  port: string | null
  cluster?: string
  isClosed?: true
  user?: string
}

/** Reads the other side's properties. @throws if they are malformed */
export function readProperties(body: Buffer): Properties {
  const found: Properties = { type: null, identity: EMPTY, packs: false, port: null }
  for (let at = 0; at < body.length;) {
    const name = at + 1
    const value = name + body[at]! + 4
    at = value > body.length ? value : value + body.readUInt32BE(value - 4)
    if (at > body.length) throw new Error('a property in its handshake ends too early')
    const property = body.toString('latin1', name, value - 4).toLowerCase()
    if (property === 'socket-type') found.type = body.toString('latin1', value, at)
    else if (property === 'x-pack') found.packs = true
    else if (property === 'x-closed') found.isClosed = true
    else if (property === 'x-user') found.user = body.toString('utf8', value, at)
    else if (property === 'x-port') found.port = body.toString('latin1', value, at)
    else if (property === 'x-cluster') found.cluster = readClusterName(body.toString('latin1', value, at))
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
 * @param spare memory for the result, which is used if it is large enough
 */
export function pack(messages: readonly Frames[], size: number, room = 0, spare: Buffer | null = null): Buffer {
  const fits = spare !== null && room + size <= spare.length
  const out = fits ? spare.subarray(0, room + size) : Buffer.allocUnsafe(room + size)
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
