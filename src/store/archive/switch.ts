/**
 * Switches a running server to a new snapshot, the result of a compaction, so that a crash leaves either the old
 * snapshot or the new one. The snapshot's files have been built or downloaded into a staging folder. `prepare` moves
 * its segments (unchanging files of older lines) into `archive/`, and makes new live files, to which lines will be
 * appended. `activate` lets readers and writers use the new files. `commit` writes the checkpoint that names the
 * snapshot, renames the live files into place, and deletes the old files.
 *
 * - W1: Before the commit, nothing that the old checkpoint names is changed or deleted, and the files of the new
 *   snapshot are durable under names that a start finds.
 * - W2: After the commit, a live file in the snapshot's staging folder counts, not the one at the top of the directory.
 *   A start renames it first.
 * - W3: Files are deleted or truncated only when those renames are durable, because a segment may be a hard link to an
 *   old live file.
 * - W4: Segments and live files change for readers in one tick, so no line is missing or doubled.
 * - W5: If the snapshot completes an erasure, the file `private/unclean` is durable before the commit. It says that
 *   private files, such as the journal, must still be purged of the erased lines.
 * - W6: A live file that was begun at the compaction's event is used only if it has exactly the old file's later lines.
 *   Otherwise it is deleted, and they are copied.
 *
 * A snapshot's manifest lists its files with their checksums, and `cut` is the number of its compaction. An erasure is
 * a request to remove certain lines from every file, and `erasedAt` is the last compaction that has completed one.
 */

