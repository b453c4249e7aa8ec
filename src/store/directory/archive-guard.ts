/**
 * Finds and repairs damage in `archive/` while the server runs. Each file is read once, slowly, and again when its
 * inode, length or time of change is another, or when a read has found damage in it. G2 and G4 of guard.ts hold.
 */
import { existsSync, lstatSync, mkdirSync, renameSync, type Stats } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { manifestName } from '../../compaction/manifest.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { type Archive, shownName } from '../archive/archive.ts'
import { archiveFolder, archivePath } from '../archive/paths.ts'
import { assemble, wantedFile } from '../files/assemble.ts'
import { readRest } from '../files/check.ts'
import { readAt } from '../files/lines.ts'
import { MovedError } from '../files/moved.ts'
import type { RepairSource } from '../files/source.ts'
import { asideName, makeAside } from './aside.ts'
import type { CheckedFiles } from './checked.ts'
import { type MendOptions, mendedPath } from './mend.ts'
import type { Scrub } from './scrub.ts'

/** So many files are looked at in one turn, which takes about a millisecond. */
const FILES_PER_LOOK = 200

export type ArchiveGuard = {
  /** Looks at the next files, or at all. Resolves when what was found is repaired, or cannot be repaired now. */
  look(isAll?: boolean): Promise<void>
  /** Resolves when nothing is running. The signal must be aborted. */
  ended(): Promise<unknown>
}

export type ArchiveWatch = {
  signal: AbortSignal
  checked: CheckedFiles
  scrub: Scrub
  /** Whether files may be repaired: the server's folder is still its own, and no switch is under way. */
  isSettled(): boolean
  withSource<T>(work: (source: RepairSource) => Promise<T>): Promise<T>
}

const stampOf = (found: Stats | undefined): string => (found ? `${found.ino} ${found.size} ${found.ctimeMs}` : '')

export function guardArchive(options: MendOptions, archive: Archive, watch: ArchiveWatch): ArchiveGuard {
  const { directory, logger, changes } = options
  const { signal, checked, scrub } = watch
  const signs = new Map<string, string>()
  const unread = new Set<string>()
  /** What is wrong with each damaged file. */
  const damaged = new Map<string, string>()
  let [names, cut, turn] = [[] as string[], 0, 0]
  let checking: Promise<void> | null = null
  let reading: Promise<void> | null = null
  let failure = ''
  const isKept = (name: string): boolean => archive.readable(name) !== null
  const statOf = (name: string): Stats | undefined => lstatSync(archivePath(directory, name), { throwIfNoEntry: false })
  const warn = ({ message }: Error): void => {
    if (message !== failure) logger.error(`${archiveFolder(directory)} cannot be checked or repaired yet: ${message}`)
    failure = message
  }

  const found = (name: string, text: string): void => {
    if (damaged.has(name) || !isKept(name)) return
    damaged.set(name, text)
    checked.delete(name)
    changes.found(shownName(name), text)
    logger.warn(`${text}. Repairing it`)
  }

  const lookAt = (name: string): void => {
    const now = statOf(name)
    const before = signs.get(name)
    if (stampOf(now) === before) return
    signs.set(name, stampOf(now))
    const { length } = archive.readable(name)!
    if (now === undefined) found(name, `${shownName(name)} is missing`)
    else if (now.size !== length) found(name, `${shownName(name)} has ${now.size} bytes instead of ${length}`)
    else if (before === undefined && checked.has(name, now)) scrub.add(() => archive.readable(name), length)
    else (before === undefined ? unread : archive.suspects).add(name)
  }

  const read = async (name: string): Promise<void> => {
    const file = archive.readable(name)
    if (file === null || damaged.has(name)) return
    if (!archive.stated.has(name)) {
      const stored = await readAt(archivePath(directory, name), 0, file.length)
      if (!stored.equals(await file.read(0, file.length))) found(name, `${shownName(name)} was changed`)
      return
    }
    const stats = statOf(name)
    await readRest(() => file, file.length, signal).catch((error: Error) => {
      if (error instanceof DamageError) found(name, error.message)
      else if (!(error instanceof MovedError)) throw error
    })
    if (stats !== undefined && !damaged.has(name) && !signal.aborted) checked.add(name, stats)
  }

  const readAll = async (queue: Set<string>): Promise<void> => {
    for (const name of queue) {
      if (signal.aborted) return
      await read(name).finally(() => queue.delete(name))
    }
  }

  const repair = async (name: string): Promise<void> => {
    const [path, mended] = [archivePath(directory, name), mendedPath(directory, name)]
    const stated = archive.stated.get(name)
    let donor = 'this server'
    if (stated === undefined) await writeFile(mended, await archive.readable(name)!.read(0, Infinity), { flush: true })
    else {
      const isWhole = await watch.withSource((source) => {
        const onBytes = (): void => {
          donor = source.name
          changes.advanced(shownName(name))
        }
        return assemble(mended, wantedFile(name, stated, [path]), { source, signal, onBytes })
      })
      if (!isWhole) return signal.aborted ? undefined : changes.stuck(shownName(name))
    }
    const aside = statOf(name) === undefined ? null : await makeAside(directory)
    // Nothing is awaited until the file is in its place, so a switch cannot have removed it meanwhile (K8).
    if (!isKept(name) || !watch.isSettled() || !existsSync(mended)) return
    mkdirSync(archiveFolder(directory), { recursive: true })
    if (aside !== null) renameSync(path, join(aside, asideName(name)))
    renameSync(mended, path)
    signs.set(name, stampOf(statOf(name)))
    damaged.delete(name)
    archive.suspects.delete(name)
    if (aside !== null) await syncPath(aside)
    for (const folder of [archiveFolder(directory), directory]) await syncPath(folder)
    changes.repaired(shownName(name))
    const kept = aside === null ? '' : `; the changed file is kept in ${aside}`
    logger.warn(`${shownName(name)} was repaired with bytes from ${donor}${kept}`)
  }

  const check = async (): Promise<void> => {
    await readAll(archive.suspects)
    for (const name of [...damaged.keys()]) {
      if (signal.aborted) return
      if (isKept(name) && watch.isSettled()) await repair(name).catch(warn)
      if (isKept(name) || !damaged.delete(name)) continue
      await rm(mendedPath(directory, name), { force: true })
      changes.repaired(shownName(name))
    }
  }

  return {
    async look(isAll = false) {
      if (isAll) await checking
      const snapshot = archive.base
      if (snapshot === null || signal.aborted || !watch.isSettled()) return
      if (snapshot.cut !== cut) {
        cut = snapshot.cut
        names = [manifestName(cut), ...archive.stated.keys()]
        for (const name of signs.keys()) if (!isKept(name)) signs.delete(name)
      }
      try {
        for (let left = Math.min(names.length, isAll ? Infinity : FILES_PER_LOOK); left > 0; left--)
          lookAt(names[turn++ % names.length]!)
      } catch (error) {
        warn(error as Error)
      }
      reading ??= readAll(unread)
        .catch(warn)
        .finally(() => {
          reading = null
        })
      checking ??= check()
        .catch(warn)
        .finally(() => {
          checking = null
        })
      await checking
    },
    ended: () => Promise.all([checking, reading]),
  }
}
