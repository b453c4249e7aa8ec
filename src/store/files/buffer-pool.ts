/**
 * A pool of buffers for many small file reads, such as those for the lines of jobs that workers take. Buffers are
 * reused, because short-lived ones cause full garbage collections. The pool also limits how many reads run at once, and
 * so their memory.
 */
import { fitMemory } from '../../platform/base/memory.ts'

/** Enough for the smallest unit of a file's index, about 64 KiB, with lines of usual lengths. */
const BUFFER_BYTES = 128 * 1024
const MAX_BUFFERS = fitMemory(48, 8)

export class BufferPool {
  /** The references are weak, so that the memory is freed when a backlog of jobs has drained. */
  readonly #free: WeakRef<Buffer>[] = []
  readonly #waiting: (() => void)[] = []
  /** The buffers that are lent or waited for. */
  #wantedCount = 0

  /** Lends a buffer of at least `bytes` bytes, which must be given back once. It waits while all buffers are lent. */
  lend(bytes: number, use: (buffer: Buffer) => void): void {
    if (this.#wantedCount++ < MAX_BUFFERS) use(this.#bufferFor(bytes))
    else this.#waiting.push(() => use(this.#bufferFor(bytes)))
  }

  giveBack(buffer: Buffer): void {
    if (buffer.length === BUFFER_BYTES) this.#free.push(new WeakRef(buffer))
    // Without the microtask, reads that fail at once would call each other without a bound.
    if (--this.#wantedCount >= MAX_BUFFERS) queueMicrotask(this.#waiting.shift()!)
  }

  #bufferFor(bytes: number): Buffer {
    const used = bytes > BUFFER_BYTES ? undefined : this.#free.pop()?.deref()
    return used ?? Buffer.allocUnsafeSlow(Math.max(bytes, BUFFER_BYTES))
  }
}
