/** Finds the frames in what a client sends, and makes those of a message. */
import { refuse } from './refusal.ts'

export const PROTOCOL_HEADER: Buffer = Buffer.from('AMQP\0\0\x09\x01', 'latin1')
export const FRAME = { method: 1, header: 2, body: 3, heartbeat: 8 } as const

const HEAD_BYTES = 7
const END = 0xce
const END_BYTE = Buffer.of(END)
const BASIC_CLASS = 60
/** A content header begins with the class, a weight and the size of the body. */
const SIZES_BYTES = 12

export type Frame = { type: number; channel: number; payload: Buffer }

export class FrameReader {
  #bytes: Buffer = Buffer.alloc(0)
  /** They are joined only when a frame is complete, so that one which trickles in is not copied again and again. */
  #later: Buffer[] = []
  #length = 0

  /** The bytes that have arrived and are not taken. */
  get length(): number {
    return this.#length
  }

  add(chunk: Buffer): void {
    if (this.#length === 0) this.#bytes = chunk
    // Each piece takes far more memory than a byte.
    else if (this.#later.push(chunk) > 256) this.#later = [Buffer.concat(this.#later)]
    this.#length += chunk.length
  }

  /** @returns null if fewer bytes have arrived */
  take(count: number): Buffer | null {
    if (!this.#has(count)) return null
    const taken = this.#bytes.subarray(0, count)
    this.#bytes = this.#bytes.subarray(count)
    this.#length -= count
    return taken
  }

  /** @param most the agreed size of a frame  @returns null until the next frame is complete  @throws {Refusal} */
  next(most: number): Frame | null {
    if (!this.#has(HEAD_BYTES)) return null
    const size = this.#bytes.readUInt32BE(3)
    // Some clients count only the payload, and RabbitMQ lets them.
    if (size > most) refuse('FRAME_ERROR', `a frame has ${size} bytes, and may have at most ${most}`)
    const frame = this.take(HEAD_BYTES + size + 1)
    if (frame === null) return null
    if (frame.at(-1) !== END) refuse('FRAME_ERROR', 'a frame does not end where its size says')
    return { type: frame[0]!, channel: frame.readUInt16BE(1), payload: frame.subarray(HEAD_BYTES, -1) }
  }

  #has(count: number): boolean {
    if (this.#length < count) return false
    if (this.#bytes.length === 0 && count > 0) this.#bytes = this.#later.shift()!
    if (this.#bytes.length < count) this.#join(count)
    return true
  }

  /** Copies only the first `count` bytes. The frames after them are read where they have arrived. */
  #join(count: number): void {
    const joined = Buffer.allocUnsafe(count)
    for (let filled = this.#bytes.copy(joined); filled < count;) {
      const chunk = this.#later[0]!
      const copied = chunk.copy(joined, filled)
      if (copied === chunk.length) this.#later.shift()
      else this.#later[0] = chunk.subarray(copied)
      filled += copied
    }
    this.#bytes = joined
  }
}

function head(type: number, channel: number, size: number, more = 0): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + more).fill(0)
  bytes[0] = type
  bytes.writeUInt16BE(channel, 1)
  bytes.writeUInt32BE(size, 3)
  return bytes
}

export const HEARTBEAT_FRAME: Buffer = Buffer.concat([head(FRAME.heartbeat, 0, 0), END_BYTE])

/** The size of the body that a content header announces, or 0 if the header is too short. */
export const announcedBytes = (payload: Buffer): number =>
  payload.length < SIZES_BYTES ? 0 : payload.readUInt32BE(4) * 2 ** 32 + payload.readUInt32BE(8)

/** @returns the size of the body, and a copy of the properties  @throws {Refusal} */
export function readContentHeader(payload: Buffer): { size: number; properties: Buffer } {
  if (payload.length < SIZES_BYTES || payload.readUInt16BE(0) !== BASIC_CLASS)
    refuse('UNEXPECTED_FRAME', 'expected the content header of basic.publish')
  return { size: announcedBytes(payload), properties: Buffer.from(payload.subarray(SIZES_BYTES)) }
}

/** The frames that follow a method with content, in pieces. The body is not copied. */
export function contentFrames(channel: number, properties: Buffer, body: Buffer, frameBytes: number): Buffer[] {
  const header = head(FRAME.header, channel, SIZES_BYTES + properties.length, SIZES_BYTES)
  header.writeUInt16BE(BASIC_CLASS, HEAD_BYTES)
  header.writeUInt32BE(body.length, HEAD_BYTES + 8)
  const pieces = [header, properties, END_BYTE]
  const most = frameBytes - HEAD_BYTES - 1
  for (let at = 0; at < body.length; at += most) {
    const part = body.subarray(at, at + most)
    pieces.push(head(FRAME.body, channel, part.length), part, END_BYTE)
  }
  return pieces
}