import { existsSync } from 'node:fs'
import { lstat, mkdir, open, readdir, rename, rm, rmdir, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { firstWholeLine } from '../../core/records/lines.ts'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { CHUNK_BYTES } from '../compaction/file-access.ts'
import { archivedOf, filesOf, isArchiveName, manifestName } from '../compaction/manifest.ts'
import { type PublicFiles, publicPath } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import type { Archive, SnapshotId, StoredManifest } from './archive.ts'
import { logsNeedingNewFile, stagedManifest } from './fetch.ts'
import { LiveCopy } from './live-copy.ts'
import {
  archiveFolder,
  archivePath,
  clearStaging,
  LIVE_ENDING,
  purgeMarkerPath,
  stagedLivePath,
  stagingFolder,
} from './paths.ts'

export class Switch {
  /** The new snapshot's manifest. */
  readonly stored: StoredManifest
  readonly #archive: Archive
  readonly #files: PublicFiles
  readonly #liveCopies: LiveCopy[] = []
  readonly #completesErasure: boolean

  private constructor(archive: Archive, files: PublicFiles, stored: StoredManifest) {
    this.stored = stored
    this.#archive = archive
    this.#files = files
    this.#completesErasure = stored.manifest.erasedAt > (archive.manifest?.erasedAt ?? 0)
  }

  /**
   * Makes the new live files, and moves the staged files into `archive/`. It may be repeated after any error.
   * @param begun the copies that have followed the live files since the compaction's event
   * @throws if the snapshot is not staged completely, a live file is damaged, or the disk is full
   */
  static async prepare(
    archive: Archive,
    files: PublicFiles,
    snapshot: SnapshotId,
    begun: readonly LiveCopy[],
    signal?: AbortSignal,
  ): Promise<Switch> {
    let prepared: Switch | undefined
    try {
      const stored = await stagedManifest(archive.directory, snapshot)
      if (stored === null) throw new Error(`the manifest of compaction ${snapshot.cut} is not staged`)
      prepared = new Switch(archive, files, stored)
      await prepared.#copyLiveFiles(begun, signal)
      await moveIntoArchive(archive, stored)
      return prepared
    } catch (error) {
      for (const copy of begun) copy.abandon()
      prepared?.abandon()
      throw error
    }
  }

  /**
   * Changes segments and live files in one tick (W4). The server must have all lines up to the compaction, or must not
   * append any of them later.
   */
  activate(): void {
    for (const copy of this.#liveCopies) copy.activate()
    this.#archive.adopt(this.stored)
    this.#files.indexArchive()
    this.#archive.isSwitching = true
  }

  /** @param write writes the checkpoint that names the snapshot, durably. The live files must be durable up to it. */
  async commit(write: () => Promise<void>, onFull: () => void): Promise<void> {
    const { directory } = this.#archive
    if (this.#completesErasure) await retryWhenFull(() => markPurgeDue(directory), onFull)
    await write()
    await retryWhenFull(() => placeLiveFiles(directory, this.stored), onFull)
    this.#files.completeSwitch()
    await tidyArchive(this.#archive)
    this.#archive.isSwitching = false
    this.#archive.onSwitched?.()
  }

  /** Gives up a switch that was not activated. */
  abandon(): void {
    for (const copy of this.#liveCopies) copy.abandon()
  }

  async #copyLiveFiles(begun: readonly LiveCopy[], signal?: AbortSignal): Promise<void> {
    const { directory } = this.#archive
    const { cut: compaction, manifest } = this.stored
    const folder = stagingFolder(directory, compaction)
    await mkdir(folder, { recursive: true })
    const logsWithNewFile = logsNeedingNewFile(this.#archive, manifest, (log) => this.#files.find(log))
    for (const copy of begun) if (!logsWithNewFile.includes(copy.log)) copy.abandon()
    // The server may have caught up since a live file was downloaded. That file must be deleted, or it would replace
    // the current live file after the commit (W2).
    for (const log of await stagedLogs(folder))
      if (!logsWithNewFile.includes(log)) await rm(stagedLivePath(directory, compaction, log))
    for (const log of logsWithNewFile) {
      const copy = begun.find((one) => one.log === log) ?? new LiveCopy(this.#files, log, manifest.position)
      this.#liveCopies.push(copy)
      await copy.fill(
        stagedLivePath(directory, compaction, log),
        archivedOf(manifest, log),
        await this.#endOf(log),
        signal,
      )
    }
    await syncPath(folder)
    await syncPath(privateFolder(directory))
  }

  /** Where a log's lines after the compaction are read. If it gives up bytes of the live file, they follow those. */
  async #endOf(log: string): Promise<() => Readable | null> {
    const path = `${log}.jsonl`
    const { ranges = [], live } = this.#archive.remnants.get(path) ?? {}
    const { manifest } = this.stored
    const lostUpTo = manifest.loss?.lost.find((lost) => lost.path === path)?.ranges.at(-1)?.[1]
    // The offsets are those of the snapshot before it. Later damage is not given up, and makes the copy fail.
    const isOwn = lostUpTo !== undefined && manifest.loss!.after === (this.#archive.snapshotId?.cut ?? 0)
    if (!isOwn || live === undefined || ranges.length === 0 || ranges.at(-1)![1] > lostUpTo)
      return () => this.#files.find(log)
    const start = lostUpTo + Math.max(0, firstWholeLine(await live.readFrom(lostUpTo).read(0, CHUNK_BYTES), log))
    return () => live.readFrom(start)
  }
}

/** Files with equal names have equal bytes, so files that the old snapshot also has are left in place (W1). */
async function moveIntoArchive(archive: Archive, { cut: compaction, manifest, bytes }: StoredManifest): Promise<void> {
  const { directory } = archive
  const lengths = [...filesOf(manifest)].map(([name, checksums]): [string, number] => [name, checksums.bytes])
  await mkdir(archiveFolder(directory), { recursive: true })
  for (const [name, length] of [...lengths, [manifestName(compaction), bytes.length] as const]) {
    if (archive.checksums.has(name)) continue
    const from = join(stagingFolder(directory, compaction), name)
    const to = archivePath(directory, name)
    // An earlier attempt may have moved the file. It may also be too long, as a hard link to a live file.
    if (existsSync(from)) await rename(from, to)
    const size = (await stat(to).catch(ifMissing(null)))?.size ?? -1
    if (size < length) throw new Error(`${name} is not staged`)
  }
  await syncPath(archiveFolder(directory))
  await syncPath(directory)
}

async function markPurgeDue(directory: string): Promise<void> {
  await (await open(purgeMarkerPath(directory), 'w')).close()
  await syncPath(privateFolder(directory))
}

async function stagedLogs(folder: string): Promise<string[]> {
  const names = await readdir(folder).catch(ifMissing([]))
  return names.filter((name) => name.endsWith(LIVE_ENDING)).map((name) => name.slice(0, -LIVE_ENDING.length))
}

/**
 * Renames the staged live files of a committed snapshot into place (W2). A start calls this with the checkpoint's
 * snapshot, before it looks at the log files.
 */
export async function placeLiveFiles(directory: string, snapshot: SnapshotId | null | undefined): Promise<void> {
  if (snapshot == null) return
  const folder = stagingFolder(directory, snapshot.cut)
  if (!existsSync(folder)) return
  // A process that was killed may have left a checkpoint that is not durable yet.
  await syncPath(privateFolder(directory))
  for (const log of await stagedLogs(folder))
    await rename(stagedLivePath(directory, snapshot.cut, log), publicPath(directory, log))
  await syncPath(directory)
  await syncPath(folder)
}

/**
 * Deletes the staging folders and the files of other snapshots, and truncates the segments that are links to longer
 * files. The live files must be durably in place (W3). A start calls this when it has found the directory intact. Files
 * with names that no snapshot can have are left alone.
 */
export async function tidyArchive(archive: Archive): Promise<void> {
  const { directory, snapshotId: snapshot } = archive
  const folder = archiveFolder(directory)
  const names = await readdir(folder).catch(ifMissing(null))
  const obsoleteNames = (names ?? []).filter((name) => isArchiveName(name) && archive.readable(name) === null)
  for (const name of obsoleteNames) await rm(archivePath(directory, name), { force: true })
  if (obsoleteNames.length > 0) await syncPath(folder)
  if (snapshot === null) {
    // A symbolic link is the operator's, and stays.
    if (names?.length === obsoleteNames.length && (await lstat(folder)).isDirectory()) await rmdir(folder)
  } else if (existsSync(stagingFolder(directory, snapshot.cut)))
    // The staging folder is deleted last, so its existence shows that segments may still need truncating.
    for (const [name, { bytes }] of archive.checksums) await truncateIfLonger(archivePath(directory, name), bytes)
  await clearStaging(directory)
}

async function truncateIfLonger(path: string, bytes: number): Promise<void> {
  const stats = await stat(path).catch(ifMissing(null))
  if (!stats?.isFile() || stats.size <= bytes) return
  await truncate(path, bytes)
  await syncPath(path)
}
