/**
 * The guard notices when another program changes, replaces or deletes a log file `<log>.jsonl` of a running server, and
 * repairs the file from its good blocks and from other servers. Once a second it compares each path with the open file,
 * and rereads files that show a sign of a change. These are called public files, because they are the same on all
 * servers. archive-guard.ts does the same for the files in `archive/`.
 *
 * - G1: Within seconds, the path of a public file names the open file again, and that contains exactly what was
 *   written. If no source has the bytes, the server logs that once, keeps trying, and keeps every later line.
 * - G2: The checksums in memory decide what is right. Every block of a repair matches them, wherever it comes from.
 * - G3: A repair loses no line and doubles none, and a crash during it leaves the old file or the whole new one.
 * - G4: The changed copy is kept aside. A change that leaves the bytes alone is not reported.
 * - G5: An append makes no further system call, and a large file is read again only after a sign of a change.
 * - G6: When a compaction replaces a file, the check or repair of that file ends. The new file is checked afresh once
 *   it has been renamed into place. If the old file was watched and showed no sign of a change, the segment that it
 *   has become is left to the scrub.
 *
 * A round for one file (`examine`) goes like this:
 * 1. If the path is missing, names another file, or has a wrong length, the file is repaired at once.
 * 2. Otherwise `rangeToRead` decides what to read. A "suspect" file, one with a sign of a change, is read completely. A
 *    small file is suspect after any change. For a large file, a watcher reports the writes of other programs.
 * 3. Every read is compared with the checksums of the file's blocks, and a mismatch starts a repair (rebuild.ts).
 *
 * `changes` tracks the damage for the server's status. `checked` is a stored list of the files that were found intact.
 */
import { type BigIntStats, type FSWatcher, fstatSync, rmSync, statSync } from 'node:fs'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { everySecond } from '../../platform/base/every-second.ts'
import { pause } from '../../platform/base/waiting.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import type { Archive } from '../archive/archive.ts'
import { checkSlowly } from '../files/check.ts'
import { type PublicFiles, publicPath } from '../files/files.ts'
import { watchForeignWrites } from '../files/foreign-writes.ts'
import { readRangeOfPath } from '../files/lines.ts'
import type { RepairSource } from '../files/source.ts'
import { guardArchive } from './archive-guard.ts'
import { CheckedFiles, type CheckOptions } from './checked.ts'
import { Rebuild } from './rebuild.ts'
import { type RepairOptions, repairCopyPath } from './repair.ts'
import { Scrub } from './scrub.ts'

/** A file up to this size is read whenever its times have changed, which takes about a millisecond. */
export const SMALL_BYTES = 1 << 20
const CHUNK_BYTES = 1 << 20
/** After a large file was read and found intact, it is not read again for this many times as long as that took. */
const REST_FACTOR = 3
const RETRY_MS = 500
const MAX_OBSERVATIONS = 60
/** How long a stop waits for repairs. The whole process has 5 s. */
const STOP_MS = 1000

export type Guard = {
  /** Checks all files now. Resolves when the checks and repairs are done, or after `limitMs`. */
  look(limitMs: number): Promise<void>
  /** Checks a last time and stops. The bytes of an open file that was deleted would be lost when the process ends. */
  stop(limitMs?: number): Promise<void>
}

/** The times of a file's last change and last write, and its length, at one check. */
type Observation = { changedAt: bigint; writtenAt: bigint; end: number }

/** What the guard knows of one file. */
type FileWatch = {
  log: string
  path: string
  /** Aborted when a compaction replaces the file. */
  replaced: AbortSignal
  /** Aborted when a compaction replaces the file, or when the guard stops. */
  cancellation: AbortController
  /** The last observation; null if the file has not been checked yet. */
  seen: Observation | null
  /** The latest observations at which the file had grown, oldest first. */
  growth: Observation[]
  /** Undefined while the file is small; null if the system cannot report other programs' writes. */
  watcher?: FSWatcher | null | undefined
  /** Without a watcher, a large file that grows is read one chunk a second. This is the offset of the next chunk. */
  nextChunkOffset: number
  /** The time before which the file is not read completely again. */
  restsUntil: number
  /** Whether an earlier file of its log was large, so that it may be large soon. */
  followsLarge: boolean
  /** The check or repair that is running. */
  work: Promise<void> | null
}

