/**
 * Finds and repairs damage in the folder `archive/` while the server runs. That folder contains the snapshot of the
 * last compaction: unchanging files, and a manifest with their checksums. Each file is read once, slowly, unless
 * guard.ts has watched it being written. It is read again when its inode, length or time of change differs, or when a
 * query has found damage in it. A damaged file is rebuilt from its good blocks and from other servers. As for the files
 * that guard.ts watches, every block of a repair must match its checksum (invariant G2 there), and the damaged copy is
 * kept for a person to examine (G4).
 *
 * Each round of `check` has three steps:
 * 1. `checkMetadata` reports missing files and wrong lengths, and puts files to read in `neverRead` or `suspects`.
 * 2. `verify` reads those files. `neverRead` has its own loop, so that a long first reading delays no repair.
 * 3. `repair` assembles a good copy of each `damaged` file, and renames the copy into place.
 */

import { existsSync, lstatSync, mkdirSync, renameSync, type Stats } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { type Archive, displayName } from '../archive/archive.ts'
import { archiveFolder, archivePath } from '../archive/paths.ts'
import { manifestName, stateFileName } from '../compaction/manifest.ts'
import { assemble, wantedFile } from '../files/assemble.ts'
import { checkSlowly } from '../files/check.ts'
import { readRangeOfPath } from '../files/lines.ts'
import { MovedError } from '../files/moved.ts'
import { Remnant } from '../files/remnant.ts'
import type { RepairSource } from '../files/source.ts'
import { asideName, makeAside } from './aside.ts'
import type { CheckedFiles } from './checked.ts'
import { type RepairOptions, repairCopyPath } from './repair.ts'
import type { Scrub } from './scrub.ts'

/** The metadata of this many files is checked in one round, which takes about a millisecond. */
const FILES_PER_ROUND = 200
/** A new state file is first read after this many rounds. Under load, the next compaction replaces it sooner. */
const ROUNDS_BEFORE_STATE_FILE = 5

export type ArchiveGuard = {
  /** Checks the next files, or all. Resolves when the damage that was found is repaired, or cannot be repaired now. */
  check(isAll?: boolean): Promise<void>
  /** Call this at the end of a switch. The new segments with these inodes count as read. */
  trust(inodes: readonly number[]): void
  /** Resolves when nothing is running. The signal must be aborted. */
  ended(): Promise<unknown>
}

export type ArchiveWatch = {
  signal: AbortSignal
  /** The files that are known to be intact from earlier runs. */
  checked: CheckedFiles
  /** Reads the `checked` files once more, much later and slowly, because a disk can change bytes without any sign. */
  scrub: Scrub
  /** Whether files may be repaired: the server's folder is still its own, and it is not switching to a new snapshot. */
  isSettled(): boolean
  withSource<T>(work: (source: RepairSource) => Promise<T>): Promise<T>
}

const fingerprintOf = (stats: Stats | undefined): string => (stats ? `${stats.ino} ${stats.size} ${stats.ctimeMs}` : '')

