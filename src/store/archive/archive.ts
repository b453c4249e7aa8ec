/**
 * Reads the folder `archive/`, which contains the server's snapshot, the result of the last compaction. A snapshot
 * consists of segments (unchanging files with the older lines of each log), a state file, files of lineages, and
 * a manifest with their checksums. Newer lines are in the live files `<log>.jsonl`; a reader that takes both in the
 * same tick gets each line once. When the server switches to a newer snapshot (switch.ts), a read of a removed file
 * throws a `MovedError`.
 *
 * Opening reads only the manifest. Every read of another file is compared with the manifest's checksums, and opens the
 * file anew, so that deleting a segment frees its disk space at once. Reads that begin together share that.
 */

import { close, open } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { DamageError, readErrorOf, reading } from '../../platform/disk/damage.ts'
import {
  ARCHIVE,
  archivedOf,
  filesOf,
  type Manifest,
  manifestName,
  readManifest,
  stateFileName,
} from '../compaction/manifest.ts'
import type { ArchivedSegments } from '../files/files.ts'
import type { ReadableSegment } from '../files/index/archive-index.ts'
import { inMemory, NO_BYTES, type Readable, type ReadThen, readsBy } from '../files/lines.ts'
import { MovedError } from '../files/moved.ts'
import type { Remnant } from '../files/remnant.ts'
import { checkedReads } from '../files/sums.ts'
import { archivePath } from './paths.ts'

/**
 * Identifies a snapshot. `cut` is the stored name for the number of its compaction, and `sha256` is the hash of its
 * manifest. A checkpoint file stores this under the key `base`.
 */
export type SnapshotId = { cut: number; sha256: string }

/** A manifest with the bytes that it was read from. */
export type StoredManifest = SnapshotId & { manifest: Manifest; bytes: Buffer }

/**
 * Parses a snapshot's manifest.
 * @returns null if the bytes do not have that snapshot's hash
 * @throws if a newer version wrote them
 */
export function storedManifestOf({ cut, sha256 }: SnapshotId, bytes: Buffer): StoredManifest | null {
  return sha256Of(bytes) === sha256 ? { cut, sha256, manifest: readManifest(bytes), bytes } : null
}

/** The name of a file of the archive in messages and in reports of damage. */
export const displayName = (name: string): string => `${ARCHIVE}/${name}`

/** The errors that a missing file, or a folder in its place, causes. */
const MISSING_FILE_CODES = ['ENOENT', 'ENOTDIR', 'EISDIR']

function asDamage(name: string, error: unknown): unknown {
  const isGone = MISSING_FILE_CODES.includes((error as NodeJS.ErrnoException).code ?? '')
  return isGone ? new DamageError(`${displayName(name)} is missing`) : error
}

export class Archive implements ArchivedSegments {
  readonly directory: string
  /** The names of the files in which a read has found damage. archive-guard.ts checks and repairs them. */
  readonly suspects: Set<string> = new Set()
  /** The damaged files that cannot be repaired for now, by their paths in the directory. Live files are among them. */
  readonly remnants: Map<string, Remnant> = new Map()
  /** Whether a switch is under way. Meanwhile a segment may be longer than the manifest says. */
  isSwitching = false
  /** Called when a switch has ended. */
  onSwitched: (() => void) | null = null
  #storedManifest: StoredManifest | null = null
  #checksums = new Map<string, Checksummed>()
  #segments = new Map<string, ReadableSegment[]>()
  #decodedSums = new Map<string, BlockSums>()

  /** An archive without a snapshot. It has no folder. */
  constructor(directory: string) {
    this.directory = directory
  }

  /**
   * Opens the archive of a checkpoint's snapshot. Changes nothing.
   * @throws {DamageError} if the manifest is missing or damaged
   * @throws {StartError} if a newer version wrote it
   */
  static async open(directory: string, snapshot: SnapshotId | null | undefined): Promise<Archive> {
    const archive = new Archive(directory)
    if (snapshot == null) return archive
    const name = manifestName(snapshot.cut)
    const path = archivePath(directory, name)
    const bytes = await reading(displayName(name), () => readFile(path)).catch((error) => {
      throw asDamage(name, error)
    })
    try {
      const stored = storedManifestOf(snapshot, bytes)
      if (stored === null) throw new DamageError(`${displayName(name)} differs from what was written (SHA-256)`)
      archive.adopt(stored)
    } catch (error) {
      throw error instanceof DamageError ? error : new StartError(`${path}: ${(error as Error).message}`)
    }
    return archive
  }

