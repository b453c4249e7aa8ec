/**
 * The index of a live log file, the one to which a server appends. It tells a query which ranges of the file can match,
 * and where the line of a position is. The data structure is in tree.ts. A leaf covers about 2 MiB of lines, and stays
 * in memory until it is full. This class keeps it up to date, and stores its full leaves in the background. Lines are
 * indexed as they are appended, and those that the index has missed are read from the file.
 *
 * - X1: A query has the same items with and without the index. What is not indexed yet counts as a possible match.
 * - X2: A stored part is used only if the file's checksum up to its end is the one that it was made from. While a file
 *   is open it only grows, and a repair restores the same bytes, so that is checked once.
 * - X3: No failure of the index reaches a caller. A damaged index is deleted and built again in the background.
 * - X4: The index's memory, and the time for which it blocks the event loop, do not grow with the file.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { NEWLINE } from '../../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../../core/records/sums.ts'
import { DamageError } from '../../../platform/disk/damage.ts'
import { privateFolder } from '../../../platform/disk/private-folder.ts'
import type { Application } from '../../../protocol/service.ts'
import type { Index, LineTable, Range, Readable } from '../lines.ts'
import { type IndexedFields, indexedFieldsOf, wantedBy } from './keys.ts'
import { SHAPE, type Shape } from './nodes.ts'
import { IndexDamage } from './records.ts'
import { Tree } from './tree.ts'

/** Indexing a chunk takes a millisecond or two, so with the pause a build takes about a quarter of a core. */
const CHUNK_BYTES = 1 << 20
const PAUSE_MS = 4
const RETRY_MS = 5000
const WHOLE_FILE: Range = { start: 0, end: Number.POSITIVE_INFINITY }

export type IndexOptions = {
  app: Pick<Application, 'catalog'>
  directory: string
  logger?: { warn(text: string): void }
  /** `SHAPE` by default. */
  indexShape?: Shape
}

export const indexPath = (directory: string, log: string): string => join(privateFolder(directory), `${log}.index`)

/**
 * @param file gives the public file at its current length
 * @param indexed a tree with the file's first lines
 * @returns undefined if this file has no index
 */
export function openIndex(
  options: IndexOptions,
  log: string,
  file: () => Readable,
  indexed?: Tree,
): FileIndex | undefined {
  const keys = indexedFieldsOf(options.app.catalog.of(log))
  return keys === null ? undefined : new FileIndex(options, log, keys, file, indexed)
}

export class FileIndex implements Index {
  readonly #options: IndexOptions
  readonly #log: string
  readonly #keys: IndexedFields
  readonly #file: () => Readable
  readonly #loaded: Promise<void>
  /** Null until the index is loaded, and after it is closed. */
  #tree: Tree | null = null
  #catchingUp: Promise<void> | null = null
  /**
   * The lines that are appended while the last missed ones are read. Without them, the index of a busy file would never
   * catch up.
   */
  #appendedMeanwhile: [offset: number, lines: Buffer][] | null = null
  #isFailing = false
  readonly #closing = new AbortController()

  constructor(options: IndexOptions, log: string, keys: IndexedFields, file: () => Readable, indexed?: Tree) {
    this.#options = options
    this.#log = log
    this.#keys = keys
    this.#file = file
    this.#tree = indexed ?? null
    this.#loaded = indexed === undefined ? this.#load() : Promise.resolve()
  }

  /** Call this when whole lines have been written at an offset of the file. */
  appended(offset: number, lines: Uint8Array): void {
    const tree = this.#tree
    if (tree === null) return
    // `tree.end` is how far the file is indexed, and the tree takes lines only in order. If the tree is slightly
    // behind, the lines are buffered for `#readMissed`; otherwise they are read from the file later.
    if (offset === tree.end) this.#add(tree, Buffer.from(lines.buffer, lines.byteOffset, lines.length))
    else if (offset - tree.end < 2 * CHUNK_BYTES) this.#appendedMeanwhile?.push([offset, Buffer.from(lines)])
    if (tree.hasFullLeaf || tree.end < offset + lines.length) this.#startCatchingUp()
  }

  around(n: number): Promise<Range> {
    return this.#queryTree((tree) => tree.around(n), WHOLE_FILE)
  }

  tableOf(n: number): Promise<LineTable | null> {
    return this.#queryTree((tree) => tree.tableOf(n), null)
  }

  cachedTableOf(n: number): LineTable | null {
    return this.#tree?.cachedTableOf(n) ?? null
  }

