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
  #lentCount = 0

  /** Lends a buffer of at least `bytes` bytes until `work` has ended. It waits while all buffers are lent. */
  async lend(bytes: number, work: (buffer: Buffer) => Promise<void>): Promise<void> {
    if (this.#lentCount < MAX_BUFFERS) this.#lentCount++
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      if (bytes > BUFFER_BYTES) return await work(Buffer.allocUnsafeSlow(bytes))
      const buffer = this.#free.pop()?.deref() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES)
      await work(buffer)
      this.#free.push(new WeakRef(buffer))
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#lentCount--
      else next()
    }
  }
}
