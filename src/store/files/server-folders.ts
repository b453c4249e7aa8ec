/**
 * Lists the data files in servers' folders, for tools such as `compasso verify` that read them from outside. A folder
 * has live files, to which the server appends, and in `archive/` the snapshot that the last compaction has made, whose
 * manifest lists its files. The server may be running, and may switch to another snapshot at any time, or may have died
 * in the middle of a switch. So `examineFolders` repeats an examination that has failed while files were being
 * replaced.
 *
 * A "switch" replaces a snapshot. The server prepares ("stages") the new files in `private/cut-<k>/`, where k is the
 * compaction's number (`cut`), commits by writing its checkpoint file, and then renames the new live files into place.
 * The checkpoint file records the live files' checksums (`files`) and the current snapshot (`base`).
 */
import type { Stats } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { repairBlocks, type Sums, wrongBlocks } from '../../core/records/sums.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { readChecked, sha256Of } from '../../platform/disk/checked-json.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { isMap } from '../../protocol/envelope.ts'
import { ARCHIVE, filesOf, type Manifest, manifestName, readManifest } from '../compaction/manifest.ts'
import { readRangeOfPath } from './lines.ts'
import type { FileState } from './sums.ts'

/** A file, with its length when it was found. */
export type FoundFile = { path: string; bytes: number; inode: number }

export type Folder = {
  /** Such as `server-1`. */
  server: string
  path: string
  /** Unknown if no checkpoint can be read. */
  cluster?: unknown
  /** The length and checksums of each live file at the last checkpoint; empty if no checkpoint can be read. */
  liveFileStates: Record<string, FileState>
  /** The number of the snapshot's compaction, and the hash of its manifest; null without a snapshot. */
  snapshotId: { cut: number; sha256: string } | null
  /** From any server that has a good copy. Null if none has, or if there is no snapshot. */
  manifest: Manifest | null
  /** By the name of the log. */
  live: Map<string, FoundFile>
  /** All that is in `archive/`, by name. */
  archive: Map<string, FoundFile>
  /**
   * Whether the files of a new snapshot are being prepared in `private/cut-<k>/`. Meanwhile the archive may have files
   * of two snapshots, and files that are still longer than the manifest says.
   */
  isStaging: boolean
}

const MAX_ATTEMPTS = 10
/** Time for a server to finish a switch. */
const SWITCH_MS = 300

/** The names in a folder; none if it does not exist. A folder that exists but cannot be read is an error. */
const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(ifMissing([]))

/** The server folders in a data directory, sorted by rank. Empty if the directory does not exist. */
export async function serversIn(dataDir: string): Promise<string[]> {
  const names = await namesIn(dataDir)
  const rank = (name: string): number => Number(name.slice('server-'.length))
  return names.filter((name) => /^server-[1-9]\d*$/.test(name)).sort((a, b) => rank(a) - rank(b))
}

/** @throws {StartError} if a newer version wrote a manifest */
export async function readFolders(dataDir: string, servers: readonly string[]): Promise<Folder[]> {
  const folders = await Promise.all(servers.map((server) => readFolder(server, join(dataDir, server))))
  // If a server's manifest is damaged, that of another server with the same snapshot is used.
  for (const folder of folders)
    folder.manifest ??=
      folders.find((other) => other.manifest && other.snapshotId?.sha256 === folder.snapshotId?.sha256)?.manifest ??
      null
  return folders
}

async function readFolder(server: string, path: string): Promise<Folder> {
  for (;;) {
    const { cluster, liveFileStates, snapshotId } = await readCheckpoint(path)
    const privateNames = await readdir(privateFolder(path)).catch((): string[] => [])
    // Between the commit of a switch and its end, the live file that counts is in the staging folder.
    const staged = snapshotId === null ? [] : await logsIn(join(privateFolder(path), `cut-${snapshotId.cut}`), '.live')
    const live = new Map([...(await logsIn(path, '.jsonl')), ...staged])
    const archive = new Map(await filesIn(join(path, ARCHIVE), () => true))
    const manifest = snapshotId === null ? null : await manifestIn(path, snapshotId)
    const isStaging = privateNames.some((name) => /^cut-\d+$/.test(name))
    // If the server has switched meanwhile, the lists may mix two snapshots, and are made again.
    if ((await readCheckpoint(path)).snapshotId?.cut === snapshotId?.cut)
      return { server, path, cluster, liveFileStates, snapshotId, manifest, live, archive, isStaging }
  }
}

