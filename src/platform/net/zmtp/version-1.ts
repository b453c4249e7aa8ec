/** The frames of ZMTP 1.0 (rfc.zeromq.org/spec/13), which libzmq 2 speaks: a length that includes the flags, then the flags. */

import type { Framing } from './framing.ts'
import { type Inlet, tooLarge } from './inlet.ts'
import { type Frames, MORE } from './wire.ts'

/** In place of a length: the length follows in eight bytes. */
const LONG = 0xff

/** Whether the first two bytes of a connection begin a short identity. Some libraries set the flags that have no meaning. */
export const beginsVersion1 = ([length, flags]: Buffer): boolean => length! > 0 && (flags === 0 || flags === 0x7e)

export class Version1Framing implements Framing {
  flags = 0
  readonly #received: Inlet

  constructor(received: Inlet) {
    this.#received = received
  }

  frame(most: number): Buffer | null {
    const lengthBytes = this.#received.peek(1)?.[0] === LONG ? 9 : 1
    const head = this.#received.peek(lengthBytes)
    if (head === null) return null
    const length = lengthBytes === 1 ? head[0]! : Number(head.readBigUInt64BE(1))
    if (length === 0) throw new Error('it sent a frame without flags')
    if (length - 1 > most) throw tooLarge(most)
    const frame = this.#received.take(lengthBytes + length)
    if (frame === null) return null
    this.flags = frame[lengthBytes]! & MORE
    // The copy lets go of everything that arrived with the frame.
    return Buffer.from(frame.subarray(lengthBytes + 1))
  }

  pack(messages: readonly Frames[]): Buffer {
    return Buffer.concat(
      messages.flatMap((frames) =>
        frames.flatMap((frame, index) => [headOf(frame.length + 1, index < frames.length - 1 ? MORE : 0), frame]),
      ),
    )
  }

  /** This version has no commands. */
  command(): Buffer {
    return Buffer.alloc(0)
  }
}

function headOf(length: number, flags: number): Buffer {
  if (length < LONG) return Buffer.of(length, flags)
  const head = Buffer.of(LONG, 0, 0, 0, 0, 0, 0, 0, 0, flags)
  head.writeUInt32BE(length, 5)
  return head
}
