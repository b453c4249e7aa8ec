/** Carries out a plan. Every step can be repeated, and none drops a line that no compaction has removed (M2, M5). */
import { constants } from 'node:fs'
import { mkdir, open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { firstCheckpoint } from '../../core/log-engine/follower.ts'
import { readRecord } from '../../core/log-engine/record.ts'
import type { Entry, FollowerCheckpoint } from '../../core/log-engine/state.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFile, syncPath } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { atLevel } from '../../protocol/writes.ts'
import { saveState, stateFile } from '../../ref/state-file.ts'
import { showSaved } from '../../server/log-engine/directory.ts'
import {
  BUILTIN_CHECKPOINT_FILE,
  LOG_CHECKPOINT_FILE,
  logCheckpointPath,
  planPath,
} from '../../store/directory/format.ts'
import { putMarker, requiredLevelOf } from '../../store/directory/marker.ts'
import { checkFiles, closeFiles } from '../../store/files/check.ts'
import { publicPath } from '../../store/files/files.ts'
import { giveSnapshot, openArchive } from './give-snapshot.ts'
import { type Plan, savePlan } from './plan.ts'
import { PART_BYTES, readPart } from './read-part.ts'

/** What only the built-in engine keeps in `private`. */
const OF_BUILTIN = /^(?:journal-\d+\.(?:wal|free)|(?:journal\.free|server\.json|marks\.json|window|suspect)(?:\.new)?)$/

/**
 * @param first the first entry of the new log
 * @param writes the write services that the servers are expected to have
 * @throws {StartError} if a file was changed since the plan was made
 */
export async function applyPlan(dataDir: string, plan: Plan, first: Entry, writes: readonly string[]): Promise<void> {
  await savePlan(dataDir, plan)
  const level = Math.max(...plan.servers.map(({ rank }) => requiredLevelOf(join(dataDir, `server-${rank}`))))
  const checkpoint = checkpointAt(plan, first, atLevel(writes, level))
  const files = Object.fromEntries(Object.entries(plan.files).map(([log, { bytes, sums }]) => [log, { bytes, sums }]))
  const { base } = plan
  const donor = join(dataDir, `server-${plan.donor}`)
  for (const { rank, has, moved } of plan.servers) {
    const directory = join(dataDir, `server-${rank}`)
    if (moved !== undefined) await giveSnapshot(directory, await openArchive(donor, base), moved)
    for (const [log, file] of Object.entries(plan.files))
      await completeFile(publicPath(directory, log), has[log] ?? 0, publicPath(donor, log), file)
    await syncPath(directory)
    const { intact: whole, damaged } = await checkFiles(directory, files, Number.POSITIVE_INFINITY)
    await closeFiles(whole)
    if (damaged.length > 0)
      throw new StartError(`in ${directory}, ${damaged[0]!.text}. Put the file back, and run the command again`)
    await replaceFile(
      logCheckpointPath(directory),
      showSaved({ checkpoint, ...(base && { base }), files, stopped: true }),
    )
    putMarker(directory, LOG_CHECKPOINT_FILE, level)
    await removeBuiltin(directory)
  }
  const { ranks, names, withDisks } = plan.ref
  const installed = Object.fromEntries(withDisks.map((rank) => [rank, 0]))
  const { cluster, ledger } = checkpoint
  await mkdir(join(dataDir, 'ref'), { recursive: true })
  saveState(stateFile(join(dataDir, 'ref')), { cluster, ranks, names, view: null, installed, log: ledger.identity })
  await syncPath(dataDir)
  await rm(planPath(dataDir))
  await syncPath(dataDir)
}

/** The checkpoint of a directory that has all lines before a log's first entry. */
export function checkpointAt(
  { start }: Pick<Plan, 'start'>,
  first: Entry,
  writes: readonly string[],
): FollowerCheckpoint {
  const { joins, ...reached } = start
  const { offset, cursor, bytes } = first
  const last = { offset, cursor, sum: crc32(bytes) }
  const { ledger } = firstCheckpoint(start.cluster)
  const identity = readRecord(bytes)!.session
  return { ...reached, ledger: { ...ledger, identity, last, bytes: bytes.length, joins, writes } }
}

/** Writes a file from byte `has` on, over whatever a torn write has left there. */
async function completeFile(path: string, has: number, donor: string, file: Plan['files'][string]): Promise<void> {
  const lines = Buffer.from(file.lines, 'base64')
  const from = file.bytes - lines.length
  const handle = await open(path, constants.O_WRONLY | constants.O_CREAT)
  try {
    for (let at = has; at < file.bytes;) {
      const bytes = at < from ? await readPart(donor, at, Math.min(at + PART_BYTES, from)) : lines.subarray(at - from)
      at += (await handle.write(bytes, 0, bytes.length, at)).bytesWritten
    }
    await handle.truncate(file.bytes)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** The public files now have every event of the journal that counts. */
async function removeBuiltin(directory: string): Promise<void> {
  const inside = privateFolder(directory)
  for (const name of await readdir(inside)) if (OF_BUILTIN.test(name)) await rm(join(inside, name))
  await rm(join(directory, BUILTIN_CHECKPOINT_FILE), { force: true })
  for (const folder of [inside, directory]) await syncPath(folder)
}
