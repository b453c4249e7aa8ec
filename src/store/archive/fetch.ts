/**
 * Downloads a snapshot, the files that a compaction has made, from the other servers. A server does this if it is new
 * or far behind, or if the snapshot that it has built differs from the majority's. The files are "staged": written to a
 * private folder, from which switch.ts later moves them into place. A snapshot consists of a manifest, a state file,
 * segments with older lines, and the "head" of each live file (the file to which a log's new lines are appended), which
 * is that file's lines up to the compaction. Every byte is verified, and an interrupted download goes on where it
 * stopped.
 *
 * A snapshot is identified by `cut`, the number of its compaction, and the SHA-256 of its manifest. The manifest lists
 * the other files with their checksums, so it is fetched first.
 */
import { existsSync } from 'node:fs'
import { mkdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { NEWLINE } from '../../core/records/lines.ts'
import type { Checksummed } from '../../core/records/sums.ts'
import { replaceFile, syncPath } from '../../platform/disk/atomic.ts'
import { archivedOf, filesOf, type Manifest, manifestName } from '../compaction/manifest.ts'
import { assemble, wantedFile } from '../files/assemble.ts'
import { matchesChecksums } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import { type BlockSupply, CHUNK_BYTES, MAX_WRONG_ANSWERS, requestBytes } from '../files/source.ts'
import { type Archive, type SnapshotId, type StoredManifest, storedManifestOf } from './archive.ts'
import { archivePath, clearStaging, LIVE_ENDING, stagedLivePath, stagingFolder, stagingFolders } from './paths.ts'

/**
 * A manifest has 6 bytes for each 16 KiB of the archive, and about 50 for each channel in each segment. No build can
 * write one above this limit, because V8 cannot make a longer string. So whatever the servers have agreed on can be
 * fetched.
 */
export const MAX_MANIFEST_BYTES: number = 512 << 20

/** Gives a live file at its current length; null if there is none. */
export type LiveFiles = (log: string) => Pick<Readable, 'length'> | null

/** The logs that need a new live file: it must begin after another position (`from`), or lacks part of the head. */
export const logsNeedingNewFile = (archive: Archive, next: Manifest, live: LiveFiles): string[] =>
  Object.keys(next.files).filter((log) => {
    const { from, head } = archivedOf(next, log)
    return from !== archivedOf(archive.manifest, log).from || (live(log)?.length ?? 0) < head.bytes
  })

/** The manifest of a snapshot that was built or fetched; null if it is not on this disk. */
export async function stagedManifest(directory: string, snapshot: SnapshotId): Promise<StoredManifest | null> {
  const name = manifestName(snapshot.cut)
  // A switch that was prepared and given up has already moved the manifest into the archive.
  for (const path of [join(stagingFolder(directory, snapshot.cut), name), archivePath(directory, name)]) {
    const bytes = await readFile(path).catch(() => null)
    const stored = bytes && storedManifestOf(snapshot, bytes)
    if (stored !== null) return stored
  }
  return null
}

/** @returns null if no server gives the manifest of this snapshot now */
export async function fetchManifest(snapshot: SnapshotId, supply: BlockSupply): Promise<StoredManifest | null> {
  const name = manifestName(snapshot.cut)
  for (let answers = 0; answers < MAX_WRONG_ANSWERS; answers++) {
    const chunks: Uint8Array[] = []
    // A manifest is one line.
    for (
      let offset = 0;
      offset < MAX_MANIFEST_BYTES && chunks.at(-1)?.at(-1) !== NEWLINE;
      offset += chunks.at(-1)!.length
    ) {
      const received = await requestBytes(supply, name, offset, offset + CHUNK_BYTES)
      if (received === null) return null
      chunks.push(received)
    }
    if (chunks.at(-1)?.at(-1) !== NEWLINE) throw new Error(`${name} has more than ${MAX_MANIFEST_BYTES} bytes`)
    const stored = storedManifestOf(snapshot, Buffer.concat(chunks))
    if (stored !== null) return stored
    supply.source.next(name)
  }
  return null
}

/**
 * Stages the manifest, the state file, the segments that the archive lacks, and the head of each live file that must
 * be replaced. It reuses what an earlier attempt or a build has left, also for another compaction, and checks it all.
 */
export async function fetchSnapshot(
  archive: Archive,
  live: LiveFiles,
  snapshot: SnapshotId,
  supply: BlockSupply,
): Promise<Manifest | null> {
  const { directory } = archive
  const folder = stagingFolder(directory, snapshot.cut)
  const stored = (await stagedManifest(directory, snapshot)) ?? (await fetchManifest(snapshot, supply))
  if (stored === null) return null
  const { manifest } = stored
  await mkdir(folder, { recursive: true })
  const earlierFolders = (await stagingFolders(directory)).filter((other) => other !== folder)
  const wanted = [...filesOf(manifest)].filter(([name]) => !archive.checksums.has(name))
  const logsWithNewFile = logsNeedingNewFile(archive, manifest, live)
  const names = [
    ...wanted.flatMap(([name]) => [name, `${name}.part`]),
    ...logsWithNewFile.map((log) => log + LIVE_ENDING),
  ]
  // Takes over useful files from the staging folders of other compactions, before those folders are deleted.
  for (const name of names) {
    const leftover = earlierFolders.map((other) => join(other, name)).find((path) => existsSync(path))
    if (leftover !== undefined && !existsSync(join(folder, name))) await rename(leftover, join(folder, name))
  }
  await clearStaging(directory, snapshot.cut)

  // The state file and the heads come first: the other servers replace them at their next compaction, but most segments
  // stay.
  const [stateFile, ...segments] = wanted
  if (stateFile !== undefined && !(await stageFile(directory, folder, ...stateFile, supply))) return null
  for (const log of logsWithNewFile) {
    const head = wantedFile(log, archivedOf(manifest, log).head, [publicPath(directory, log)])
    if (!(await assemble(stagedLivePath(directory, snapshot.cut, log), head, supply))) return null
  }
  for (const [name, checksums] of segments.reverse())
    if (!(await stageFile(directory, folder, name, checksums, supply))) return null
  await replaceFile(join(folder, manifestName(snapshot.cut)), stored.bytes)
  await syncPath(folder)
  return manifest
}

/** Stages the state file or a segment, unless a good copy is there. @returns false if nobody has some bytes now */
async function stageFile(
  directory: string,
  folder: string,
  name: string,
  checksums: Checksummed,
  supply: BlockSupply,
): Promise<boolean> {
  const path = join(folder, name)
  // A switch that was prepared and given up has moved the file already. A build that was ended has not fsynced it.
  const existingPath = existsSync(path) ? path : archivePath(directory, name)
  if (await matchesChecksums(existingPath, checksums, supply.signal)) return syncPath(existingPath).then(() => true)
  // A file that a build has staged may be a hard link to a live file, so the download goes to a new `.part` file.
  // Blocks with the right checksums are taken from the `nearby` files, and only the others are downloaded.
  const log = /^([a-z_]+)\./.exec(name)?.[1]
  const nearby = [existingPath, ...(log === undefined ? [] : [publicPath(directory, log)])]
  if (!(await assemble(`${path}.part`, wantedFile(name, checksums, nearby), supply))) return false
  await rename(`${path}.part`, path)
  return true
}
