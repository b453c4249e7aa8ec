/**
 * Collects received bytes and finds the frames in them. A frame belongs to whoever gets it: its bytes are never used
 * for anything else.
 */
import { LONG, LONG_HEAD } from './wire.ts'

const EMPTY: Buffer = Buffer.alloc(0)
/** The maximum number of received pieces that are kept separately until a frame is complete. */
const MAX_PIECES = 256
/** The largest buffer that a small frame may keep in memory. */
const MAX_KEPT = 4 * 1024

export const tooLarge = (most: number): RangeError => new RangeError(`it sent a frame of more than ${most} bytes`)

export class Inlet {
  #bytes = EMPTY
  #at = 0
  /** Pieces received after `#bytes`. They are joined to it when a frame needs them. */
  #later: Buffer[] = []
  #laterBytes = 0
  /** The last piece, while it is only borrowed. */
  #borrowed: Buffer | null = null
  /** The size of the next frame with its head, if `frame` has found it incomplete; otherwise 0. */
  #awaited = 0
  /** Memory for all of that frame. `#bytes` is the part that has arrived. */
  #whole: Buffer | null = null
  /** The flags of the frame that was read last. */
  flags = 0

  /** The number of bytes that are not read yet. */
  get length(): number {
    return this.#bytes.length - this.#at + this.#laterBytes
  }

  /** Takes received bytes. The caller must not use them afterwards. */
  add(chunk: Buffer): void {
    this.#append(this.#fill(chunk))
  }

  /**
   * Takes received bytes whose memory the caller needs back. Until `giveBack`, only `frame` may read. It copies each
   * frame once, into memory of the frame's size, also if the frame arrives in many pieces.
   */
  borrow(chunk: Buffer): void {
    this.#borrowed = this.#fill(chunk)
    this.#append(this.#borrowed)
  }

  /** Copies what is not read yet of the borrowed bytes. */
  giveBack(): void {
    const borrowed = this.#borrowed
    this.#borrowed = null
    if (this.#whole !== null) return
    if (this.#awaited > this.length) {
      const whole = Buffer.allocUnsafe(this.#awaited)
      this.#bytes = whole.subarray(0, this.#moveInto(whole))
      this.#whole = whole
    } else if (this.#bytes === borrowed) {
      this.#bytes = Buffer.from(borrowed.subarray(this.#at))
      this.#at = 0
    } else if (this.#later.at(-1) === borrowed) this.#later.push(Buffer.from(this.#later.pop()!))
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
    const head = (flags & LONG) === 0 ? 2 : LONG_HEAD
    if (!this.#has(head)) return null
    let size = this.#bytes[this.#at + 1]!
    if (head === LONG_HEAD) {
      size = this.#bytes.readUInt32BE(this.#at + 5)
      if (this.#bytes.readUInt32BE(this.#at + 1) > 0) size = Number.POSITIVE_INFINITY
    }
    if (size > most) throw tooLarge(most)
    this.#awaited = head + size
    if (!this.#has(head + size)) return null
    this.#awaited = 0
    this.flags = flags
    const bytes = this.#bytes
    const end = this.#at + head + size
    this.#at = end
    // An idle connection must not keep its last message in memory.
    if (end === bytes.length) {
      this.#bytes = EMPTY
      this.#at = 0
    }
    if (size === 0) return EMPTY
    const frame = bytes.subarray(end - size, end)
    // A small frame is copied, so that keeping it does not keep everything that arrived with it.
    const isSmall = bytes.length > MAX_KEPT && size < bytes.length >> 1
    return isSmall || bytes === this.#borrowed ? Buffer.from(frame) : frame
  }

  /** Copies bytes into the frame that waits for them. @returns the others */
  #fill(chunk: Buffer): Buffer {
    if (this.#whole === null) return chunk
    const taken = chunk.copy(this.#whole, this.#bytes.length)
    this.#bytes = this.#whole.subarray(0, this.#bytes.length + taken)
    if (this.#bytes.length === this.#whole.length) this.#whole = null
    return chunk.subarray(taken)
  }

  #append(chunk: Buffer): void {
    if (chunk.length === 0) return
    if (this.length === 0) {
      this.#bytes = chunk
      this.#at = 0
      return
    }
    this.#later.push(chunk)
    this.#laterBytes += chunk.length
    // Each piece takes hundreds of bytes of memory in addition to its content.
    if (this.#later.length > MAX_PIECES) this.#later = [Buffer.concat(this.#later)]
  }

  /** Whether this many bytes have arrived. They are then in `#bytes`. */
  #has(size: number): boolean {
    if (this.#bytes.length - this.#at >= size) return true
    if (this.length < size) return false
    if (this.#at === this.#bytes.length && this.#later[0]!.length >= size) {
      this.#bytes = this.#later.shift()!
      this.#laterBytes -= this.#bytes.length
      this.#at = 0
    } else {
      const joined = Buffer.allocUnsafe(size)
      this.#moveInto(joined)
      this.#bytes = joined
    }
    return true
  }

  /** Moves `#bytes` and as many later bytes as fit into the buffer that replaces `#bytes`. @returns their number */
  #moveInto(target: Buffer): number {
    let filled = this.#bytes.copy(target, 0, this.#at)
    this.#at = 0
    while (filled < target.length && this.#later.length > 0) {
      const piece = this.#later[0]!
      const taken = piece.copy(target, filled)
      filled += taken
      this.#laterBytes -= taken
      if (taken === piece.length) this.#later.shift()
      else this.#later[0] = piece.subarray(taken)
      if (taken < piece.length && piece === this.#borrowed) this.#borrowed = this.#later[0]!
    }
    return filled
  }
}
