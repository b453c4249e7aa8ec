/** A text that stays UTF-8. For a long one, making a string and encoding it again costs far more than a copy. */
import { Encoded } from './encoder.ts'
import { headerBytes, TEXT, writeHeader } from './headers.ts'

/** A shorter text is cheaper as a string. */
export const LONG_TEXT_BYTES = 1024

export class Utf8Text extends Encoded {
  readonly bytes: Buffer

  /** @param bytes must be valid UTF-8, and must not change */
  constructor(bytes: Buffer) {
    const header = Buffer.alloc(headerBytes(TEXT, bytes.length))
    writeHeader(header, 0, TEXT, bytes.length)
    super(header, bytes)
    this.bytes = bytes
  }

  /** Whatever copies or measures a value sees the string. */
  toJSON(): string {
    return this.bytes.toString()
  }
}
