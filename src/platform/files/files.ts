/**
 * The public files `<log>.jsonl`, such as `publications.jsonl`. They grow by whole lines. The checksums of their blocks
 * are kept in memory: every read is compared with them, and a checkpoint can state them without reading the files
 * again.
 */
import { closeSync, fdatasync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { quote } from '../../protocol/errors.ts'
import { isLogName } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import { isFull, type WriterOptions } from '../journal/writer.ts'
import type { Readable } from './lines.ts'
import { type Page, queryLines } from './query.ts'
import { BlockSums, type FileState } from './sums.ts'

type PublicFile = {
  descriptor: number
  /** Lines that are not completely in the file yet. `written` counts the bytes that are. */
  pending: { lines: Uint8Array; written: number }[]
  /** The checksums of the written part. */
  sums: BlockSums
  dirty: boolean
}

/** The path of a public file. @throws if `log` is not a valid name, since it could lead to another file */
export function publicPath(directory: string, log: string): string {
  if (!isLogName(log)) throw new Error(`not the name of a public file: ${quote(log)}`)
  return join(directory, `${log}.jsonl`)
}

const dataSync = promisify(fdatasync)
const RETRY_MS = 1000

export type PublicFilesOptions = WriterOptions & { directory: string }

export class PublicFiles {
  readonly #options: PublicFilesOptions
  readonly #files = new Map<string, PublicFile>()
  #retry: NodeJS.Timeout | null = null
  #whenWritten: (() => void)[] = []

  constructor(options: PublicFilesOptions) {
    this.#options = options
  }

  /** Opens a file, or creates it. @param sums the checksums of its current content, if it has any */
  open(log: string, sums: BlockSums = new BlockSums()): void {
    const descriptor = openSync(publicPath(this.#options.directory, log), 'a+')
    this.#files.set(log, { descriptor, pending: [], sums, dirty: true })
  }

  /** Appends whole lines. */
  append(log: string, lines: Uint8Array): void {
    if (!this.#files.has(log)) this.open(log)
    const file = this.#files.get(log)!
    file.dirty = true
    file.pending.push({ lines, written: 0 })
    if (file.pending.length === 1) this.#write(file)
  }

  /** The names of all logs, sorted. */
  get logs(): string[] {
    return [...this.#files.keys()].sort()
  }

  /** Whether lines of a file are still waiting for disk space. */
  isBehind(log: string): boolean {
    return (this.#files.get(log)?.pending.length ?? 0) > 0
  }

  /** All files, up to their last written line. */
  readable(): Readable[] {
    return this.logs.map((log) => {
      const { descriptor, sums } = this.#files.get(log)!
      return sums.readable(log, descriptor)
    })
  }

  /**
   * Reads a page of a public file.
   * @param upTo the last position that the page may contain
   * @returns the page and the position up to which it is complete. While the disk is full, the file may lack lines;
   * then `stale` is true and the position is null.
   * @throws {DamageError} if the file is damaged there
   */
  async query(query: Query, upTo: number): Promise<Page & { position: number | null; stale: boolean }> {
    const stale = this.isBehind(query.log)
    const page = await queryLines(this.find(query.log), query, upTo)
    return { ...page, position: stale ? null : upTo, stale }
  }

  /** A public file at its current length; null if it does not exist. */
  find(log: string): Readable | null {
    return this.readable().find((file) => file.log === log) ?? null
  }

  /** The state of every file for a checkpoint, and the function that makes the files durable up to there. */
  mark(): { files: Record<string, FileState>; sync: () => Promise<void> } {
    const states = this.logs.map((log): [string, FileState] => {
      const { sums, pending } = this.#files.get(log)!
      const all = sums.followedBy(pending.map(({ lines }) => lines))
      return [log, { bytes: all.length, sums: all.show() }]
    })
    const dirty = [...this.#files.values()].filter((file) => file.dirty)
    for (const file of dirty) file.dirty = false
    const sync = async (): Promise<void> => {
      if (dirty.some((file) => file.pending.length > 0)) await this.#written()
      for (const file of dirty) await dataSync(file.descriptor)
    }
    return { files: Object.fromEntries(states), sync }
  }

  close(): void {
    if (this.#retry !== null) clearTimeout(this.#retry)
    for (const { descriptor } of this.#files.values()) closeSync(descriptor)
  }

  /** Resolves when all appended lines are in the files. */
  #written(): Promise<void> {
    return new Promise((resolve) => {
      this.#whenWritten.push(resolve)
      this.#tellWritten()
    })
  }

  #tellWritten(): void {
    if ([...this.#files.values()].some((file) => file.pending.length > 0)) return
    for (const resolve of this.#whenWritten.splice(0)) resolve()
  }

  #write(file: PublicFile): void {
    try {
      for (let next = file.pending[0]; next !== undefined; next = file.pending[0]) {
        const { lines } = next
        while (next.written < lines.length) {
          next.written += writeSync(file.descriptor, lines, next.written)
        }
        file.sums.update(lines)
        file.pending.shift()
      }
    } catch (error) {
      if (!isFull(error as Error)) return this.#options.onFailure(error as Error)
      this.#options.onFull()
      this.#retry ??= setTimeout(() => this.#writeAgain(), RETRY_MS).unref()
    }
  }

  #writeAgain(): void {
    this.#retry = null
    for (const file of this.#files.values()) if (file.pending.length > 0) this.#write(file)
    this.#tellWritten()
  }
}
