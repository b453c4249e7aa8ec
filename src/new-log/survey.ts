/** Reads and checks the directories of a stopped cluster, with either engine. Changes nothing. */
import { join } from 'node:path'
import { wholeLines } from '../core/log-engine/held.ts'
import type { Recovery } from '../core/restart/recovery.ts'
import { StartError } from '../platform/base/start-error.ts'
import { type CheckedFile, checkFiles, closeFiles } from '../platform/files/check.ts'
import { serversIn } from '../platform/files/compare.ts'
import { readRange } from '../platform/files/lines.ts'
import type { BlockSums } from '../platform/files/sums.ts'
import { FOLLOWER_FILE, followerPath, SAVED_FILE } from '../platform/store/format.ts'
import { hasCheckpoint, hasMarker } from '../platform/store/layout.ts'
import { loadDirectory } from '../platform/store/load.ts'
import type { Cluster, Rank } from '../protocol/replica.ts'
import type { Application } from '../protocol/service.ts'
import { readSavedFile, type Saved } from '../server/log-engine/directory.ts'

export type SurveyedFile = {
  /** The checksums of the part that belongs to the directory's position. */
  sums: BlockSums
  /** Where its whole lines end. */
  whole: number
  size: number
  /** Whether a line ends after that, so that the rest is more than a torn write. */
  hasDamagedEnd: boolean
}

type Common = {
  rank: Rank
  name: string
  directory: string
  cluster: Cluster
  position: number
  files: Map<string, SurveyedFile>
}
export type BuiltinDisk = Common & { engine: 'built-in'; recovery: Recovery }
export type LogDisk = Common & { engine: 'log'; saved: Saved }
export type Disk = BuiltinDisk | LogDisk

/**
 * Leaves out directories in which no server has stored anything.
 * @throws {StartError} if a directory is damaged, or has an older layout
 */
export async function surveyDisks(dataDir: string, app: Application): Promise<Disk[]> {
  const disks: Disk[] = []
  for (const name of await serversIn(dataDir)) {
    const directory = join(dataDir, name)
    const place = { rank: Number(name.slice('server-'.length)) as Rank, name, directory }
    const engines = ([SAVED_FILE, FOLLOWER_FILE] as const).filter((file) => hasCheckpoint(directory, file))
    const [file] = engines
    if (engines.length > 1) throw damaged(name, ['it has the checkpoints of both engines'])
    if (file === undefined) await requireEmpty(place)
    else if (!hasMarker(directory, file))
      throw new StartError(`${name} has an older format, or its ${file} was changed; start and stop its server once`)
    else disks.push(await (file === SAVED_FILE ? surveyBuiltin(place, app) : surveyLog(place)))
  }
  return disks
}

type Place = Pick<Common, 'rank' | 'name' | 'directory'>

const damaged = (name: string, texts: readonly string[]): StartError =>
  new StartError(
    `${name} is damaged: ${texts.join('; ')}. Start the cluster, which repairs it, or move the directory away`,
  )

async function requireEmpty({ name, directory }: Place): Promise<void> {
  const { whole } = await checkFiles(directory, {}, 0)
  await closeFiles(whole)
  if (whole.size > 0) throw damaged(name, ['it has public files, but no checkpoint'])
}

async function surveyBuiltin(place: Place, app: Application): Promise<BuiltinDisk> {
  const { files, damages, recovery } = await loadDirectory(place.directory, place.rank, app)
  try {
    const texts = damages.map(({ text }) => text)
    if (recovery === null) throw damaged(place.name, texts)
    const { cluster, position } = recovery.restored.checkpoint
    return { ...place, engine: 'built-in', cluster, position, files: await surveyFiles(files), recovery }
  } finally {
    await closeFiles(files)
  }
}

async function surveyLog(place: Place): Promise<LogDisk> {
  const { name, directory } = place
  const saved = await readSavedFile(followerPath(directory))
  if (saved === null) throw damaged(name, [`private/${FOLLOWER_FILE} is missing`])
  const checked = await checkFiles(directory, saved.files, Number.POSITIVE_INFINITY)
  try {
    const texts = checked.damaged.map(({ text }) => text)
    if (texts.length > 0) throw damaged(name, texts)
    const { cluster, position } = saved.checkpoint
    return { ...place, engine: 'log', cluster, position, files: await surveyFiles(checked.whole), saved }
  } finally {
    await closeFiles(checked.whole)
  }
}

async function surveyFiles(files: ReadonlyMap<string, CheckedFile>): Promise<Map<string, SurveyedFile>> {
  const surveyed = new Map<string, SurveyedFile>()
  for (const [log, { handle, sums }] of files) {
    const { size } = await handle.stat()
    const tail = await readRange(handle.fd, sums.length, size)
    const { length } = wholeLines(log, tail)
    surveyed.set(log, { sums, whole: sums.length + length, size, hasDamagedEnd: tail.includes('\n', length) })
  }
  return surveyed
}
