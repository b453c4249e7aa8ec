/** Makes a directory match its checkpoint, after damage or after another server's checkpoint was taken (copy.ts). */
import { appendFile, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { retryWhenFull } from '../../platform/disk/atomic.ts'
import type { SnapshotId } from '../../store/archive/archive.ts'
import { placeLiveFiles } from '../../store/archive/switch.ts'
import { bytesToCheckUnlessListed } from '../../store/directory/checked.ts'
import {
  type CheckedDirectory,
  checkDirectory,
  type FileLookup,
  openFilesForPeers,
} from '../../store/directory/load.ts'
import { isOutdated, repairDamage } from '../../store/directory/repair.ts'
import type { StoreOptions } from '../../store/directory/store.ts'
import { closeFiles, type DamagedFile } from '../../store/files/check.ts'
import { publicPath } from '../../store/files/files.ts'
import type { RepairSource } from '../../store/files/source.ts'
import type { Saved } from './directory.ts'

const AGAIN_MS = 1000

/**
 * Takes however long it must.
 * @param lend receives the files meanwhile, because another damaged server may need their good blocks
 * @returns null if the other servers have gone on to a newer snapshot. The directory is then empty, but for what is
 * aside.
 */
export async function completeDirectory(
  disk: StoreOptions,
  source: RepairSource,
  saved: Saved,
  lend: (files: FileLookup | null) => void,
): Promise<CheckedDirectory | null> {
  const { directory, app, changes } = disk
  await retryWhenFull(() => placeLiveFiles(directory, saved.base), disk.onFull)
  const quick = await checkDirectory(directory, app, saved, bytesToCheckUnlessListed(disk))
  if (quick.damages.length > 0) await closeFiles(quick.files)
  for (let isExtended = false; ;) {
    const checked =
      quick.damages.length === 0 ? quick : await checkDirectory(directory, app, saved, Number.POSITIVE_INFINITY)
    const { files, damages } = checked
    for (const log of files.keys()) changes.repaired(log)
    if (damages.length === 0) return checked
    lend(await openFilesForPeers(checked))
    let canGoOn = true
    if (!isExtended && damages.every((damage) => damage.of === 'file')) {
      for (const file of damages) await retryWhenFull(() => extend(disk, source, file, saved.base), disk.onFull)
      isExtended = true
    } else canGoOn = await repairDamage(disk, damages, saved.base, source)
    lend(null)
    await closeFiles(files)
    if (!canGoOn) return null
  }
}

/** Appends what a file lacks, unless the other servers have left the snapshot behind. */
async function extend(
  { directory, changes }: StoreOptions,
  source: RepairSource,
  { log, state, text }: DamagedFile,
  snapshot: SnapshotId | undefined,
): Promise<void> {
  const path = publicPath(directory, log)
  // A person may put a good copy in the file's place at any time.
  const sizeNow = async (): Promise<number> => {
    await appendFile(path, '')
    return (await stat(path)).size
  }
  for (let size = await sizeNow(), attempts = 0; size < state.bytes; size = await sizeNow()) {
    const bytes = await source.give(log, size, state.bytes)
    if (bytes === null) {
      if (await isOutdated(source, snapshot, ++attempts)) return
      changes.found(log, text)
      changes.stuck(log)
      await sleep(AGAIN_MS)
    } else if (size === (await sizeNow())) {
      await appendFile(path, bytes)
      changes.advanced(log)
    }
  }
}
