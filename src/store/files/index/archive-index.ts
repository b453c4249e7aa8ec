/**
 * Manages the indexes of a log's segments, the unchanging files in `archive/` that a compaction makes of older lines.
 * Each server builds its own indexes in `private/index/`, in the background and newest segment first. An index is a
 * tree (tree.ts) with an outline, a small summary by which most queries can skip the segment. A query has the same
 * result without an index, and a damaged index is rebuilt without any caller noticing (invariants X1 and X3 in
 * file-index.ts).
 *
 * - X5: An index is used only with the bytes that it was made from. It is deleted when a later compaction drops its
 *   segment.
 * - X6: A start reads no index. Only the outlines that queries have needed stay in memory, and a few trees.
 * - X7: A segment that was a live file gets that file's tree, if the tree has exactly its lines.
 *
 * An index answers three lookups: `around` and `tableOf` say where a position is, and `narrow` gives the
 * next byte range that may match a query.
 */
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { DamageError } from '../../../platform/disk/damage.ts'
import { privateFolder } from '../../../platform/disk/private-folder.ts'
import { readSpace } from '../../../platform/disk/space.ts'
import type { Segment } from '../../compaction/manifest.ts'
import type { Index, Readable } from '../lines.ts'
import type { IndexOptions } from './file-index.ts'
import { type IndexedFields, indexedFieldsOf, wantedBy } from './keys.ts'
import { SHAPE } from './nodes.ts'
import { OtherFormat } from './records.ts'
import { mayHave, type Outline, readOutline, writeSegmentIndex } from './segment-index.ts'
import { Tree } from './tree.ts'

const MAX_OPEN_TREES = 8
const RETRY_MS = 30_000
/** Indexes leave this much of the disk free, or a tenth of a small one, so that they never make it count as full. */
const MIN_FREE_BYTES = 128 << 20

/** A segment of the archive. Its `log` is that of its lines. */
export type ReadableSegment = Readable & { segment: Segment }

type IndexEntry = {
  file: ReadableSegment
  /** Which fields of the log's lines are indexed. */
  keys: IndexedFields
  path: string
  isStored: boolean
  outline: Promise<Outline> | null
  /** The tree of the live file that the segment has been, until a build takes it. */
  inherited?: Tree | undefined
}

type OpenTree = { tree: Tree; opened: Promise<void>; searches: number }

export const indexFolder = (directory: string): string => join(privateFolder(directory), 'index')

function openTree({ path, keys }: IndexEntry, root: Outline['root']): OpenTree {
  const tree = new Tree(path, keys, SHAPE)
  return { tree, opened: tree.openFinished(root), searches: 0 }
}

export class ArchiveIndex {
  readonly #options: IndexOptions
  readonly #folder: string
  /** By the name of the segment. */
  #entries = new Map<string, IndexEntry>()
  /** The open trees, least recently used first. */
  readonly #trees = new Map<IndexEntry, OpenTree>()
  /** By log. */
  readonly #offers = new Map<string, Tree>()
  #building: Promise<void> | null = null
  /** The index that is being built, or a pause (without an entry), and the controller that aborts it. */
  #currentStep: { entry: IndexEntry | null; abortion: AbortController } | null = null
  #isFailing = false

  constructor(options: IndexOptions) {
    this.#options = options
    this.#folder = indexFolder(options.directory)
  }

  /** Takes the tree of a live file that may become a segment. `setSegments` must follow in the same tick. */
  offer(log: string, tree: Tree): void {
    this.#offers.set(log, tree)
  }

