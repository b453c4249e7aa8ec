/**
 * What the other processes leave in a folder that the server refuses, as after a failed restore. It is no data, so it
 * must not stop the restore that the server advises.
 */
import { rmSync, statSync } from 'node:fs'
import { rm, rmdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { Config } from '../../platform/config/config.ts'
import { lockDirectory } from '../../platform/disk/lock.ts'
import { clusterKeyFile } from '../../platform/keys/cluster-key.ts'
import { noteTag } from '../../platform/keys/key-tag.ts'
import { isUnused, markUsed } from '../../platform/keys/unused.ts'
import { clusterNoteIn, noteCluster } from '../../platform/process/cluster-note.ts'
import { NO_CLUSTER } from '../../protocol/replica.ts'
import { loadState, stateFile } from '../../ref/state-file.ts'
import { restoringPath } from '../../store/directory/format.ts'
import { contentOf } from './folder.ts'

const REF = 'ref'

/** Whether ref has a folder, but has never known a cluster. */
async function isRefUnused(dataDir: string): Promise<boolean> {
  const ref = join(dataDir, REF)
  try {
    const hasOnlyState = (await contentOf(ref)).every((name) => name === basename(stateFile(ref)))
    return (
      statSync(ref).isDirectory() && hasOnlyState && (loadState(stateFile(ref))?.cluster ?? NO_CLUSTER) === NO_CLUSTER
    )
  } catch {
    return false
  }
}

/** @returns their names in the data folder */
export async function findTraces(dataDir: string): Promise<string[]> {
  return [basename(clusterNoteIn(dataDir)), ...((await isRefUnused(dataDir)) ? [REF] : [])]
}

/** @throws {StartError} if ref is running */
export async function removeTraces(dataDir: string): Promise<void> {
  if (await isRefUnused(dataDir)) {
    const ref = join(dataDir, REF)
    const lock = await lockDirectory(ref)
    await rm(stateFile(ref), { force: true }).finally(lock.release)
    await rmdir(ref).catch(() => {})
  }
  noteCluster(dataDir, undefined)
}

/** No server has started since the failed restore, so a key that was made meanwhile has served no cluster. */
export function removeKeyOfRefusedStart({ dataDir, keysDir }: Pick<Config, 'dataDir' | 'keysDir'>): void {
  const [file, staging] = [clusterKeyFile(keysDir), statSync(restoringPath(dataDir), { throwIfNoEntry: false })]
  if (staging === undefined || !isUnused(file) || statSync(file).mtimeMs <= staging.mtimeMs) return
  rmSync(file)
  markUsed(file)
  noteTag(keysDir, null)
}
