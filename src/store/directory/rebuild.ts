/**
 * Builds a good copy of a damaged log file while the server goes on appending to it, and then renames the copy into
 * place. It first copies the open file, then replaces the blocks that do not match their checksums by those of other
 * servers, and takes the newest lines from memory. No line is lost or doubled, and a crash leaves the old file or the
 * whole new one. guard.ts decides when to do this.
 *
 * The copy has two parts. The older part must match `#sums`, the checksums of the file's 16 KiB blocks, and is
 * processed in chunks of 512 KiB. The newer part is `#recent`, the lines that `PublicFiles` keeps in memory during the
 * repair. The caller repeats `fill` until it returns true, and then calls `finish`.
 */

import { closeSync, fdatasyncSync, linkSync, lstatSync, openSync, renameSync, writeSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { BLOCK_BYTES, type Resumed, type Sums, wrongBlocks } from '../../core/records/sums.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { fillChunk, type WantedFile } from '../files/assemble.ts'
import { type PublicFiles, publicPath, type RecentLines } from '../files/files.ts'
import { type Readable, readRangeLeniently, readsBy } from '../files/lines.ts'
import { Remnant } from '../files/remnant.ts'
import { type BlockSupply, CHUNK_BYTES, type RepairSource, writeChunk } from '../files/source.ts'
import { checkedReads } from '../files/sums.ts'
import { asideName, makeAside } from './aside.ts'
import { type RepairOptions, repairCopyPath } from './repair.ts'

export class Rebuild {
  readonly #options: RepairOptions
  readonly #files: PublicFiles
  readonly #log: string
  /** The checksums of the older part, whose bytes must come from the damaged file or from other servers. */
  readonly #sums: Sums
  readonly #recent: RecentLines
  #copy: FileHandle | null = null
  /** How far the open file has been copied, right or wrong. */
  #copiedBytes = 0
  /** The offsets of the copy's chunks that have wrong blocks. */
  readonly #wrongChunks: number[] = []
  /** The length of the copy. */
  #copyLength: number
  /** The other server that has supplied bytes last; null if none was needed. */
  donor: string | null = null
  /** What the copy still lacks after `fill` has returned false. */
  readonly remnant: Remnant
  readonly #wanted: WantedFile

  constructor(options: RepairOptions, files: PublicFiles, log: string) {
    this.#options = options
    this.#files = files
    this.#log = log
    this.#recent = files.retainRecentLines(log)
    this.#sums = this.#recent.precedingSums
    this.#copyLength = this.#sums.length
    // A person may have put a good copy in the file's place.
    this.#wanted = { name: log, sums: this.#sums, nearby: [publicPath(options.directory, log)] }
    this.remnant = new Remnant(repairCopyPath(options.directory, log), this.#wanted, true)
    this.remnant.live = { flush: () => this.#flush(), readFrom: (offset) => this.#readFrom(offset) }
  }

  /**
   * Goes on with the copy. It may be called again after an error.
   * @returns whether the copy is complete; false if nobody has the next bytes now, or the signal is aborted
   */
  async fill(source: RepairSource, signal: AbortSignal): Promise<boolean> {
    this.#copy ??= await open(repairCopyPath(this.#options.directory, this.#log), 'w+')
    const copy = this.#copy
    const supply = this.#supplyOf(source, signal)
    for (this.#appendRecentLines(); !signal.aborted; this.#appendRecentLines()) {
      if (this.#copiedBytes < this.#sums.length) await this.#copyNextChunk(copy)
      else if (this.#wrongChunks.length === 0) {
        this.remnant.ranges = []
        return true
      } else if (await fillChunk(copy, this.#wrongChunks[0]!, this.#wanted, supply)) {
        this.#wrongChunks.shift()
        this.#options.changes.advanced(this.#log)
      } else if (!(await this.remnant.mend(supply, this.#files.file(this.#log).descriptor))) break
    }
    return false
  }

  /**
   * Puts the complete copy in the file's place.
   * @param keepsAside whether the file that is in that place is kept, for a person to examine
   * @returns the folder in which it is kept, if any
   * @throws if the signal is aborted, because a compaction may have replaced the file
   */
  async finish(keepsAside: boolean, signal: AbortSignal): Promise<string | null> {
    const { directory } = this.#options
    const path = publicPath(directory, this.#log)
    const repairCopy = repairCopyPath(directory, this.#log)
    await this.#copy!.datasync()
    const exists = lstatSync(path, { throwIfNoEntry: false }) !== undefined
    const aside = keepsAside && exists ? await makeAside(directory) : null
    // Nothing is awaited from here on, so no line is appended in between (invariant G3 in guard.ts).
    signal.throwIfAborted()
    this.#appendRecentLines()
    fdatasyncSync(this.#copy!.fd)
    const descriptor = openSync(repairCopy, 'a+')
    try {
      if (aside !== null) linkOrMove(path, join(aside, asideName(`${this.#log}.jsonl`)))
      renameSync(repairCopy, path)
    } catch (error) {
      closeSync(descriptor)
      throw error
    }
    this.#files.continueInRepairedFile(this.#log, descriptor)
    try {
      // The server already appends to the new file. If the rename cannot be made durable, the process must end.
      if (aside !== null) syncPathSync(aside)
      syncPathSync(directory)
    } catch (error) {
      this.#files.fail(error as Error)
    }
    return aside
  }

  /** An incomplete copy stays on the disk, where the repair at the next start uses it. */
  async close(): Promise<void> {
    await this.#copy?.close()
  }

  /**
   * The whole open file is copied before other servers are asked. If its name was deleted, its bytes exist only as long
   * as this process runs.
   */
  async #copyNextChunk(copy: FileHandle): Promise<void> {
    const offset = this.#copiedBytes
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, this.#sums.length - offset))
    const { descriptor } = this.#files.file(this.#log)
    chunk.set(await readRangeLeniently(descriptor, offset, offset + chunk.length))
    await writeChunk(copy, chunk, offset)
    if (wrongBlocks(this.#sums, chunk, offset).length > 0) this.#wrongChunks.push(offset)
    this.#copiedBytes += chunk.length
  }

  #supplyOf(source: RepairSource, signal: AbortSignal): BlockSupply {
    const onBytes = (): void => {
      this.donor = source.name
      this.#options.changes.advanced(this.#log)
    }
    const onCorrected = (note: string): void => {
      this.donor = note
    }
    return { source, signal, onBytes, onCorrected }
  }

  #flush(): Resumed | undefined {
    this.#appendRecentLines()
    const { length } = this.#sums
    const endsInLostBlock = length % BLOCK_BYTES > 0 && this.remnant.ranges.at(-1)?.[1] === length
    return endsInLostBlock ? { offset: length, crc: this.#sums.of(Math.floor(length / BLOCK_BYTES)) } : undefined
  }

  /** It fails once the repair has ended, because the copy is closed then. */
  #readFrom(offset: number): Readable {
    const sums = { ...this.#files.sumsOf(this.#log), resumed: this.#flush() }
    const read: Readable['read'] = (start, end, buffer) =>
      readsBy(checkedReads(this.#log, this.#copy!.fd, sums)).read(offset + start, offset + end, buffer)
    return { log: this.#log, length: sums.length - offset, read }
  }

  #appendRecentLines(): void {
    const bytes = Buffer.concat(this.#recent.lines)
    for (let writtenBytes = 0; writtenBytes < bytes.length;)
      writtenBytes += writeSync(
        this.#copy!.fd,
        bytes,
        writtenBytes,
        bytes.length - writtenBytes,
        this.#copyLength + writtenBytes,
      )
    this.#copyLength += bytes.length
    this.#recent.lines = []
  }
}

/** With a hard link, the path is never without a file. But some shared folders have no links. */
function linkOrMove(path: string, asidePath: string): void {
  try {
    linkSync(path, asidePath)
  } catch {
    renameSync(path, asidePath)
  }
}
