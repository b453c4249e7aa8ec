/**
 * A compaction's event *seals* the live files at its position: the lines up to it may become a segment, and the later
 * ones then begin the next live file. A server that knows this before it writes a later line keeps both sides apart, so
 * it need not read them again. A seal only saves work, and nothing of it outlasts the process (K39).
 */

import type { PendingCompaction } from '../../protocol/storage.ts'
import type { Archive } from '../archive/archive.ts'
import { LiveCopy } from '../archive/live-copy.ts'
import { stagedLivePath } from '../archive/paths.ts'
import type { PublicFiles } from '../files/files.ts'
import type { GrowthWatch } from './growth.ts'

/** The early copy of a live file may take this many segments' worth, and this share of the free space. */
const COPIED = { pieces: 8, ofFree: 1 / 16 }

export type SealSource = {
  /** The compaction that is not agreed yet. The state must be ahead of the files. */
  pending(): PendingCompaction | null
  /** The free bytes of the disk, or 0 if it counts as full. */
  free(): number
}

export class Seals {
  /** Set from the beginning of a download or a switch until its files are used or discarded. */
  isStaging = false
  readonly #archive: Archive
  readonly #files: PublicFiles
  readonly #growth: GrowthWatch
  #position = 0
  #copies: LiveCopy[] = []
  #compaction = 0

  constructor(archive: Archive, files: PublicFiles, growth: GrowthWatch) {
    this.#archive = archive
    this.#files = files
    this.#growth = growth
  }

  /** Seals the files for each later compaction. They may have later lines than the present one already. */
  follow(source: SealSource): void {
    this.#position = source.pending()?.n ?? 0
    this.#files.beforeAppend = () => {
      const pending = source.pending()
      if (pending !== null && pending.n > this.#position) this.#seal(pending, source.free())
    }
  }

  /** Whether the staging folder of a compaction has the beginnings of its live files. */
  hasCopiesFor(compaction: number): boolean {
    return compaction === this.#compaction && this.#copies.length > 0
  }

  /** The caller must fill or abandon them. */
  takeCopiesFor(compaction: number): LiveCopy[] {
    if (compaction !== this.#compaction) this.abandonCopies()
    return this.#copies.splice(0)
  }

  abandonCopies(): void {
    for (const copy of this.#copies.splice(0)) copy.abandon()
  }

  #seal({ cut, after, n, piece }: PendingCompaction, free: number): void {
    const files = this.#files
    const archive = this.#archive
    this.#position = n
    this.#growth.seal(n)
    // Otherwise the switch to an earlier compaction comes first.
    const isNext = after === (archive.snapshotId?.cut ?? 0)
    // No shorter file becomes a segment as it is (plan.ts).
    const logs = files.logs.filter((log) => files.file(log).end >= piece / 2)
    for (const log of logs) files.sealIndex(log, n, isNext)
    if (!isNext) return
    this.abandonCopies()
    const maxBytes = Math.min(COPIED.pieces * piece, COPIED.ofFree * free)
    if (this.isStaging || archive.isSwitching || maxBytes < piece) return
    this.#compaction = cut
    for (const log of logs) {
      const copy = new LiveCopy(files, log, n)
      if (copy.beginEarly(stagedLivePath(archive.directory, cut, log), maxBytes)) this.#copies.push(copy)
    }
  }
}
