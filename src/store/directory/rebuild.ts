/**
 * Builds a good copy of a public file while its server goes on appending, and then puts it in its place.
 * guard.ts has the invariants.
 */
import { closeSync, fdatasyncSync, linkSync, lstatSync, openSync, renameSync, writeSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { type Sums, wrongBlocks } from '../../core/records/sums.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { fillChunk } from '../files/assemble.ts'
import { type PublicFiles, publicPath, type Recent } from '../files/files.ts'
import { salvage } from '../files/lines.ts'
import { CHUNK_BYTES, type RepairSource, writeChunk } from '../files/source.ts'
import { asideName, makeAside } from './aside.ts'
import { type MendOptions, mendedPath } from './mend.ts'

export class Rebuild {
  readonly #options: MendOptions
  readonly #files: PublicFiles
  readonly #log: string
  /** The bytes that `#sums` covers must be found somewhere. The later ones come from memory. */
  readonly #sums: Sums
  readonly #recent: Recent
  #copy: FileHandle | null = null
  /** How far the open file has been copied, right or wrong. */
  #copied = 0
  /** The offsets of the copy's chunks that have wrong blocks. */
  readonly #wrong: number[] = []
  /** The length of the copy. */
  #end: number
  /** The other server that has supplied bytes last; null if none was needed. */
  donor: string | null = null

  constructor(options: MendOptions, files: PublicFiles, log: string) {
    this.#options = options
    this.#files = files
    this.#log = log
    this.#recent = files.keepLines(log)
    this.#sums = this.#recent.after
    this.#end = this.#sums.length
  }

  /**
   * Goes on with the copy. It may be called again after an error.
   * @returns whether the copy is complete; false if nobody has the next bytes now, or the signal is aborted
   */
  async fill(source: RepairSource, signal: AbortSignal): Promise<boolean> {
    this.#copy ??= await open(mendedPath(this.#options.directory, this.#log), 'w+')
    const copy = this.#copy
    for (this.#addRecent(); !signal.aborted; this.#addRecent()) {
      if (this.#copied < this.#sums.length) await this.#copyOwn(copy)
      else if (this.#wrong.length === 0) return true
      else if (await this.#correct(copy, this.#wrong[0]!, source, signal)) this.#wrong.shift()
      else break
    }
    return false
  }

  /**
   * Puts the complete copy in the file's place.
   * @param keep whether what is in that place is kept aside
   * @returns the folder in which it is kept, if any
   * @throws if the signal is aborted, because a switch may have replaced the file
   */
  async finish(keep: boolean, signal: AbortSignal): Promise<string | null> {
    const { directory } = this.#options
    const [path, mended] = [publicPath(directory, this.#log), mendedPath(directory, this.#log)]
    await this.#copy!.datasync()
    const isThere = lstatSync(path, { throwIfNoEntry: false }) !== undefined
    const aside = keep && isThere ? await makeAside(directory) : null
    // Nothing is awaited from here on, so no line is appended in between (G3).
    signal.throwIfAborted()
    this.#addRecent()
    fdatasyncSync(this.#copy!.fd)
    const descriptor = openSync(mended, 'a+')
    try {
      if (aside !== null) keepAs(path, join(aside, asideName(`${this.#log}.jsonl`)))
      renameSync(mended, path)
    } catch (error) {
      closeSync(descriptor)
      throw error
    }
    this.#files.continueIn(this.#log, descriptor)
    try {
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

  /** All of the open file is copied before anybody is asked, because it may have lost its name. */
  async #copyOwn(copy: FileHandle): Promise<void> {
    const at = this.#copied
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, this.#sums.length - at))
    const { descriptor } = this.#files.file(this.#log)
    chunk.set(await salvage(descriptor, at, at + chunk.length))
    await writeChunk(copy, chunk, at)
    if (wrongBlocks(this.#sums, chunk, at).length > 0) this.#wrong.push(at)
    this.#copied += chunk.length
  }

  /** @returns whether the chunk is right now */
  async #correct(copy: FileHandle, at: number, source: RepairSource, signal: AbortSignal): Promise<boolean> {
    const { directory, changes } = this.#options
    // A person may have put a good copy in the file's place.
    const wanted = { name: this.#log, sums: this.#sums, nearby: [publicPath(directory, this.#log)] }
    const onBytes = (): void => {
      this.donor = source.name
      changes.advanced(this.#log)
    }
    const isRight = await fillChunk(copy, at, wanted, { source, signal, onBytes })
    if (isRight) changes.advanced(this.#log)
    return isRight
  }

  #addRecent(): void {
    const bytes = Buffer.concat(this.#recent.lines)
    for (let done = 0; done < bytes.length; )
      done += writeSync(this.#copy!.fd, bytes, done, bytes.length - done, this.#end + done)
    this.#end += bytes.length
    this.#recent.lines = []
  }
}

/** A link leaves no moment without a file in the place, but some shared folders have no links. */
function keepAs(path: string, kept: string): void {
  try {
    linkSync(path, kept)
  } catch {
    renameSync(path, kept)
  }
}