  /** Sets the segments of the current snapshot: builds the indexes that they lack, and deletes all others. */
  setSegments(files: readonly ReadableSegment[]): void {
    const { catalog } = this.#options.app
    const unusedPaths = new Set(this.#storedPaths())
    // The log that stores the pieces of large values gets no index here.
    const keysByLog = new Map<string, IndexedFields | null>([[catalog.pieces.log, null]])
    const entries = new Map<string, IndexEntry>()
    for (const file of files.toSorted((a, b) => b.segment.last - a.segment.last)) {
      if (!keysByLog.has(file.log)) keysByLog.set(file.log, indexedFieldsOf(catalog.of(file.log)))
      const { name } = file.segment
      const keys = keysByLog.get(file.log)
      if (!keys) continue
      const path = join(this.#folder, name.replace(/\.jsonl$/, '.index'))
      const entry = this.#entries.get(name) ?? { keys, path, outline: null }
      entries.set(name, Object.assign(entry, { file, isStored: unusedPaths.delete(path) }))
      this.#inherit(entries.get(name)!)
      if (entries.get(name)!.inherited) unusedPaths.delete(`${path}.new`)
    }
    for (const tree of this.#offers.values()) tree.records.discard()
    this.#offers.clear()
    this.#replaceEntries(entries)
    // The temporary file of the running build must stay.
    if (this.#currentStep?.entry) unusedPaths.delete(`${this.#currentStep.entry.path}.new`)
    for (const path of unusedPaths) this.#delete(path)
    this.#startBuilding()
  }

  /** @returns undefined if the segment's log has no index */
  of({ name, bytes }: Segment): Index | undefined {
    const entry = this.#entries.get(name)
    return (
      entry && {
        around: (n) =>
          this.#queryIndex(entry, { start: 0, end: bytes }, (outline) =>
            this.#search(entry, outline, (tree) => tree.around(n)),
          ),
        tableOf: (n) =>
          this.#queryIndex(entry, null, (outline) => this.#search(entry, outline, (tree) => tree.tableOf(n))),
        cachedTableOf: (n) => this.#trees.get(entry)?.tree.cachedTableOf(n) ?? null,
        narrow: async (query, range, isBackwards) => {
          const wanted = wantedBy(entry.keys, query)
          if (wanted === null) return range
          return this.#queryIndex(entry, range, async (outline) =>
            mayHave(outline, wanted)
              ? this.#search(entry, outline, (tree) => tree.narrow(wanted, range, isBackwards))
              : null,
          )
        },
      }
    )
  }

  /** Resolves when every segment has its index. */
  async complete(): Promise<void> {
    await this.#building
  }

  close(): void {
    this.#replaceEntries(new Map())
  }

  /** X7: lines never grow, so the same positions and length mean the same bytes. */
  #inherit(entry: IndexEntry): void {
    const { log, segment } = entry.file
    const tree = this.#offers.get(log)
    if (tree === undefined || entry.isStored) return
    const { first, last } = tree.positions
    if (first !== segment.first || last !== segment.last || tree.end !== segment.bytes) return
    try {
      mkdirSync(this.#folder, { recursive: true })
      tree.records.moveTo(`${entry.path}.new`)
    } catch {
      // The index is built from the segment instead.
      return
    }
    entry.inherited = tree
    this.#offers.delete(log)
  }

  #isCurrent(entry: IndexEntry): boolean {
    return this.#entries.get(entry.file.segment.name) === entry
  }

  #replaceEntries(entries: Map<string, IndexEntry>): void {
    for (const [name, { inherited }] of this.#entries) if (!entries.has(name)) inherited?.records.discard()
    this.#entries = entries
    for (const entry of this.#trees.keys()) if (!this.#isCurrent(entry) || !entry.isStored) this.#closeTree(entry)
    // Ends the build of a dropped segment's index, and also a pause, so that new segments need not wait for a retry.
    const building = this.#currentStep?.entry
    if (!building || !this.#isCurrent(building)) this.#currentStep?.abortion.abort()
  }

  /** Looks something up in an index. If it is missing or damaged, the result is `withoutIndex`, and it is rebuilt. */
  async #queryIndex<T>(entry: IndexEntry, withoutIndex: T, lookUp: (outline: Outline) => Promise<T>): Promise<T> {
    if (!entry.isStored || !this.#isCurrent(entry)) return withoutIndex
    entry.outline ??= readOutline(entry.path, entry.file.segment)
    const { outline } = entry
    try {
      return await lookUp(await outline)
    } catch (error) {
      // Another lookup has already discarded this index, or the segment is gone, so there is nothing to rebuild.
      if (entry.outline !== outline || !this.#isCurrent(entry)) return withoutIndex
      if (!(error instanceof OtherFormat)) this.#warn(entry, `is built again: ${(error as Error).message}`)
      Object.assign(entry, { isStored: false, outline: null })
      this.#closeTree(entry)
      this.#delete(entry.path)
      this.#startBuilding()
      return withoutIndex
    }
  }

  /** Searches share a segment's open tree. A tree that is evicted meanwhile is closed by the last of its searches. */
  async #search<T>(entry: IndexEntry, { root }: Outline, search: (tree: Tree) => Promise<T>): Promise<T> {
    const { outline } = entry
    const open = this.#trees.get(entry) ?? openTree(entry, root)
    this.#trees.delete(entry)
    this.#trees.set(entry, open)
    if (this.#trees.size > MAX_OPEN_TREES) this.#closeTree(this.#trees.keys().next().value!)
    open.searches++
    try {
      await open.opened
      return await search(open.tree)
    } finally {
      // If the index was dropped or replaced during the search, its tree must not stay in the cache.
      if (!this.#isCurrent(entry) || !entry.isStored || entry.outline !== outline) this.#closeTree(entry)
      if (--open.searches === 0 && this.#trees.get(entry) !== open) open.tree.records.close()
    }
  }

  #closeTree(entry: IndexEntry): void {
    const open = this.#trees.get(entry)
    if (open?.searches === 0) open.tree.records.close()
    this.#trees.delete(entry)
  }

  #startBuilding(): void {
    this.#building ??= Promise.resolve().then(() => this.#buildAll())
  }

  /** Builds the missing indexes in passes. A pass ends early when `setSegments` replaces `#entries`. */
  async #buildAll(): Promise<void> {
    const beginStep = (entry: IndexEntry | null): AbortSignal => {
      this.#currentStep = { entry, abortion: new AbortController() }
      return this.#currentStep.abortion.signal
    }
    for (
      let entries = this.#entries;
      [...entries.values()].some(({ isStored }) => !isStored);
      entries = this.#entries
    ) {
      let hasFailed = false
      for (const entry of entries.values())
        if (!entry.isStored && entries === this.#entries && !(await this.#build(entry, beginStep(entry))))
          hasFailed = true
      if (hasFailed && entries === this.#entries)
        await sleep(RETRY_MS, undefined, { ref: false, signal: beginStep(null) }).catch(() => {})
    }
    this.#building = this.#currentStep = null
    this.#isFailing = false
  }

  async #build(entry: IndexEntry, signal: AbortSignal): Promise<boolean> {
    const { directory, indexShape: shape = SHAPE } = this.#options
    const { file, keys, path } = entry
    try {
      const { free, total } = await readSpace(directory)
      // An eighth of the segment's length is allowed for its index.
      if (free - file.length / 8 < Math.min(MIN_FREE_BYTES, total / 10)) throw new Error('the disk is nearly full')
      signal.throwIfAborted()
      mkdirSync(this.#folder, { recursive: true })
      const tree = entry.inherited ?? new Tree(`${path}.new`, keys, shape)
      entry.inherited = undefined
      const outline = await writeSegmentIndex(tree, file, signal)
      signal.throwIfAborted()
      renameSync(`${path}.new`, path)
      Object.assign(entry, { isStored: true, outline: Promise.resolve(outline) })
      return true
    } catch (error) {
      // Damage of the segment itself is reported and repaired by directory/archive-guard.ts.
      if (signal.aborted || error instanceof DamageError || this.#isFailing) return false
      this.#warn(entry, `cannot be written, so queries get slower: ${(error as Error).message}`)
      this.#isFailing = true
      return false
    }
  }

  #storedPaths(): string[] {
    try {
      return readdirSync(this.#folder).map((name) => join(this.#folder, name))
    } catch {
      return []
    }
  }

  #delete(path: string): void {
    try {
      rmSync(path, { force: true, recursive: true })
    } catch (error) {
      this.#options.logger?.warn(`an unused index cannot be deleted: ${(error as Error).message}`)
    }
  }

  #warn({ file }: IndexEntry, text: string): void {
    this.#options.logger?.warn(`the index of archive/${file.segment.name} ${text}`)
  }
}