/** @param source is closed whenever no repair needs it */
export function guardFiles(
  options: RepairOptions & CheckOptions,
  files: PublicFiles,
  source: RepairSource & { close(): void },
  archive?: Archive,
): Guard {
  const { directory, logger, changes } = options
  const watches = new Map<string, FileWatch>()
  const stopping = new AbortController()
  let spareBuffer: Buffer | undefined
  let activeRepairs = 0
  const folderInode = statSync(directory, { bigint: true }).ino
  /** A new folder of the same name may belong to another process, so nothing is repaired in it. */
  const isOwnFolder = (): boolean => statSync(directory, { bigint: true, throwIfNoEntry: false })?.ino === folderInode
  const loggedErrors = new Set<string>()
  const logOnce = (text: string): void => {
    if (!loggedErrors.has(text)) logger.error(text)
    loggedErrors.add(text)
  }

  const withSource = async <T>(work: (source: RepairSource) => Promise<T>): Promise<T> => {
    activeRepairs++
    try {
      return await work(source)
    } finally {
      if (--activeRepairs === 0) source.close()
    }
  }
  const isSettled = (): boolean => !archive?.isSwitching && isOwnFolder()
  const checked = new CheckedFiles(options)
  const scrub = new Scrub()
  const storeChecked = (isStopping?: boolean): void => {
    try {
      if (isOwnFolder()) checked.store((name) => watches.has(name) || archive?.checksums.has(name) === true, isStopping)
    } catch {
      // The list only saves work. If it cannot be written, as on a full disk, the next start reads more.
    }
  }
  const archiveGuard =
    archive && guardArchive(options, archive, { signal: stopping.signal, isSettled, withSource, checked, scrub })

  /** The inodes of the large files that a switch has replaced while nothing spoke against them. */
  const replacedIntact: number[] = []
  const noteIfIntact = ({ log, watcher, work }: FileWatch): void => {
    const { isSuspect, uncheckedBytes, end, descriptor } = files.file(log)
    if (watcher && work === null && !isSuspect && uncheckedBytes === 0 && end > SMALL_BYTES)
      replacedIntact.push(fstatSync(descriptor).ino)
  }

  const watchOf = (log: string): FileWatch => {
    const old = watches.get(log)
    // A file that a compaction has replaced gets a new watch, but only after the work on the old file has ended.
    if (old !== undefined && (!old.replaced.aborted || old.work !== null)) return old
    old?.watcher?.close()
    const replaced = files.file(log).replacement.signal
    const cancellation = new AbortController()
    replaced.addEventListener('abort', () => {
      noteIfIntact(watches.get(log)!)
      cancellation.abort()
    })
    watches.set(log, {
      log,
      replaced,
      cancellation,
      path: publicPath(directory, log),
      seen: null,
      growth: [],
      nextChunkOffset: 0,
      restsUntil: 0,
      followsLarge: old?.followsLarge === true || (old?.seen?.end ?? 0) > SMALL_BYTES,
      work: null,
    })
    return watches.get(log)!
  }

  /** Asks the system to report other programs' writes to a file, once it is too large to reread after every change. */
  const watchIfLarge = (watch: FileWatch): void => {
    const file = files.file(watch.log)
    if (watch.watcher !== undefined || (file.end <= SMALL_BYTES && !watch.followsLarge)) return
    const foreign = watchForeignWrites(watch.path, file.descriptor, () => {
      file.isSuspect = true
    })
    watch.watcher = foreign?.watcher ?? null
    if (foreign !== null) file.appender = foreign.appender
    // A write since the last check of the small file would have gone unnoticed.
    if (watch.seen !== null) file.isSuspect = true
    watch.seen = null
  }

  /** Everything before the first `await` sees the file at one moment, because appends are synchronous. */
  const examine = async (watch: FileWatch): Promise<void> => {
    const { log, path } = watch
    const file = files.file(log)
    // A compaction's new file has not been renamed into place yet, so the path still names the old file (G6).
    if (file.isStaged) return
    if (!isOwnFolder()) {
      changes.found(log, `${log}.jsonl is gone with the server's folder`)
      return logOnce(
        `${directory} was deleted or moved. Put it back, or restart this server to copy it from the others`,
      )
    }
    // If the folder was reported as gone, it is back.
    changes.repaired(log)
    watchIfLarge(watch)
    // After a start with etcd or RabbitMQ, the file may end in lines that have no checksums yet.
    if (files.hasUnconfirmed(log)) return
    const openStats = fstatSync(file.descriptor, { bigint: true })
    const pathStats = statSync(path, { bigint: true, throwIfNoEntry: false })
    if (pathStats === undefined) return repair(watch, `${log}.jsonl was deleted`)
    if (pathStats.ino !== openStats.ino || pathStats.dev !== openStats.dev)
      return repairReplaced(watch, openStats, pathStats)
    const size = Number(openStats.size)
    if (size !== file.end) return repair(watch, `${log}.jsonl has ${size} bytes instead of ${file.end}`)
    // The length is right, so the latest lines are at the right place, and their copies in memory can be dropped.
    files.resetRecentLines(log)
    const stats = fstatSync(file.descriptor)
    const damage = await findDamage(watch, ...rangeToRead(watch, openStats))
    if (damage !== null) await repair(watch, damage)
    else if (file.uncheckedBytes === 0 && !file.isSuspect && !watch.cancellation.signal.aborted) checked.add(log, stats)
  }

  /**
   * Checks the bytes that the start has not read. Files that are unchanged since they were found intact are left to the
   * scrub, which reads them much later (invariant K19 in compaction/INVARIANTS.md).
   */
  const checkOldParts = async (): Promise<void> => {
    const unchecked = files.logs.map((log) => ({
      log,
      file: files.file(log),
      signal: watchOf(log).cancellation.signal,
    }))
    for (const { log, file, signal } of unchecked) {
      if (!checked.has(log, fstatSync(file.descriptor))) continue
      scrub.add(() => (signal.aborted ? null : files.find(log)), file.uncheckedBytes)
      file.uncheckedBytes = 0
    }
    for (const { log, file, signal } of unchecked) {
      // A read that finds damage makes the file a suspect.
      await checkSlowly(() => files.find(log)!, file.uncheckedBytes, signal).catch((error: Error) => {
        if (!(error instanceof DamageError || signal.aborted)) files.fail(error)
      })
      if (!signal.aborted) file.uncheckedBytes = 0
    }
  }

  /** Decides how much of a file to read in this round: all of a suspect file, one chunk, or nothing. */
  const rangeToRead = (watch: FileWatch, openStats: BigIntStats): [from: number, to: number] => {
    const file = files.file(watch.log)
    const { end } = file
    const { seen } = watch
    watch.seen = { changedAt: openStats.ctimeNs, writtenAt: openStats.mtimeNs, end }
    const hasGrown = seen !== null && seen.end !== end
    if (seen?.end !== end) watch.growth = [...watch.growth, watch.seen].slice(-MAX_OBSERVATIONS)
    // A compaction links the file and renames that link, and both set its time of change.
    const time = end > SMALL_BYTES && openStats.nlink > 1 ? 'writtenAt' : 'changedAt'
    const isTouched = seen !== null && seen[time] !== watch.seen[time]
    // Appends change a file's time too. So a large file is suspect only if its time changes without growth.
    const mayBeChanged = end <= SMALL_BYTES ? seen === null || hasGrown || isTouched : isTouched && !hasGrown
    if (mayBeChanged) file.isSuspect = true
    if (file.isSuspect && performance.now() >= watch.restsUntil) {
      file.isSuspect = false
      return [0, end]
    }
    // If the system offers no watcher, appends hide other programs' writes. So a growing file is read piece by piece.
    if (watch.watcher !== null || !hasGrown) return [0, 0]
    const from = watch.nextChunkOffset < end ? watch.nextChunkOffset : 0
    watch.nextChunkOffset = from + CHUNK_BYTES
    return [from, watch.nextChunkOffset]
  }

  /** @returns the first damage in the range, if any */
  const findDamage = async (watch: FileWatch, from: number, to: number): Promise<string | null> => {
    if (from === to) return null
    const file = files.find(watch.log)!
    const { signal } = watch.cancellation
    const startedAt = performance.now()
    // The files are read at the same time, so whoever finds the buffer taken makes another one.
    const buffer = spareBuffer ?? Buffer.allocUnsafeSlow(CHUNK_BYTES + 2 * BLOCK_BYTES)
    spareBuffer = undefined
    try {
      for (let offset = from; offset < to && !signal.aborted; offset += CHUNK_BYTES)
        await file.read(offset, offset + CHUNK_BYTES, buffer)
    } catch (error) {
      if (signal.aborted) return null
      if (error instanceof DamageError) return error.message
      throw error
    } finally {
      spareBuffer = buffer
    }
    if (to - from > CHUNK_BYTES) watch.restsUntil = performance.now() + REST_FACTOR * (performance.now() - startedAt)
    return null
  }

  /**
   * Handles a path that names another file than the open one. A copy with the same bytes is harmless, and is replaced
   * without a warning. It may lack the lines that were appended while it was made.
   */
  const repairReplaced = async (watch: FileWatch, openStats: BigIntStats, pathStats: BigIntStats): Promise<void> => {
    const { log, path } = watch
    const { signal } = watch.cancellation
    const openFile = files.find(log)!
    const size = Number(pathStats.size)
    // A harmless copy has at least the bytes that the open file was seen to have before the copy was created. If the
    // open file was not written since then, the copy must have all bytes.
    const createdAt = pathStats.birthtimeNs
    const observedBefore =
      openStats.mtimeNs < createdAt ? undefined : watch.growth.findLast(({ changedAt }) => changedAt <= createdAt)
    const minBytes = observedBefore?.end ?? openFile.length
    let isSame = pathStats.isFile() && size >= minBytes && size <= openFile.length
    for (let offset = 0; isSame && offset < size && !signal.aborted; offset += CHUNK_BYTES) {
      const to = Math.min(offset + CHUNK_BYTES, size)
      const bytes = await openFile.read(offset, to).catch(() => null)
      isSame = bytes?.equals(await readRangeOfPath(path, offset, to)) ?? false
    }
    await repair(watch, isSame ? null : `${log}.jsonl was replaced by a different file`)
  }

  /**
   * Rebuilds a file, and retries until that succeeds or is cancelled.
   * @param text what is wrong; null if the path only has to name this server's own file again
   */
  const repair = async (watch: FileWatch, text: string | null): Promise<void> => {
    const { log } = watch
    const { signal } = watch.cancellation
    if (signal.aborted) return
    checked.delete(log)
    if (text !== null) {
      changes.found(log, text)
      logger.warn(`${text}. Repairing it`)
    }
    const rebuild = new Rebuild(options, files, log)
    // Before a snapshot replaces the file, the build reads what is left of it. Afterwards, those offsets mean nothing.
    const forgetRemnant = (): void => void archive?.remnants.delete(`${log}.jsonl`)
    archive?.remnants.set(`${log}.jsonl`, rebuild.remnant)
    signal.addEventListener('abort', forgetRemnant)
    const repairUntilDone = async (): Promise<void> => {
      for (let lastErrorCode = ''; !signal.aborted; await pause(RETRY_MS, signal)) {
        try {
          if (!isOwnFolder()) continue
          if ((await rebuild.fill(source, signal)) && isOwnFolder())
            return onRepaired(watch, text, rebuild, await rebuild.finish(text !== null, signal))
          if (!signal.aborted) changes.stuck(log, true)
        } catch (error) {
          if (signal.aborted) return
          const { code = 'error', message } = error as NodeJS.ErrnoException
          // Even a harmless replacement is reported once its repair fails. Damage that is reported keeps its text.
          changes.found(log, `${log}.jsonl was replaced`)
          if (code !== lastErrorCode) logger.error(`${log}.jsonl cannot be repaired yet: ${message}`)
          lastErrorCode = code
        }
      }
    }
    await withSource(repairUntilDone).finally(() => {
      signal.removeEventListener('abort', forgetRemnant)
      forgetRemnant()
      return rebuild.close()
    })
    if (!watch.replaced.aborted) return
    rmSync(repairCopyPath(directory, log), { force: true })
    changes.replaced(log, archive?.manifest ?? null)
  }

  const onRepaired = (watch: FileWatch, text: string | null, { donor }: Rebuild, aside: string | null): void => {
    watch.watcher?.close()
    watch.watcher = undefined
    watch.seen = null
    watchIfLarge(watch)
    changes.repaired(watch.log)
    if (text === null) return
    const asideNote = aside === null ? '' : `; the changed file is kept in ${aside}`
    logger.warn(`${watch.log}.jsonl was repaired with bytes from ${donor ?? 'this server'}${asideNote}`)
  }

  const examineAll = (): void => {
    if (stopping.signal.aborted) return
    void archiveGuard?.check()
    for (const watch of files.logs.map(watchOf))
      watch.work ??= examine(watch)
        .catch(({ message }: Error) => logOnce(`${watch.log}.jsonl cannot be checked: ${message}`))
        .finally(() => {
          watch.work = null
        })
  }
  const allDone = (): Promise<unknown> => Promise.all([...watches.values()].map(({ work }) => work))
  const look = async (limitMs: number): Promise<void> => {
    const examineAgain = async (watch: FileWatch): Promise<void> => {
      // A check that is already running may have missed a change made just before this call, so another one follows.
      await watch.work
      examineAll()
      await watches.get(watch.log)!.work
    }
    await isDoneWithin(Promise.all([...files.logs.map(watchOf).map(examineAgain), archiveGuard?.check(true)]), limitMs)
  }

  // The start has found the files intact, so what an interrupted repair has left is of no use.
  for (const log of files.logs) rmSync(repairCopyPath(directory, log), { force: true })
  if (archive !== undefined)
    archive.onSwitched = () => {
      archiveGuard!.trust(replacedIntact.splice(0))
      examineAll()
    }
  const checking = checkOldParts()
  examineAll()
  const stopTimer = everySecond(() => {
    examineAll()
    scrub.tick()
    storeChecked()
  })
  return {
    look,
    async stop(limitMs = STOP_MS) {
      stopTimer()
      await look(limitMs)
      stopping.abort()
      for (const { cancellation } of watches.values()) cancellation.abort()
      await Promise.all([allDone(), archiveGuard?.ended(), checking, scrub.ended()])
      storeChecked(true)
      for (const { watcher } of watches.values()) watcher?.close()
    },
  }
}
