/**
 * Creates the layout of a server's directory. At the top are the log files, `archive/` and the marker, which are the
 * same on all servers, and the rest is in `private/`. The checkpoint file's name depends on the engine that orders the
 * events: `server.json` for the built-in one, and `log.json` for etcd or RabbitMQ.
 */
import { existsSync, readdirSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { BUILTIN_CHECKPOINT_FILE, type CheckpointFile, LOG_CHECKPOINT_FILE } from './format.ts'
import { hasMarker, putMarker } from './marker.ts'
import { checkMounts } from './mounts.ts'
import {
  copyCheckpointToPrivate,
  isFlat,
  isMigrated,
  type LayoutOptions,
  moveOtherFiles,
} from './upgrade/flat-layout.ts'

/** Whether the engine with this checkpoint file has used a directory. A refused start leaves only the marker. */
export function hasCheckpoint(directory: string, file: CheckpointFile): boolean {
  if (existsSync(join(privateFolder(directory), file))) return true
  if (hasMarker(directory, file)) return readdirSync(directory).some((name) => name.endsWith('.jsonl'))
  return existsSync(join(directory, file))
}

/**
 * Gives the layout to a directory that this process has locked, whether it is new, flat or partly moved. It waits
 * while the disk is full.
 * @throws {StartError} if a newer version wrote the directory, or a part of it is a mount of its own. Then nothing was
 * changed.
 */
export function arrangeLayout(options: LayoutOptions, file: CheckpointFile): Promise<void> {
  const { directory, onFull } = options
  const privatePath = privateFolder(directory)
  return retryWhenFull(async () => {
    checkMounts(directory)
    const wasFlat = await isFlat(directory, file)
    const wasMigrated = !wasFlat && (await isMigrated(directory, file))
    await mkdir(privatePath, { recursive: true })
    await syncPath(directory)
    const otherEngineFile = file === BUILTIN_CHECKPOINT_FILE ? LOG_CHECKPOINT_FILE : BUILTIN_CHECKPOINT_FILE
    // A refused start with the other engine may have left its marker, although that engine has no data here.
    if (hasMarker(directory, otherEngineFile) && !hasCheckpoint(directory, otherEngineFile))
      await rm(join(directory, otherEngineFile))
    if (wasFlat) await copyCheckpointToPrivate(options, file)
    putMarker(directory, file)
    await moveOtherFiles(options, wasMigrated)
    // A process that was killed may have left moves that are not durable.
    for (const folder of [privatePath, directory]) await syncPath(folder)
  }, onFull)
}
