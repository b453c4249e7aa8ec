/**
 * Prepares a log's next live file (the file to which new lines are appended) for the switch to a compaction's snapshot.
 * The new file lacks the older lines, which the compaction has archived or removed. It consists of the "head", the
 * lines up to the compaction that the manifest leaves in the live file, followed by this server's later lines. It is
 * written in the staging folder while the server goes on appending to the old file. Once the copy has caught up, it
 * collects further lines in memory until the switch.
 *
 * The caller runs `fill`, and then `activate` or `abandon`. The compaction covers all lines up to one position. With
 * `beginEarly`, the copy gets each later line as it is appended, so `fill` has nothing to read.
 */
import { closeSync, constants, fstatSync, mkdirSync, openSync, rmSync, statSync, writeSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { NEWLINE, offsetIn, positionAt } from '../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../core/records/sums.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { asBuffer } from '../compaction/file-access.ts'
import type { ArchivedLog } from '../compaction/manifest.ts'
import { matchesChecksums } from '../files/check.ts'
import type { PublicFiles } from '../files/files.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'
import { writeChunk } from '../files/source.ts'

const CHUNK_BYTES = 1 << 20
/** A line's position is within this many bytes of its beginning. */
const POSITION_BYTES = 32
/** The bytes copied at once. Each read and write waits for the event loop, so small portions would never catch up. */
const PORTION_BYTES = 8 << 20
/** At most this many bytes of lines wait in memory for the switch. Then they are written to the new file. */
const MAX_WAITING_BYTES = 1 << 20

/** Gives the old file, or any end of it that has all later lines and always begins with the same line. */
type FindEnd = () => Readable | null

export class LiveCopy {
  readonly log: string
  readonly #files: PublicFiles
  readonly #compactionPosition: number
  #descriptor: number | null = null
  /** The checksums of the whole lines in the new file. */
  #sums = new BlockSums()
  /** The lines that the new file lacks. A failed write may have left a part of the first one in it. */
  readonly #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #writtenBytesOfFirst = 0
  /** Set while the copy is ahead of its switch. Beyond `maxBytes`, it is given up. */
  #early: { path: string; maxBytes: number } | null = null
  /** The position after which the new file begins. */
  #from = 0

  /** @param position the last position that the compaction covers */
  constructor(files: PublicFiles, log: string, position: number) {
    this.log = log
    this.#files = files
    this.#compactionPosition = position
  }

  /**
   * Begins a new file without a head. The old file should have no line after the compaction yet.
   * @returns false if the file cannot be made, or exists
   */
  beginEarly(path: string, maxBytes: number): boolean {
    try {
      mkdirSync(dirname(path), { recursive: true })
      this.#descriptor = openSync(path, 'ax+')
    } catch {
      return false
    }
    this.#early = { path, maxBytes }
    this.#files.follow(this.log, (lines) => this.#onAppended(lines))
    return true
  }

  /**
   * Writes and fsyncs the new file, except for the lines that wait in memory. A head that was downloaded is kept.
   * @throws {DamageError} if the old file is damaged where it is needed, or lacks the head
   */
  async fill(path: string, archived: ArchivedLog, findEnd: FindEnd, signal?: AbortSignal): Promise<void> {
    this.#from = archived.from
    // The copy may reach its limit during the check.
    if (archived.head.bytes === 0 && (await this.#hasAllLaterLines(path)) && this.#early !== null) {
      this.#early = null
      return syncPath(path)
    }
    this.abandon()
    const hasHead = await matchesChecksums(path, archived.head, signal)
    signal?.throwIfAborted()
    const file = await open(path, constants.O_RDWR | constants.O_CREAT)
    try {
      await file.truncate(hasHead ? archived.head.bytes : 0)
      if (hasHead) this.#sums = BlockSums.from(archived.head)
      else await this.#copyHead(file, archived, signal)
      await this.#copyLaterLines(file, findEnd, signal)
      await file.sync()
    } finally {
      await file.close()
    }
    this.#descriptor = openSync(path, 'a+')
  }

  /** From now on, the server reads and writes the new file. This cannot fail on a full disk. */
  activate(): void {
    this.#files.follow(this.log, null)
    const pending = this.#waiting.map((lines, index) => ({
      lines,
      written: index === 0 ? this.#writtenBytesOfFirst : 0,
    }))
    this.#files.switchFile(this.log, this.#descriptor!, this.#sums, pending, this.#from)
    this.#descriptor = null
  }

  /** Gives the copy up, unless it was activated. */
  abandon(): void {
    const early = this.#early
    this.#early = null
    this.#files.follow(this.log, null)
    if (this.#descriptor !== null) closeSync(this.#descriptor)
    this.#descriptor = null
    if (early === null) return
    this.#sums = new BlockSums()
    this.#waiting.length = this.#waitingBytes = this.#writtenBytesOfFirst = 0
    try {
      rmSync(early.path, { force: true })
    } catch {
      // It goes with its staging folder.
    }
  }

  /** W6: whether an early copy still has its name, and the old file has no other line after the compaction. */
  async #hasAllLaterLines(path: string): Promise<boolean> {
    const old = this.#files.find(this.log)
    if (this.#early === null || old === null || this.#files.isBehind(this.log)) return false
    const named = statSync(path, { bigint: true, throwIfNoEntry: false })
    const isOwn = named?.ino === fstatSync(this.#descriptor!, { bigint: true }).ino
    if (!isOwn || Number(named.size) !== this.#sums.length) return false
    const length = old.length - this.#sums.length
    return length >= 0 && (await offsetFromEnd({ ...old, length }, this.#compactionPosition).catch(() => -1)) === length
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

  async #copyLaterLines(file: FileHandle, findEnd: FindEnd, signal?: AbortSignal): Promise<void> {
    // Until a line after the compaction is found, the offset of the first such line is unknown, because a server that
    // is behind may still append earlier ones.
    let offset = 0
    let isFound = false
    for (let isLast = false; !isLast;) {
      const old = findEnd()
      isLast = old === null || old.length - offset <= PORTION_BYTES
      // Before the last portion is copied, this subscribes to all further appends, in the same tick, so none is missed.
      if (isLast) this.#files.follow(this.log, (lines) => this.#onAppended(lines))
      if (old === null) return
      if (!isFound) offset = await offsetFromEnd(old, this.#compactionPosition)
      isFound ||= offset < old.length
      await this.#copy(file, old, offset, old.length, signal)
      offset = old.length
    }
  }

  async #copy(file: FileHandle, old: Readable, from: number, to: number, signal?: AbortSignal): Promise<void> {
    const buffer = Buffer.allocUnsafeSlow(Math.min(to - from, PORTION_BYTES) + 2 * BLOCK_BYTES)
    for (let offset = from; offset < to; offset += PORTION_BYTES) {
      signal?.throwIfAborted()
      const bytes = await old.read(offset, Math.min(offset + PORTION_BYTES, to), buffer)
      await writeChunk(file, bytes, this.#sums.length)
      this.#sums.update(bytes)
    }
  }

  #onAppended(appended: Uint8Array): void {
    const lines = asBuffer(appended)
    // Lines up to the compaction are skipped, because the snapshot and the head already account for them.
    const start = offsetIn(lines, this.#compactionPosition)
    if (start === lines.length) return
    this.#waiting.push(lines.subarray(start))
    this.#waitingBytes += lines.length - start
    // An early copy may have a long wait, and needs no memory for it.
    const isDue = this.#early !== null || this.#waitingBytes >= MAX_WAITING_BYTES
    if (isDue && this.#descriptor !== null) this.#writeWaiting(this.#descriptor)
    // The caller uses its memory again.
    if (this.#waiting.length > 0) this.#waiting.push(Buffer.from(this.#waiting.pop()!))
    if (this.#early !== null && (this.#waiting.length > 0 || this.#sums.length > this.#early.maxBytes)) this.abandon()
  }

  #writeWaiting(descriptor: number): void {
    this.#waitingBytes = 0
    let writtenCount = 0
    try {
      for (const lines of this.#waiting) {
        while (this.#writtenBytesOfFirst < lines.length)
          this.#writtenBytesOfFirst += writeSync(descriptor, lines, this.#writtenBytesOfFirst)
        this.#sums.update(lines)
        this.#writtenBytesOfFirst = 0
        writtenCount++
      }
    } catch {
      // The lines stay in memory. After the switch they are written like any others, and errors are reported then.
    }
    this.#waiting.splice(0, writtenCount)
  }
}

/**
 * The offset of the first line after position `n`. Unlike `offsetAfter`, it searches backwards from the end, because
 * the earlier blocks are not needed, and may be damaged.
 */
async function offsetFromEnd(file: Readable, n: number): Promise<number> {
  let firstLaterOffset = file.length
  for (let end = file.length, size = BLOCK_BYTES; end > 0; size = Math.min(2 * size, CHUNK_BYTES)) {
    const start = Math.max(0, Math.ceil((end - size) / BLOCK_BYTES) * BLOCK_BYTES)
    // A line's position is in its first bytes, which may reach beyond `end`.
    const bytes = await file.read(start, end + POSITION_BYTES)
    for (let offset = end - start; offset > 0;) {
      offset = offset < 2 ? 0 : bytes.lastIndexOf(NEWLINE, offset - 2) + 1
      // The chunk may begin in the middle of a line.
      if (offset === 0 && start > 0) break
      if (positionAt(bytes, offset) <= n) return firstLaterOffset
      firstLaterOffset = start + offset
    }
    // A line may begin exactly at `start`, which only the byte before it shows. So the next chunk includes `start`.
    end = start === 0 ? 0 : start + 1
  }
  return firstLaterOffset
}