async function readCheckpoint(path: string): Promise<Pick<Folder, 'cluster' | 'liveFileStates' | 'snapshotId'>> {
  // The checkpoint file is `log.json` if etcd or RabbitMQ orders the events, and otherwise `server.json`.
  for (const name of ['server.json', 'log.json']) {
    const stored = await readFile(join(privateFolder(path), name), 'utf8')
      .then(readChecked)
      .catch(() => null)
    if (isMap(stored) && isMap(stored.files))
      return {
        cluster: isMap(stored.checkpoint) ? stored.checkpoint.cluster : undefined,
        liveFileStates: stored.files as Folder['liveFileStates'],
        snapshotId: isMap(stored.base) ? (stored.base as Folder['snapshotId']) : null,
      }
  }
  return { liveFileStates: {}, snapshotId: await guessSnapshot(path) }
}

/** For a folder without a checkpoint, such as a copy of the public files alone. */
async function guessSnapshot(path: string): Promise<Folder['snapshotId']> {
  const compactions = (await namesIn(join(path, ARCHIVE))).map((name) =>
    Number(/^manifest-(\d+)\.json$/.exec(name)?.[1] ?? 0),
  )
  const compaction = Math.max(0, ...compactions)
  return compaction === 0 ? null : { cut: compaction, sha256: sha256Of(await manifestBytes(path, compaction)) }
}

export const manifestBytes = (path: string, compaction: number): Promise<Buffer> =>
  readFile(join(path, ARCHIVE, manifestName(compaction))).catch(ifMissing(Buffer.alloc(0)))

async function manifestIn(
  path: string,
  { cut: compaction, sha256 }: NonNullable<Folder['snapshotId']>,
): Promise<Manifest | null> {
  const bytes = await manifestBytes(path, compaction)
  try {
    return sha256Of(bytes) === sha256 ? readManifest(bytes) : null
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw new StartError(`${join(path, ARCHIVE, manifestName(compaction))}: ${(error as Error).message}`)
  }
}

async function logsIn(folder: string, ending: string): Promise<[log: string, file: FoundFile][]> {
  const isLive = (name: string): boolean => name.endsWith(ending) && !name.startsWith('journal-')
  return (await filesIn(folder, isLive)).map(([name, file]) => [name.slice(0, -ending.length), file])
}

async function filesIn(
  folder: string,
  isWanted: (name: string) => boolean,
): Promise<[name: string, file: FoundFile][]> {
  const find = async (name: string): Promise<[string, FoundFile][]> => {
    const path = join(folder, name)
    const found = await stat(path).catch(ifMissing<Stats | null>(null))
    return found === null ? [] : [[name, { path, bytes: found.size, inode: found.ino }]]
  }
  return (await Promise.all((await namesIn(folder)).filter(isWanted).sort().map(find))).flat()
}

/** The names of the files that a folder's archive must have. */
export const archiveNames = ({ snapshotId, manifest }: Folder): string[] =>
  snapshotId === null ? [] : [manifestName(snapshotId.cut), ...(manifest === null ? [] : filesOf(manifest).keys())]

/** A text that changes with every step of a switch, and when a repair replaces a file, but not with appended lines. */
export const fingerprintOf = (folders: readonly Folder[]): string =>
  JSON.stringify(
    folders.map(({ snapshotId, archive, live, isStaging }) => [
      snapshotId,
      isStaging,
      [...archive.values()],
      [...live.values()].map(({ path, inode }) => [path, inode]),
    ]),
  )

/**
 * Examines the folders. An error or a bad result counts only if no server has switched meanwhile; otherwise the folders
 * are examined again.
 */
export async function examineFolders<T>(
  dataDir: string,
  servers: readonly string[],
  examine: (folders: readonly Folder[]) => Promise<T>,
  isGood: (result: T) => boolean,
): Promise<T> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const folders = await readFolders(dataDir, servers)
    const hasSwitched = async (): Promise<boolean> => {
      if (folders.some(({ archive }) => archive.size > 0)) await sleep(SWITCH_MS)
      return fingerprintOf(await readFolders(dataDir, servers)) !== fingerprintOf(folders)
    }
    try {
      const result = await examine(folders)
      if (isGood(result) || !(await hasSwitched())) return result
    } catch (error) {
      if (!(await hasSwitched())) throw error
    }
  }
  throw new StartError('the servers replace their files faster than they can be read — try again later')
}

/**
 * Reads bytes [start, end) of a file, and takes the blocks that are wrong from other copies.
 * @param start where a block begins
 * @returns null if some block is wrong in every copy. `isChanged` says that the first path had a wrong block.
 */
export async function readFromGoodCopies(
  paths: readonly string[],
  sums: Sums,
  start: number,
  end: number,
): Promise<{ bytes: Buffer; isChanged: boolean } | null> {
  const bytes = Buffer.alloc(end - start)
  for (const [index, path] of paths.entries()) {
    const candidate = await readRangeOfPath(path, start, end)
    if (index === 0) bytes.set(candidate)
    else repairBlocks(sums, bytes, start, candidate)
    if (wrongBlocks(sums, bytes, start).length === 0) return { bytes, isChanged: index > 0 }
  }
  return null
}
