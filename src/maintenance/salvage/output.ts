/** Writes the lines that stay into the new folder. A file that stays as it is becomes a link, and needs no space. */
import { appendFileSync, constants, copyFileSync, linkSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { BlockSums } from '../../core/records/sums.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { CATALOG } from '../../services/logs.ts'
import { archivePath } from '../../store/archive/paths.ts'
import { chunksOf, type FileAccess, type Line, linesIn, offsetBefore } from '../../store/compaction/file-access.ts'
import { publicPath } from '../../store/files/files.ts'
import { CHUNK_BYTES, readBytes, sizeOf } from './blocks.ts'
import type { Part } from './survey.ts'

/** Reads files by their whole paths. The readers of a compaction call nothing else. */
export const PLAIN_ACCESS = { logs: [], read: readBytes } as unknown as FileAccess

/** Some shared folders have no links. */
export function linkOrCopy(from: string, to: string): void {
  try {
    linkSync(from, to)
  } catch {
    copyFileSync(from, to, constants.COPYFILE_FICLONE)
  }
}

/** A segment or a live file of the new folder. */
export class NewPart {
  readonly path: string
  readonly sums = new BlockSums()
  /** The positions of its first and last line; 0 while it has none. */
  first = 0
  last = 0
  /** The old file, for as long as that begins with all lines so far. Until then, `path` does not exist. */
  #twin: string | null
  #pending: Uint8Array[] = []
  #pendingBytes = 0

  constructor(path: string, old: string | null) {
    this.path = path
    this.#twin = old
  }

  add(n: number, bytes: Uint8Array): void {
    this.first ||= n
    this.last = n
    this.#pending.push(bytes)
    this.#pendingBytes += bytes.length
    if (this.#pendingBytes >= CHUNK_BYTES) this.#flush()
  }

  *linesAfter(log: string, after: number): Generator<Line> {
    if (this.last <= after) return
    this.#flush()
    const [path, bytes] = [this.#twin ?? this.path, this.sums.length]
    for (const chunk of chunksOf(PLAIN_ACCESS, path, offsetBefore(PLAIN_ACCESS, path, bytes, after), bytes))
      for (const line of linesIn(CATALOG, log, chunk)) if (line.n > after) yield line
  }

  /** Makes the file durable. */
  end(): void {
    this.#flush()
    if (this.sums.length === 0) writeFileSync(this.path, '')
    else if (this.#twin !== null && sizeOf(this.#twin) === this.sums.length) linkOrCopy(this.#twin, this.path)
    else this.#leaveTwin()
    this.#twin = null
    syncPathSync(this.path)
  }

  #flush(): void {
    if (this.#pendingBytes === 0) return
    const [bytes, at] = [Buffer.concat(this.#pending), this.sums.length]
    this.#pending = []
    this.#pendingBytes = 0
    if (this.#twin !== null && !readBytes(this.#twin, at, at + bytes.length).equals(bytes)) this.#leaveTwin()
    if (this.#twin === null) appendFileSync(this.path, bytes)
    this.sums.update(bytes)
  }

  #leaveTwin(): void {
    // The rest of the old file is not read, because the disk may be unable to.
    for (let at = 0; this.#twin !== null && at < this.sums.length; at += CHUNK_BYTES)
      appendFileSync(this.path, readBytes(this.#twin, at, Math.min(at + CHUNK_BYTES, this.sums.length)))
    this.#twin = null
  }
}

/** `from` is the position after which the live file begins. Each segment takes the lines up to `upTo`. */
export type NewLog = { segments: { upTo: number; part: NewPart }[]; from: number; live: NewPart }

export class Output {
  readonly logs = new Map<string, NewLog>()
  readonly #directory: string

  constructor(directory: string, old: ReadonlyMap<string, readonly Part[]>) {
    this.#directory = directory
    for (const [log, parts] of old) {
      const segments = parts.slice(0, -1).map(({ path, last }) => ({
        upTo: last,
        part: new NewPart(archivePath(directory, `${basename(path)}.new`), path),
      }))
      const { path, first } = parts.at(-1)!
      this.logs.set(log, { segments, from: first - 1, live: new NewPart(publicPath(directory, log), path) })
    }
  }

  add(log: string, n: number, bytes: Uint8Array): void {
    if (!this.logs.has(log))
      this.logs.set(log, { segments: [], from: 0, live: new NewPart(publicPath(this.#directory, log), null) })
    const { segments, from, live } = this.logs.get(log)!
    const part = n > from ? live : segments.find(({ upTo }) => n <= upTo)!.part
    part.add(n, bytes)
  }

  partsOf(log: string): NewPart[] {
    const own = this.logs.get(log)
    return own === undefined ? [] : [...own.segments.map(({ part }) => part), own.live]
  }

  /** The lines of a log that have been added so far, after a position. */
  *linesAfter(log: string, after: number): Generator<Line> {
    for (const part of this.partsOf(log)) yield* part.linesAfter(log, after)
  }
}
