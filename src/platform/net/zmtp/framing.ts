/** How frames travel after the handshake. This file has the plain way; see also encrypted.ts and version-1.ts. */
import type { Inlet } from './inlet.ts'
import { commandFrame, type Frames, pack } from './wire.ts'

/** The results of `pack` and `command` must be written in the order of the calls. */
export type Framing = Pick<Inlet, 'frame' | 'flags'> & {
  /** @param spare memory that may be used for the result */
  pack(messages: readonly Frames[], size: number, spare?: Buffer | null): Buffer
  command(body: Buffer): Buffer
}

export class PlainFraming implements Framing {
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

  pack(messages: readonly Frames[], size: number, spare?: Buffer | null): Buffer {
    return pack(messages, size, 0, spare)
  }
}
