/**
 * Reads old files slowly in the background, because a disk can change bytes without any sign. A start skips the files
 * that an earlier run has found intact (checked.ts), and they are read here instead: once, from an hour after the start
 * on, at 1 MiB a second. The bytes are discarded. Reading is enough, because every read is compared with the checksums,
 * and a mismatch marks the file for repair.
 */
import type { Readable } from '../files/lines.ts'

const DELAY_TICKS = 3600
/** This often, it forgets the files that compactions have removed. */
const PRUNE_TICKS = 600
const BYTES_PER_TICK = 1 << 20

/**
 * `file` returns null when a compaction has replaced the file. `offset` is that of the next chunk, and wraps around.
 */
type PendingFile = { file(): Readable | null; bytes: number; chunksLeft: number; offset: number }

export class Scrub {
  #pending: PendingFile[] = []
  #ticks = 0
  #reading: Promise<unknown> | null = null

  /**
   * The order of files and the first offset are random, so a server that restarts often does not always miss the same
   * bytes.
   */
  add(file: PendingFile['file'], bytes: number): void {
    const chunksLeft = Math.ceil(bytes / BYTES_PER_TICK)
    const pending = { file, bytes, chunksLeft, offset: Math.floor(Math.random() * chunksLeft) * BYTES_PER_TICK }
    if (chunksLeft > 0) this.#pending.splice(Math.floor(Math.random() * (this.#pending.length + 1)), 0, pending)
  }

  /** Call this every second. */
  tick(): void {
    if (++this.#ticks % PRUNE_TICKS === 0) this.#pending = this.#pending.filter(({ file }) => file() !== null)
    const next = this.#pending.at(-1)
    if (this.#ticks <= DELAY_TICKS || next === undefined || this.#reading !== null) return
    const file = next.file()
    const { offset } = next
    if (file === null || --next.chunksLeft === 0) this.#pending.pop()
    if (file === null) return
    next.offset = offset + BYTES_PER_TICK < next.bytes ? offset + BYTES_PER_TICK : 0
    const onReadEnded = (): void => {
      this.#reading = null
    }
    this.#reading = file.read(offset, offset + BYTES_PER_TICK).then(onReadEnded, onReadEnded)
  }

  async ended(): Promise<void> {
    await this.#reading
  }
}
