/**
 * The messages of a CURVE connection (rfc.zeromq.org/spec/26). Each frame travels in a numbered box, so nobody can
 * read, change, repeat or drop one unnoticed.
 *
 * If both sides announce the property `X-Pack`, as Compasso's processes do, one thing differs from the standard: all
 * messages that are written together share one box, because a box costs far more than a typical frame's bytes.
 */
import { seal, TAG_BYTES, unseal } from './box.ts'
import type { Framing } from './framing.ts'
import { Inlet, tooLarge } from './inlet.ts'
import { COMMAND, type Frames, LONG_HEAD, MORE, pack, writeLongHead } from './wire.ts'

/** Flags in the first byte of a box's content, besides MORE. */
const BOXED_COMMAND = 2
const PACKED = 4

/** A frame has this name, the number of its box in 8 bytes, and the box. */
const NAME = Buffer.from('\x07MESSAGE')
const BOX_AT = NAME.length + 8
/** All bytes before the data, including the frame's head and the flags. */
const BEFORE_DATA = LONG_HEAD + BOX_AT + TAG_BYTES + 1
/** By how much a box may exceed the limit for one frame. A peer packs less than half of this before the last message. */
const PACKED_BYTES = 512 * 1024

/** The boxes that one side sends. */
export class Direction {
  readonly nonce = Buffer.alloc(24)
  #number: number

  /** @param last the number of the side's last box in the handshake */
  constructor(sender: 'C' | 'S', last: number) {
    this.nonce.write(`CurveZMQMESSAGE${sender}`)
    this.#number = last
  }

  /** Moves the nonce to the next box. */
  advance(): Buffer {
    this.#number++
    this.nonce.writeUInt32BE(Math.floor(this.#number / 2 ** 32), 16)
    this.nonce.writeUInt32BE(this.#number >>> 0, 20)
    return this.nonce
  }
}

export type Cipher = { key: Buffer; sending: Direction; receiving: Direction; packs: boolean }

export class EncryptedFraming implements Framing {
  flags = 0
  readonly #received: Inlet
  /** The content of the last packed box. */
  readonly #unpacked = new Inlet()
  readonly #cipher: Cipher

  constructor(received: Inlet, cipher: Cipher) {
    this.#received = received
    this.#cipher = cipher
  }

  frame(most: number): Buffer | null {
    while (this.#unpacked.length === 0) {
      const frame = this.#received.frame(most + PACKED_BYTES)
      if (frame === null) return null
      // The number in the frame is not read: a box that is not the next one fails to open.
      const content = unseal(frame.subarray(BOX_AT), this.#cipher.receiving.advance(), this.#cipher.key)
      if (content === null || content.length === 0)
        throw new Error('it sent a box that is not the next one of this connection')
      const flags = content[0]!
      const data = content.subarray(1)
      if (flags === PACKED) this.#unpacked.add(data)
      else if (data.length > most) throw tooLarge(most)
      else {
        this.flags = (flags & MORE) | ((flags & BOXED_COMMAND) === 0 ? 0 : COMMAND)
        return data
      }
    }
    const frame = this.#unpacked.frame(most)
    if (frame === null) throw new Error('it sent a box that ends within a frame')
    this.flags = this.#unpacked.flags
    return frame
  }

  pack(messages: readonly Frames[], size: number, spare?: Buffer | null): Buffer {
    if (this.#cipher.packs) return this.#seal(pack(messages, size, BEFORE_DATA, spare), PACKED)
    return Buffer.concat(
      messages.flatMap((frames) =>
        frames.map((frame, index) => this.#box(frame, index < frames.length - 1 ? MORE : 0)),
      ),
    )
  }

  command(body: Buffer): Buffer {
    return this.#box(body, BOXED_COMMAND)
  }

  #box(data: Uint8Array, flags: number): Buffer {
    const out = Buffer.allocUnsafe(BEFORE_DATA + data.length)
    out.set(data, BEFORE_DATA)
    return this.#seal(out, flags)
  }

  /** Completes a frame whose data is in place. */
  #seal(out: Buffer, flags: number): Buffer {
    const { key, sending } = this.#cipher
    const nonce = sending.advance()
    writeLongHead(out, 0, 0, out.length - LONG_HEAD)
    out.set(NAME, LONG_HEAD)
    for (let i = 1; i <= 8; i++) out[LONG_HEAD + BOX_AT - i] = nonce[nonce.length - i]!
    out[BEFORE_DATA - 1] = flags
    seal(out.subarray(LONG_HEAD + BOX_AT), nonce, key)
    return out
  }
}