  async narrow(...[query, range, isBackwards]: Parameters<Index['narrow']>): Promise<Range | null> {
    const wanted = wantedBy(this.#keys, query)
    return wanted === null ? range : this.#queryTree((tree) => tree.narrow(wanted, range, isBackwards), range)
  }

  /** Resolves when the whole file is indexed, and every full leaf is stored. */
  async complete(): Promise<void> {
    await this.#loaded
    this.#startCatchingUp()
    await this.#catchingUp
  }

  close(): void {
    this.#closing.abort()
    this.#tree?.records.close()
    this.#tree = null
  }

  /** See tree.ts. */
  seal(position: number): void {
    this.#tree?.seal(position)
  }

  unseal(position: number): void {
    this.#tree?.unseal(position)
    if (this.#tree?.hasFullLeaf) this.#startCatchingUp()
  }

  /**
   * Ends the index, because its file is replaced by one with the lines after a position.
   * @returns the trees of the earlier lines and of those; none without a seal there, and then the index is deleted
   */
  splitAt(position: number): [earlier: Tree, later: Tree] | null {
    const earlier = this.#tree
    const later = earlier?.splitAt(position, indexPath(this.#options.directory, this.#log))
    if (later) this.#tree = null
    this.close()
    if (later) return [earlier!, later]
    this.#newTree().records.discard()
    return null
  }

  #newTree(): Tree {
    const { directory, indexShape = SHAPE } = this.#options
    return new Tree(indexPath(directory, this.#log), this.#keys, indexShape)
  }

  async #load(): Promise<void> {
    const tree = this.#newTree()
    // Nothing is awaited for an empty file, so that its first lines need not be read back.
    if (this.#file().length === 0) {
      tree.records.discard()
      this.#tree = this.#newTree()
      return
    }
    const failure = await tree.load(this.#file()).catch((error: NodeJS.ErrnoException) => error)
    if (this.#closing.signal.aborted) return tree.records.close()
    this.#tree = tree
    // Damage is worth a warning. An index that is missing, or has another format or other lines, is rebuilt silently.
    if (failure instanceof IndexDamage) this.#rebuild(tree, failure)
    else if (failure !== undefined) this.#rebuild(tree, null)
    else void this.#queryTree(() => tree.warmUp(), undefined)
  }

  async #queryTree<T>(lookUp: (tree: Tree) => Promise<T>, withoutIndex: T): Promise<T> {
    await this.#loaded
    const tree = this.#tree
    if (tree === null) return withoutIndex
    // If etcd or RabbitMQ orders the events, the file can gain lines without `appended` (see `PublicFiles.confirm`).
    if (this.#catchingUp === null && tree.end < this.#file().length) this.#startCatchingUp()
    return lookUp(tree).catch((error: Error) => {
      this.#rebuild(tree, error)
      return withoutIndex
    })
  }

  #rebuild(tree: Tree, damage: Error | null): void {
    if (tree !== this.#tree) return
    if (damage !== null) this.#warn(`is built again: ${damage.message}`)
    tree.records.discard()
    this.#tree = this.#newTree()
    this.#startCatchingUp()
  }

  #add(tree: Tree, lines: Buffer): void {
    if (tree !== this.#tree) return
    try {
      tree.add(lines)
    } catch (error) {
      this.#warn(`is switched off: ${(error as Error).message}`)
      this.close()
    }
  }

  #startCatchingUp(): void {
    this.#catchingUp ??= this.#catchUp()
  }

  /** Stores full leaves and indexes missed lines until nothing is left. Nothing else writes to the index's file. */
  async #catchUp(): Promise<void> {
    await this.#loaded
    const scratch = { bytes: Buffer.alloc(0) }
    for (let tree = this.#tree; tree !== null; tree = this.#tree) {
      const file = this.#file()
      try {
        if (tree.hasFullLeaf) {
          await tree.storeLeaves(file)
          this.#isFailing = false
        } else if (tree.end < file.length) await this.#readMissed(tree, file, scratch)
        else break
      } catch (error) {
        // The tree was closed or replaced meanwhile, so its error does not matter.
        if (tree !== this.#tree) continue
        // Damage of the log file itself is reported and repaired by directory/guard.ts.
        if (error instanceof IndexDamage) this.#rebuild(tree, error)
        else if (!(error instanceof DamageError) && !this.#isFailing) {
          this.#warn(`cannot be written, so queries get slower: ${(error as Error).message}`)
          this.#isFailing = true
        }
        await this.#pause(RETRY_MS, false)
      }
    }
    this.#catchingUp = null
  }

  /** Reads and indexes the next chunk of the lines that the tree lacks. The chunk grows until it has a whole line. */
  async #readMissed(tree: Tree, file: Readable, scratch: { bytes: Buffer }): Promise<void> {
    const start = tree.end
    const isLast = file.length - start <= CHUNK_BYTES
    const appendedMeanwhile: [number, Buffer][] = []
    if (isLast) this.#appendedMeanwhile = appendedMeanwhile
    try {
      for (let size = Math.min(CHUNK_BYTES, file.length - start); ; size *= 2) {
        if (scratch.bytes.length < size + 2 * BLOCK_BYTES)
          scratch.bytes = Buffer.allocUnsafeSlow(size + 2 * BLOCK_BYTES)
        const bytes = await file.read(start, start + size, scratch.bytes)
        const wholeLinesBytes = start + size >= file.length ? bytes.length : bytes.lastIndexOf(NEWLINE) + 1
        if (wholeLinesBytes === 0) continue
        this.#add(tree, bytes.subarray(0, wholeLinesBytes))
        break
      }
    } finally {
      this.#appendedMeanwhile = null
    }
    for (const [offset, lines] of appendedMeanwhile) if (offset === tree.end) this.#add(tree, lines)
    if (!isLast) await this.#pause(PAUSE_MS, true)
  }

  #pause(ms: number, keepsProcessAlive: boolean): Promise<void> {
    return sleep(ms, undefined, { ref: keepsProcessAlive, signal: this.#closing.signal }).catch(() => {})
  }

  #warn(text: string): void {
    this.#options.logger?.warn(`the index of ${this.#log}.jsonl ${text}`)
  }
}
