/**
 * The next live file of a log, in the staging folder: the manifest's head, followed by this server's lines after the
 * compaction. It is made while the server goes on appending, and then follows the old file in memory until the switch.
 */
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import type { ArchivedLog } from '../../compaction/manifest.ts'
import { NEWLINE, offsetIn, positionAt } from '../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../core/records/sums.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { isWhole } from '../files/check.ts'
import type { PublicFiles } from '../files/files.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'
import { writeChunk } from '../files/source.ts'

const CHUNK_BYTES = 1 << 20
/** Each portion waits for a few turns of the event loop. On a busy server, small ones would not overtake the writes. */
const PORTION_BYTES = 8 << 20
/** So many bytes of lines wait in memory for the switch. More are written to the new file. */
const WAITING_BYTES = 1 << 20

export class LiveCopy {
  readonly log: string
  readonly #files: PublicFiles
  readonly #position: number
  #descriptor: number | null = null
  /** The checksums of the whole lines in the new file. */
  #sums = new BlockSums()
  /** The lines that the new file lacks, and how many bytes of the first it has. */
  readonly #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #written = 0

  /** @param position that of the compaction */
  constructor(files: PublicFiles, log: string, position: number) {
    this.log = log
    this.#files = files
    this.#position = position
  }

  /**
   * Makes the file, and all but its last lines durable. A head that was fetched into it is kept.
   * @throws {DamageError} if the old file is damaged where it is needed, or lacks the head
   */
  async fill(path: string, archived: ArchivedLog, signal?: AbortSignal): Promise<void> {
    const hasHead = await isWhole(path, archived.head, signal)
    signal?.throwIfAborted()
    const file = await open(path, constants.O_RDWR | constants.O_CREAT)
    try {
      await file.truncate(hasHead ? archived.head.bytes : 0)
      if (hasHead) this.#sums = BlockSums.from(archived.head)
      else await this.#copyHead(file, archived, signal)
      await this.#copyRest(file, signal)
      await file.sync()
    } finally {
      await file.close()
    }
    this.#descriptor = openSync(path, 'a+')
  }

  /** From now on, the server reads and writes the new file. This cannot fail on a full disk. */
  enter(): void {
    this.#files.follow(this.log, null)
    const pending = this.#waiting.map((lines, index) => ({ lines, written: index === 0 ? this.#written : 0 }))
    this.#files.move(this.log, this.#descriptor!, this.#sums, pending)
    this.#descriptor = null
  }

  /** Gives the copy up, unless it was entered. */
  abandon(): void {
    this.#files.follow(this.log, null)
    if (this.#descriptor !== null) closeSync(this.#descriptor)
    this.#descriptor = null
  }

  async #copyHead(file: FileHandle, { from, head }: ArchivedLog, signal?: AbortSignal): Promise<void> {
    const old = this.#files.find(this.log)
    if (old !== null && head.bytes > 0) {
      const start = await offsetAfter(old, from)
      await this.#copy(file, old, start, Math.min(start + head.bytes, old.length), signal)
    }
    if (this.#sums.length !== head.bytes || this.#sums.encode().sums !== head.sums)
      throw new DamageError(`${this.log}.jsonl lacks the lines that the manifest states for it`)
  }

  async #copyRest(file: FileHandle, signal?: AbortSignal): Promise<void> {
    // Until a line after the compaction is found, the place is unknown: a server that is behind may still add earlier
    // ones.
    let [at, isFound] = [0, false]
    for (let isLast = false; !isLast; ) {
      const old = this.#files.find(this.log)
      isLast = old === null || old.length - at <= PORTION_BYTES
      if (isLast) this.#files.follow(this.log, (lines) => this.#take(lines))
      if (old === null) return
      if (!isFound) at = await offsetFromEnd(old, this.#position)
      isFound ||= at < old.length
      await this.#copy(file, old, at, old.length, signal)
      at = old.length
    }
  }

  async #copy(file: FileHandle, old: Readable, from: number, to: number, signal?: AbortSignal): Promise<void> {
    const room = Buffer.allocUnsafeSlow(Math.min(to - from, PORTION_BYTES) + 2 * BLOCK_BYTES)
    for (let at = from; at < to; at += PORTION_BYTES) {
      signal?.throwIfAborted()
      const bytes = await old.read(at, Math.min(at + PORTION_BYTES, to), room)
      await writeChunk(file, bytes, this.#sums.length)
      this.#sums.update(bytes)
    }
  }

  #take(appended: Uint8Array): void {
    const lines = Buffer.from(appended)
    const start = offsetIn(lines, this.#position)
    if (start === lines.length) return
    this.#waiting.push(lines.subarray(start))
    this.#waitingBytes += lines.length - start
    if (this.#waitingBytes >= WAITING_BYTES && this.#descriptor !== null) this.#writeWaiting(this.#descriptor)
  }

  #writeWaiting(descriptor: number): void {
    this.#waitingBytes = 0
    let done = 0
    try {
      for (const lines of this.#waiting) {
        while (this.#written < lines.length) this.#written += writeSync(descriptor, lines, this.#written)
        this.#sums.update(lines)
        this.#written = 0
        done++
      }
    } catch {
      // The lines stay in memory. After the switch they are written like any others, and errors are reported then.
    }
    this.#waiting.splice(0, done)
  }
}

/** Like `offsetAfter`, but it reads no block before the compaction's line. Those are not needed, and may be bad. */
async function offsetFromEnd(file: Readable, n: number): Promise<number> {
  let found = file.length
  for (let end = file.length, size = BLOCK_BYTES; end > 0; size = Math.min(2 * size, CHUNK_BYTES)) {
    const start = Math.max(0, Math.ceil((end - size) / BLOCK_BYTES) * BLOCK_BYTES)
    // A line's position is in its first bytes, which may reach beyond `end`.
    const bytes = await file.read(start, end + 32)
    for (let at = end - start; at > 0; ) {
      at = at < 2 ? 0 : bytes.lastIndexOf(NEWLINE, at - 2) + 1
      if (at === 0 && start > 0) break
      if (positionAt(bytes, at) <= n) return found
      found = start + at
    }
    // The line that ends just before `start` is not known to end there, so the next chunk has that byte too.
    end = start === 0 ? 0 : start + 1
  }
  return found
}
