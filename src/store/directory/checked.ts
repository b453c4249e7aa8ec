/**
 * Keeps the file `private/checked`, which lists the data files that this server has read completely and found intact.
 * Each entry has the file's inode, length and time of modification. A start need not read such files again, so its
 * duration does not grow with the history (invariant K19 in compaction/INVARIANTS.md). The list only saves work: every
 * read is still compared with the checksums, and without the list all files are read.
 */
import { readFileSync, type Stats, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { publicPath } from '../files/files.ts'

const FORMAT = 1

/**
 * How many bytes at the end of each public file are checked before a server starts. A directory with no more than this
 * needs no list.
 */
export const CHECKED_AT_ONCE = 64 << 20

export type CheckOptions = {
  directory: string
  /** `CHECKED_AT_ONCE` by default. */
  checkedAtOnce?: number
}

/** Identifies a version of a file. It uses the mtime, because a `chown` of the volume would change every ctime. */
type Fingerprint = [inode: number, bytes: number, modifiedAt: number]
/** By the name of a log, for its file `<log>.jsonl`, or by the name of a file in `archive/`. */
type Fingerprints = Map<string, Fingerprint>

const fingerprintOf = ({ ino, size, mtimeMs }: Stats): Fingerprint => [ino, size, mtimeMs]

const isUnchanged = (listed: Fingerprint | undefined, stats: Stats): boolean =>
  fingerprintOf(stats).every((value, index) => value === listed?.[index])

/** Whether a file is unchanged, or has grown. */
const isUnchangedOrGrown = (listed: Fingerprint | undefined, stats: Stats): boolean =>
  isUnchanged(listed, stats) || (listed?.[0] === stats.ino && listed[1] < stats.size)

const checkedPath = (directory: string): string => join(privateFolder(directory), 'checked')

function readFingerprints(directory: string): Fingerprints {
  try {
    const { format, files } = readChecked(readFileSync(checkedPath(directory), 'utf8')) as {
      format: number
      files: [string, Fingerprint][]
    }
    return new Map(format === FORMAT ? files : [])
  } catch {
    return new Map()
  }
}

/** The list of a running server. */
export class CheckedFiles {
  readonly #options: CheckOptions
  readonly #fingerprints: Fingerprints
  /** Whether the list is kept on disk. That begins once the listed files exceed `checkedAtOnce` bytes in total. */
  #isStored: boolean
  #needsStoring = false

  constructor(options: CheckOptions) {
    this.#options = options
    this.#fingerprints = readFingerprints(options.directory)
    this.#isStored = this.#fingerprints.size > 0
  }

  has(name: string, stats: Stats): boolean {
    return isUnchanged(this.#fingerprints.get(name), stats)
  }

  /** Lists a file as intact. @param stats from before the file was read */
  add(name: string, stats: Stats): void {
    // Mere growth does not cause a rewrite of a stored list. Before that, growth may make the list worth storing.
    this.#needsStoring ||= !(this.#isStored ? isUnchangedOrGrown : isUnchanged)(this.#fingerprints.get(name), stats)
    this.#fingerprints.set(name, fingerprintOf(stats))
  }

  delete(name: string): void {
    if (this.#fingerprints.delete(name)) this.#needsStoring = true
  }

  /**
   * Writes the list if it has changed. That a listed file has merely grown is stored only when the server stops.
   * @param exists whether the server still has a file
   */
  store(exists: (name: string) => boolean, isStopping = false): void {
    if (!this.#needsStoring && !isStopping) return
    const { directory, checkedAtOnce = CHECKED_AT_ONCE } = this.#options
    this.#needsStoring = false
    for (const name of this.#fingerprints.keys()) if (!exists(name)) this.#fingerprints.delete(name)
    this.#isStored ||= [...this.#fingerprints.values()].reduce((sum, [, bytes]) => sum + bytes, 0) > checkedAtOnce
    if (!this.#isStored) return
    const files = [...this.#fingerprints].sort(([a], [b]) => (a < b ? -1 : 1))
    writeFileSync(checkedPath(directory), showChecked({ format: FORMAT, files }))
  }
}

/**
 * For a server that would otherwise check its log files completely before it starts.
 * @returns how many bytes of a log's file to check: only the end, if the file is as it was listed, or has grown since
 */
export function bytesToCheckUnlessListed({
  directory,
  checkedAtOnce = CHECKED_AT_ONCE,
}: CheckOptions): (log: string) => number {
  const fingerprints = readFingerprints(directory)
  return (log) =>
    isUnchangedOrGrown(fingerprints.get(log), statSync(publicPath(directory, log)))
      ? checkedAtOnce
      : Number.POSITIVE_INFINITY
}