  /** Null without a snapshot. It changes in the same tick as the live files. */
  get manifest(): Manifest | null {
    return this.#storedManifest?.manifest ?? null
  }

  get snapshotId(): SnapshotId | null {
    return this.#storedManifest && { cut: this.#storedManifest.cut, sha256: this.#storedManifest.sha256 }
  }

  /** The lines after this position are all in the live files. It is 0 without a snapshot. */
  get position(): number {
    return this.manifest?.position ?? 0
  }

  /** Lengths and checksums of all files but the manifest, by name. */
  get checksums(): ReadonlyMap<string, Checksummed> {
    return this.#checksums
  }

  /** The segments of a log, in the order of their positions. */
  segments(log: string): readonly ReadableSegment[] {
    if (!this.#segments.has(log)) {
      const { pieces: segments } = archivedOf(this.manifest, log)
      if (segments.length === 0) return []
      this.#segments.set(
        log,
        segments.map((segment) => ({ ...this.#checkedReader(segment.name, segment), log, segment })),
      )
    }
    return this.#segments.get(log)!
  }

  /** A file of the snapshot, by its name in the folder. Null for any other name. */
  readable(name: string): Readable | null {
    const checksums = this.#checksums.get(name)
    if (checksums !== undefined) return this.#checkedReader(name, checksums)
    if (this.#storedManifest === null || name !== manifestName(this.#storedManifest.cut)) return null
    return inMemory(displayName(name), this.#storedManifest.bytes)
  }

  /** The bytes of the snapshot's state file; null without a snapshot. @throws {DamageError} */
  async readStateFile(): Promise<Buffer | null> {
    const file = this.#storedManifest && this.readable(stateFileName(this.#storedManifest.cut))
    return file === null ? null : file.read(0, file.length)
  }

  /** Goes over to a snapshot whose files are in the folder. Only a switch calls this. */
  adopt(stored: StoredManifest): void {
    this.#storedManifest = stored
    this.#checksums = filesOf(stored.manifest)
    for (const path of this.remnants.keys())
      if (path.startsWith(`${ARCHIVE}/`) && !this.#checksums.has(path.slice(ARCHIVE.length + 1)))
        this.remnants.delete(path)
    this.#segments = new Map()
    this.#decodedSums = new Map([...this.#decodedSums].filter(([name]) => this.#checksums.has(name)))
  }

  #checkedReader(name: string, checksums: Checksummed): Readable {
    const shown = displayName(name)
    const failureOf = (thrown: Error): Error => {
      // If the current snapshot no longer lists the file, a switch has removed it, which is no damage.
      if (!this.#checksums.has(name)) return new MovedError(`${shown} was replaced by a compaction`)
      const error = asDamage(name, thrown) as Error
      if (error instanceof DamageError) this.suspects.add(name)
      return error
    }
    let waiting: Parameters<ReadThen>[] = []
    const readWaiting = (error: Error | null, descriptor: number): void => {
      const reads = waiting
      waiting = []
      const sums = this.#decodedSums.get(name) ?? BlockSums.from(checksums)
      if (this.#checksums.has(name)) this.#decodedSums.set(name, sums)
      const readThen = checkedReads(shown, descriptor, sums.snapshot())
      let unfinished = reads.length
      for (const [start, end, target, then] of reads)
        if (error !== null) then(failureOf(readErrorOf(shown, error)), NO_BYTES)
        else
          readThen(start, end, target, (failure, bytes) => {
            const tell = (): void => then(failure && failureOf(failure), bytes)
            // Closing a deleted file frees its blocks, which may take long.
            if (--unfinished === 0) close(descriptor, tell)
            else tell()
          })
    }
    const readThen: ReadThen = (...read) => {
      if (waiting.push(read) === 1) open(archivePath(this.directory, name), readWaiting)
    }
    return { log: shown, length: checksums.bytes, ...readsBy(readThen) }
  }
}