export function guardArchive(options: RepairOptions, archive: Archive, watch: ArchiveWatch): ArchiveGuard {
  const { directory, logger, changes } = options
  const { signal, checked, scrub } = watch
  const fingerprints = new Map<string, string>()
  const neverRead = new Set<string>()
  /** What is wrong with each damaged file. */
  const damaged = new Map<string, string>()
  /**
   * The snapshot's files, the number (`cut`) of the compaction that made it, and the index of the next file to check.
   */
  let names: string[] = []
  let compaction = 0
  let nextIndex = 0
  let roundsOfSnapshot = 0
  let checking: Promise<void> | null = null
  let reading: Promise<void> | null = null
  let lastFailure = ''
  const isInSnapshot = (name: string): boolean => archive.readable(name) !== null
  const statOf = (name: string): Stats | undefined => lstatSync(archivePath(directory, name), { throwIfNoEntry: false })
  const logFailure = ({ message }: Error): void => {
    if (message !== lastFailure)
      logger.error(`${archiveFolder(directory)} cannot be checked or repaired yet: ${message}`)
    lastFailure = message
  }

  const reportDamage = (name: string, text: string): void => {
    if (damaged.has(name) || !isInSnapshot(name)) return
    damaged.set(name, text)
    checked.delete(name)
    changes.found(displayName(name), text)
    logger.warn(`${text}. Repairing it`)
  }

  const checkMetadata = (name: string): void => {
    const stats = statOf(name)
    const previous = fingerprints.get(name)
    if (fingerprintOf(stats) === previous) return
    fingerprints.set(name, fingerprintOf(stats))
    const { length } = archive.readable(name)!
    // A file without a `previous` fingerprint is seen for the first time. If it has one, its metadata has changed.
    if (stats === undefined) reportDamage(name, `${displayName(name)} is missing`)
    else if (stats.size !== length)
      reportDamage(name, `${displayName(name)} has ${stats.size} bytes instead of ${length}`)
    else if (previous === undefined && checked.has(name, stats)) scrub.add(() => archive.readable(name), length)
    else (previous === undefined ? neverRead : archive.suspects).add(name)
  }

  const verify = async (name: string): Promise<void> => {
    const file = archive.readable(name)
    if (file === null || damaged.has(name)) return
    // Only the manifest has no checksums of blocks. Its correct bytes are in memory.
    if (!archive.checksums.has(name)) {
      const stored = await readRangeOfPath(archivePath(directory, name), 0, file.length)
      if (!stored.equals(await file.read(0, file.length))) reportDamage(name, `${displayName(name)} was changed`)
      return
    }
    const stats = statOf(name)
    await checkSlowly(() => file, file.length, signal).catch((error: Error) => {
      if (error instanceof DamageError) reportDamage(name, error.message)
      else if (!(error instanceof MovedError)) throw error
    })
    if (stats !== undefined && !damaged.has(name) && !signal.aborted) checked.add(name, stats)
  }

  const verifyAll = async (queue: Set<string>): Promise<void> => {
    for (const name of queue) {
      if (signal.aborted) return
      const isNewStateFile = name === stateFileName(compaction) && roundsOfSnapshot < ROUNDS_BEFORE_STATE_FILE
      if (queue === neverRead && isNewStateFile) continue
      await verify(name).finally(() => queue.delete(name))
    }
  }

  const repair = async (name: string): Promise<void> => {
    const path = archivePath(directory, name)
    const repairCopy = repairCopyPath(directory, name)
    const checksums = archive.checksums.get(name)
    let donor = 'this server'
    // The manifest is restored from memory. Other files are assembled from their good blocks and from other servers.
    if (checksums === undefined)
      await writeFile(repairCopy, await archive.readable(name)!.read(0, Infinity), { flush: true })
    else {
      const wanted = wantedFile(name, checksums, [path])
      const isComplete = await watch.withSource(async (source) => {
        const onBytes = (): void => {
          donor = source.name
          changes.advanced(displayName(name))
        }
        const onCorrected = (note: string): void => {
          donor = note
        }
        const supply = { source, signal, onBytes, onCorrected }
        if (await assemble(repairCopy, wanted, supply)) return true
        if (!isInSnapshot(name)) return false
        const remnant =
          archive.remnants.get(displayName(name)) ?? new Remnant(repairCopy, wanted, name.endsWith('.jsonl'))
        archive.remnants.set(displayName(name), remnant)
        return (await remnant.mend(supply)) && assemble(repairCopy, wanted, supply)
      })
      if (!isComplete) return signal.aborted ? undefined : changes.stuck(displayName(name), true)
      archive.remnants.delete(displayName(name))
    }
    const aside = statOf(name) === undefined ? null : await makeAside(directory)
    // Nothing is awaited until the file is in place, so the repair cannot bring back a file that a new snapshot has
    // removed, with its erased lines (invariant K8 in compaction/INVARIANTS.md).
    if (!isInSnapshot(name) || !watch.isSettled() || !existsSync(repairCopy)) return
    mkdirSync(archiveFolder(directory), { recursive: true })
    if (aside !== null) renameSync(path, join(aside, asideName(name)))
    renameSync(repairCopy, path)
    fingerprints.set(name, fingerprintOf(statOf(name)))
    damaged.delete(name)
    archive.suspects.delete(name)
    if (aside !== null) await syncPath(aside)
    for (const folder of [archiveFolder(directory), directory]) await syncPath(folder)
    changes.repaired(displayName(name))
    const asideNote = aside === null ? '' : `; the changed file is kept in ${aside}`
    logger.warn(`${displayName(name)} was repaired with bytes from ${donor}${asideNote}`)
  }

  const verifyAndRepair = async (): Promise<void> => {
    await verifyAll(archive.suspects)
    for (const name of [...damaged.keys()]) {
      if (signal.aborted) return
      if (isInSnapshot(name) && watch.isSettled()) await repair(name).catch(logFailure)
      if (isInSnapshot(name) || !damaged.delete(name)) continue
      // A new snapshot has dropped the damaged file, so nothing is left to repair.
      await rm(repairCopyPath(directory, name), { force: true })
      changes.replaced(displayName(name), archive.manifest)
    }
  }

  return {
    async check(isAll = false) {
      if (isAll) await checking
      const snapshot = archive.snapshotId
      if (snapshot === null || signal.aborted || !watch.isSettled()) return
      if (snapshot.cut !== compaction) {
        compaction = snapshot.cut
        roundsOfSnapshot = 0
        names = [manifestName(compaction), ...archive.checksums.keys()]
        for (const name of fingerprints.keys()) if (!isInSnapshot(name)) fingerprints.delete(name)
      }
      roundsOfSnapshot = isAll ? ROUNDS_BEFORE_STATE_FILE : roundsOfSnapshot + 1
      try {
        for (let remaining = Math.min(names.length, isAll ? Infinity : FILES_PER_ROUND); remaining > 0; remaining--)
          checkMetadata(names[nextIndex++ % names.length]!)
      } catch (error) {
        logFailure(error as Error)
      }
      reading ??= verifyAll(neverRead)
        .catch(logFailure)
        .finally(() => {
          reading = null
        })
      checking ??= verifyAndRepair()
        .catch(logFailure)
        .finally(() => {
          checking = null
        })
      await checking
    },
    trust(inodes) {
      const ending = `.c${archive.snapshotId!.cut}.jsonl`
      try {
        for (const name of inodes.length > 0 ? archive.checksums.keys() : []) {
          const stats = name.endsWith(ending) ? statOf(name) : undefined
          if (stats === undefined || !inodes.includes(stats.ino)) continue
          checked.add(name, stats)
          checkMetadata(name)
        }
      } catch (error) {
        logFailure(error as Error)
      }
    },
    ended: () => Promise.all([checking, reading]),
  }
}
