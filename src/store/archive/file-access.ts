/**
 * Gives the code that builds a snapshot access to a server's files, with blocking I/O for a worker thread. A
 * compaction's build reads the log files and the previous snapshot in `archive/`, and writes ("stages") the new
 * snapshot's files in a private folder; a survey only reads, to compute what would be removed. The main thread makes a
 * plan, a plain object with the files' lengths and checksums, and every read is verified against it:
 *
 *     const plan = await snapshots.planBuild(compaction)              // on the main thread; it can be posted
 *     const manifest = withFileAccess(plan, (access) => build(app, access, { previous: plan.previous, … }))
 *
 * A compaction removes old lines from the logs, and the snapshot is its result. Paths that are read are relative to the
 * server's directory: `<log>.jsonl` is a live file, to which the server appends, and a path with a slash is in
 * `archive/`.
 */
import {
  closeSync,
  fdatasyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import {
  BLOCK_BYTES,
  BlockSums,
  type Checksummed,
  type Resumed,
  type Sums,
  wrongBlocks,
} from '../../core/records/sums.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { CHUNK_BYTES, type FileAccess } from '../compaction/file-access.ts'
import { filesOf, isArchiveName, type Manifest } from '../compaction/manifest.ts'
import { displayName } from './archive.ts'
import { stagingFolder } from './paths.ts'

const COPY_BYTES = 1 << 20
/** Written bytes are fsynced in portions of this size, because the journal's fsyncs may have to wait for them. */
const MAX_UNSYNCED_BYTES = 4 << 20

export type FileAccessPlan = {
  directory: string
  /** The number of the compaction whose staging folder is written; null for a survey. */
  cut: number | null
  /** The manifest of the server's snapshot. */
  previous: Manifest | null
  /** What each live file had when the plan was made, by log. Later lines are not read. */
  live: Record<string, Checksummed>
  /** By path, the damaged files whose good blocks are read from the copy of their repair (files/remnant.ts). */
  remnants?: Record<string, { copy: string; resumed: Resumed | undefined }>
  /** By path, the inodes of the live files that the server has open. */
  inodes?: Record<string, number>
}

/** Give its `path` to `SnapshotStore.suspect` on the main thread, so that the file is repaired. */
export class DamagedFile extends DamageError {
  readonly path: string

  constructor(path: string, text: string) {
    super(`${path}${text}`)
    this.path = path
  }
}

/**
 * Runs work on the files. What it has staged is durable when this returns. After an error, nothing of it is left.
 * @throws {DamagedFile} also if a switch has replaced a file since the plan was made
 */
export function withFileAccess<T>(plan: FileAccessPlan, work: (access: FileAccess) => T): T {
  const access = new DiskAccess(plan)
  try {
    const result = work(access)
    access.finish()
    return result
  } catch (error) {
    if (plan.cut !== null) rmSync(stagingFolder(plan.directory, plan.cut), { recursive: true, force: true })
    throw error
  } finally {
    access.close()
  }
}

class DiskAccess implements FileAccess {
  readonly logs: readonly string[]
  readonly #plan: FileAccessPlan
  readonly #checksums = new Map<string, Checksummed>()
  /** The open files: every `<log>.jsonl` that has been read, and the last file of the archive. */
  readonly #openForReading = new Map<string, { descriptor: number; sums: Sums }>()
  #writing: { name: string; descriptor: number; unsyncedBytes: number } | null = null
  /** Every file that has been staged, and whether it is a hard link. Writing to a link would change the original. */
  readonly #isLinkByStagedName = new Map<string, boolean>()
  /** For reads whose bytes are needed only until the next such read. A chunk may begin and end inside a block. */
  readonly #sharedBuffer = Buffer.allocUnsafeSlow(CHUNK_BYTES + 2 * BLOCK_BYTES)

  constructor(plan: FileAccessPlan) {
    this.#plan = plan
    this.logs = Object.keys(plan.live).sort()
    for (const [log, checksums] of Object.entries(plan.live)) this.#checksums.set(`${log}.jsonl`, checksums)
    for (const [name, checksums] of plan.previous ? filesOf(plan.previous) : [])
      this.#checksums.set(displayName(name), checksums)
  }

  /** Reads and verifies the blocks around a range. With `isBorrowed`, the next such read may overwrite the result. */
  read(path: string, from: number, to: number, isBorrowed = false): Uint8Array {
    const length = this.#lengthOf(path)
    const stop = Math.min(to, length)
    if (from >= stop) return Buffer.alloc(0)
    const start = from - (from % BLOCK_BYTES)
    const size = Math.min(Math.ceil(stop / BLOCK_BYTES) * BLOCK_BYTES, length) - start
    const bytes =
      isBorrowed && size <= this.#sharedBuffer.length
        ? this.#sharedBuffer.subarray(0, size)
        : Buffer.allocUnsafeSlow(size)
    try {
      const { descriptor, sums } = this.#open(path)
      for (let doneBytes = 0; doneBytes < bytes.length;) {
        const count = readSync(descriptor, bytes, doneBytes, bytes.length - doneBytes, start + doneBytes)
        if (count === 0) throw new DamagedFile(path, ` ends at byte ${start + doneBytes}; ${length} were written`)
        doneBytes += count
      }
      const [wrongOffset] = wrongBlocks(sums, bytes, start)
      if (wrongOffset !== undefined)
        throw new DamagedFile(path, ` differs from what was written after byte ${wrongOffset} (CRC-32)`)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw code === 'ENOENT' || code === 'EIO' ? new DamagedFile(path, ` cannot be read (${code})`) : error
    }
    return bytes.subarray(from - start, stop - start)
  }

  write(name: string, bytes: Uint8Array): void {
    if (this.#writing?.name !== name) {
      if (this.#isLinkByStagedName.get(name) === true) throw new Error(`${name} is a link, and must not be written to`)
      const path = this.#stagedPathOf(name)
      this.#endWriting()
      this.#writing = {
        name,
        descriptor: openSync(path, this.#isLinkByStagedName.has(name) ? 'a' : 'wx'),
        unsyncedBytes: 0,
      }
      this.#isLinkByStagedName.set(name, false)
    }
    const file = this.#writing
    for (let doneBytes = 0; doneBytes < bytes.length;) doneBytes += writeSync(file.descriptor, bytes, doneBytes)
    file.unsyncedBytes += bytes.length
    if (file.unsyncedBytes < MAX_UNSYNCED_BYTES) return
    fdatasyncSync(file.descriptor)
    file.unsyncedBytes = 0
  }

  rename(name: string, to: string): void {
    this.#endWriting()
    renameSync(this.#stagedPathOf(name), this.#stagedPathOf(to))
    this.#isLinkByStagedName.set(to, false).delete(name)
  }

  /** Stages the first bytes of an existing file as a hard link, which is truncated after the switch to the snapshot. */
  share(path: string, name: string, bytes: number): void {
    if (bytes > this.#lengthOf(path)) throw new Error(`${path} has fewer than ${bytes} bytes`)
    const staged = this.#stagedPathOf(name)
    if (!this.#link(path, staged)) {
      for (let offset = 0; offset < bytes; offset += COPY_BYTES)
        this.write(name, this.read(path, offset, Math.min(offset + COPY_BYTES, bytes)))
      return
    }
    this.#isLinkByStagedName.set(name, true)
    const { size } = statSync(staged)
    if (size < bytes) throw new DamagedFile(path, ` ends at byte ${size}; ${bytes} were written`)
    syncPathSync(staged)
  }

  finish(): void {
    const { directory, cut: compaction } = this.#plan
    this.#endWriting()
    if (compaction === null || this.#isLinkByStagedName.size === 0) return
    syncPathSync(stagingFolder(directory, compaction))
    syncPathSync(privateFolder(directory))
  }

  close(): void {
    if (this.#writing !== null) closeSync(this.#writing.descriptor)
    for (const { descriptor } of this.#openForReading.values()) closeSync(descriptor)
  }

  /**
   * Some file systems have no hard links. And another program may have put a file in the place of a live file, which
   * the build has not read. In both cases the bytes are copied, and so compared with their checksums.
   */
  #link(path: string, staged: string): boolean {
    try {
      linkSync(join(this.#plan.directory, path), staged)
    } catch {
      return false
    }
    const inode = this.#plan.inodes?.[path]
    if (inode === undefined || statSync(staged).ino === inode) return true
    rmSync(staged)
    return false
  }

  #lengthOf(path: string): number {
    const checksums = this.#checksums.get(path)
    // A log without a live file counts as empty, but an unknown file of the archive is the caller's mistake.
    if (checksums === undefined && path.includes('/'))
      throw new Error(`${path} is not a file of this server's snapshot`)
    return checksums?.bytes ?? 0
  }

  #open(path: string): { descriptor: number; sums: Sums } {
    if (!this.#openForReading.has(path)) {
      // The archive may have thousands of files, so only one of them stays open.
      for (const [other, { descriptor }] of this.#openForReading)
        if (path.includes('/') && other.includes('/') && this.#openForReading.delete(other)) closeSync(descriptor)
      const { copy = join(this.#plan.directory, path), resumed } = this.#plan.remnants?.[path] ?? {}
      const sums = { ...BlockSums.from(this.#checksums.get(path)!).snapshot(), resumed }
      this.#openForReading.set(path, { descriptor: openSync(copy, 'r'), sums })
    }
    return this.#openForReading.get(path)!
  }

  #stagedPathOf(name: string): string {
    const { directory, cut: compaction } = this.#plan
    if (compaction === null) throw new Error('a survey cannot write files')
    if (!isArchiveName(name)) throw new Error(`${name} cannot be in the archive`)
    if (this.#isLinkByStagedName.size === 0) mkdirSync(stagingFolder(directory, compaction), { recursive: true })
    return join(stagingFolder(directory, compaction), name)
  }

  #endWriting(): void {
    if (this.#writing === null) return
    const { descriptor } = this.#writing
    fdatasyncSync(descriptor)
    this.#writing = null
    closeSync(descriptor)
  }
}
