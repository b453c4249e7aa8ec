/** Reads and checks the directories of a stopped cluster, with either engine. It only ends an interrupted switch. */
import { join } from 'node:path'
import { wholeLines } from '../../core/log-engine/existing-lines.ts'
import { lastPosition } from '../../core/records/lines.ts'
import type { BlockSums } from '../../core/records/sums.ts'
import type { Recovery } from '../../core/restart/recovery.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { KEEP_IT } from '../../protocol/advice.ts'
import type { Cluster, Rank } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { readSavedFile, type Saved } from '../../server/log-engine/directory.ts'
import { Archive, displayName } from '../../store/archive/archive.ts'
import { archivePath } from '../../store/archive/paths.ts'
import { placeLiveFiles } from '../../store/archive/switch.ts'
import { archivedOf } from '../../store/compaction/manifest.ts'
import { BUILTIN_CHECKPOINT_FILE, LOG_CHECKPOINT_FILE, logCheckpointPath } from '../../store/directory/format.ts'
import { hasCheckpoint } from '../../store/directory/layout.ts'
import { finishSwitch, loadDirectory } from '../../store/directory/load.ts'
import { hasMarker } from '../../store/directory/marker.ts'
import { type CheckedFile, checkFiles, closeFiles, matchesChecksums } from '../../store/files/check.ts'
import { readRange } from '../../store/files/lines.ts'
import { serversIn } from '../../store/files/server-folders.ts'

export type SurveyedFile = {
  /** The checksums of the part that belongs to the directory's position. */
  sums: BlockSums
  /** Where its whole lines end. */
  whole: number
  size: number
  /** The position of the last whole line after `sums`; 0 if there is none. */
  last: number
  /** Whether a line ends after that, so that the rest is more than a torn write. */
  hasDamagedEnd: boolean
}

type Common = {
  rank: Rank
  name: string
  directory: string
  cluster: Cluster
  position: number
  archive: Archive
  files: Map<string, SurveyedFile>
}
export type BuiltinDisk = Common & { engine: 'built-in'; recovery: Recovery }
export type LogDisk = Common & { engine: 'log'; saved: Saved }
export type Disk = BuiltinDisk | LogDisk

export const cutOf = ({ archive }: Disk): number => archive.snapshotId?.cut ?? 0

/** Whether two directories' live files of a log begin with the same line. */
export const beginAlike = (one: Disk, other: Disk, log: string): boolean =>
  archivedOf(one.archive.manifest, log).from === archivedOf(other.archive.manifest, log).from

/**
 * Leaves out directories in which no server has stored anything.
 * @throws {StartError} if a directory is damaged, or has an older layout
 */
export async function surveyDisks(dataDir: string, app: Application): Promise<Disk[]> {
  const disks: Disk[] = []
  for (const name of await serversIn(dataDir)) {
    const directory = join(dataDir, name)
    const place = { rank: Number(name.slice('server-'.length)) as Rank, name, directory }
    const engines = ([BUILTIN_CHECKPOINT_FILE, LOG_CHECKPOINT_FILE] as const).filter((file) =>
      hasCheckpoint(directory, file),
    )
    const [file] = engines
    if (engines.length > 1) throw damaged(name, ['it has the checkpoints of both engines'])
    if (file === undefined) await requireEmpty(place)
    else if (!hasMarker(directory, file))
      throw new StartError(`${name} has an older format, or its ${file} was changed; start and stop its server once`)
    else disks.push(await (file === BUILTIN_CHECKPOINT_FILE ? surveyBuiltin(place, app) : surveyLog(place)))
  }
  return disks
}

type ServerFolder = Pick<Common, 'rank' | 'name' | 'directory'>

const damaged = (name: string, texts: readonly string[]): StartError =>
  new StartError(
    `${name} is damaged: ${texts.join('; ')}. Start the cluster, which repairs it, or move the directory away. ${KEEP_IT}`,
  )

async function requireEmpty({ name, directory }: ServerFolder): Promise<void> {
  const { intact: whole } = await checkFiles(directory, {}, 0)
  await closeFiles(whole)
  if (whole.size > 0) throw damaged(name, ['it has public files, but no checkpoint'])
}

async function requireWhole({ name, directory }: ServerFolder, archive: Archive): Promise<void> {
  for (const [file, stated] of archive.checksums)
    if (!(await matchesChecksums(archivePath(directory, file), stated)))
      throw damaged(name, [`${displayName(file)} differs from what was written`])
}

async function surveyBuiltin(place: ServerFolder, app: Application): Promise<BuiltinDisk> {
  await finishSwitch(place.directory, place.rank)
  const { files, archive, damages, recovery } = await loadDirectory(place.directory, place.rank, app)
  try {
    const texts = damages.map(({ text }) => text)
    if (recovery === null) throw damaged(place.name, texts)
    const { cluster, position } = recovery.restored.checkpoint
    await requireWhole(place, archive)
    return { ...place, engine: 'built-in', cluster, position, archive, files: await surveyFiles(files), recovery }
  } finally {
    await closeFiles(files)
  }
}

async function surveyLog(place: ServerFolder): Promise<LogDisk> {
  const { name, directory } = place
  const saved = await readSavedFile(logCheckpointPath(directory))
  if (saved === null) throw damaged(name, [`private/${LOG_CHECKPOINT_FILE} is missing`])
  await placeLiveFiles(directory, saved.base)
  const archive = await Archive.open(directory, saved.base).catch((error: Error) => {
    throw error instanceof DamageError ? damaged(name, [error.message]) : error
  })
  await requireWhole(place, archive)
  const checked = await checkFiles(directory, saved.files, Number.POSITIVE_INFINITY)
  try {
    const texts = checked.damaged.map(({ text }) => text)
    if (texts.length > 0) throw damaged(name, texts)
    const { cluster, position } = saved.checkpoint
    return { ...place, engine: 'log', cluster, position, archive, files: await surveyFiles(checked.intact), saved }
  } finally {
    await closeFiles(checked.intact)
  }
}

async function surveyFiles(files: ReadonlyMap<string, CheckedFile>): Promise<Map<string, SurveyedFile>> {
  const surveyed = new Map<string, SurveyedFile>()
  for (const [log, { handle, sums }] of files) {
    const { size } = await handle.stat()
    const tail = await readRange(handle.fd, sums.length, size)
    const { length } = wholeLines(log, tail)
    const last = length === 0 ? 0 : lastPosition(tail.subarray(0, length))
    surveyed.set(log, { sums, whole: sums.length + length, size, last, hasDamagedEnd: tail.includes('\n', length) })
  }
  return surveyed
}
