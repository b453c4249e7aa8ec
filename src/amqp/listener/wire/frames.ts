/** Finds the frames in what a client sends, and writes those of a message. */
import { uint32At } from '../../../protocol/bytes.ts'
import { refuse } from './refusal.ts'

export const PROTOCOL_HEADER: Buffer = Buffer.from('AMQP\0\0\x09\x01', 'latin1')
export const FRAME = { method: 1, header: 2, body: 3, heartbeat: 8 } as const

const HEAD_BYTES = 7
export const FRAME_END = 0xce
const NO_BYTES = Buffer.alloc(0)
const BASIC_CLASS = 60
/** A content header begins with the class, a weight and the size of the body. */
const SIZES_BYTES = 12

export type Frame = { type: number; channel: number; payload: Buffer }

/** A frame's payload is a view of the chunk in which it has arrived, so nobody may change a chunk. */
export class FrameReader {
  #bytes: Buffer = NO_BYTES
  /** How many of `#bytes` are taken. */
  #at = 0
  /** They are joined only when a frame is complete, so that one which trickles in is not copied again and again. */
  #later: Buffer[] = []
  #length = 0

  /** The bytes that have arrived and are not taken. */
  get length(): number {
    return this.#length
  }

  add(chunk: Buffer): void {
    if (this.#length === 0) this.#readFrom(chunk)
    // Each piece takes far more memory than a byte.
    else if (this.#later.push(chunk) > 256) this.#later = [Buffer.concat(this.#later)]
    this.#length += chunk.length
  }

  /** @returns null if fewer bytes have arrived */
  take(count: number): Buffer | null {
    if (!this.#has(count)) return null
    const taken = this.#bytes.subarray(this.#at, this.#at + count)
    this.#skip(count)
    return taken
  }

  /** @param most the agreed size of a frame  @returns null until the next frame is complete  @throws {Refusal} */
  next(most: number): Frame | null {
    if (!this.#has(HEAD_BYTES)) return null
    const size = uint32At(this.#bytes, this.#at + 3)
    // Some clients count only the payload, and RabbitMQ lets them.
    if (size > most) refuse('FRAME_ERROR', `a frame has ${size} bytes, and may have at most ${most}`)
    if (!this.#has(HEAD_BYTES + size + 1)) return null
    const bytes = this.#bytes
    const at = this.#at
    const end = at + HEAD_BYTES + size
    this.#skip(end + 1 - at)
    if (bytes[end] !== FRAME_END) refuse('FRAME_ERROR', 'a frame does not end where its size says')
    const channel = (bytes[at + 1]! << 8) | bytes[at + 2]!
    return { type: bytes[at]!, channel, payload: bytes.subarray(at + HEAD_BYTES, end) }
  }

  #readFrom(bytes: Buffer): void {
    this.#bytes = bytes
    this.#at = 0
  }

  /** An idle connection keeps no chunk. */
  #skip(count: number): void {
    this.#at += count
    this.#length -= count
    if (this.#at === this.#bytes.length) this.#readFrom(this.#later.shift() ?? NO_BYTES)
  }

  #has(count: number): boolean {
    if (this.#length < count) return false
    if (this.#bytes.length - this.#at < count) this.#join(count)
    return true
  }

  /** Copies only the next `count` bytes. The frames after them are read where they have arrived. */
  #join(count: number): void {
    const joined = Buffer.allocUnsafe(count)
    for (let filled = this.#bytes.copy(joined, 0, this.#at); filled < count;) {
      const chunk = this.#later[0]!
      const copied = chunk.copy(joined, filled)
      if (copied === chunk.length) this.#later.shift()
      else this.#later[0] = chunk.subarray(copied)
      filled += copied
    }
    this.#readFrom(joined)
  }
}

export const HEARTBEAT_FRAME: Buffer = Buffer.of(FRAME.heartbeat, 0, 0, 0, 0, 0, 0, FRAME_END)

/** The size of the body that a content header announces, or 0 if the header is too short. */
export const announcedBytes = (payload: Buffer): number =>
  payload.length < SIZES_BYTES ? 0 : uint32At(payload, 4) * 2 ** 32 + uint32At(payload, 8)

/** @returns the size of the body, and a view of the properties  @throws {Refusal} */
export function readContentHeader(payload: Buffer): { size: number; properties: Buffer } {
  if (payload.length < SIZES_BYTES || uint32At(payload, 0) >>> 16 !== BASIC_CLASS)
    refuse('UNEXPECTED_FRAME', 'expected the content header of basic.publish')
  return { size: announcedBytes(payload), properties: payload.subarray(SIZES_BYTES) }
}

/** What a frame has besides its payload. */
export const FRAMING_BYTES = HEAD_BYTES + 1

/** A frame that follows a method with content. The payload of a header is only its properties. */
export type ContentFrame = Frame & { bodyBytes: number }

export const bytesOfFrame = ({ type, payload }: ContentFrame): number =>
  FRAMING_BYTES + (type === FRAME.header ? SIZES_BYTES : 0) + payload.length

/** Writes what precedes a frame's payload. @returns where that begins */
export function putHead(to: DataView, at: number, { type, channel, payload, bodyBytes }: ContentFrame): number {
  const sizesBytes = type === FRAME.header ? SIZES_BYTES : 0
  const sizesAt = at + HEAD_BYTES
  to.setUint8(at, type)
  to.setUint16(at + 1, channel)
  to.setUint32(at + 3, sizesBytes + payload.length)
  if (sizesBytes === 0) return sizesAt
  // The weight is 0, and so is the upper half of the size.
  to.setUint32(sizesAt, BASIC_CLASS << 16)
  to.setUint32(sizesAt + 4, 0)
  to.setUint32(sizesAt + 8, bodyBytes)
  return sizesAt + SIZES_BYTES
}
