/** Makes a directory match its checkpoint, after damage or after another server's checkpoint was taken (copy.ts). */
import { appendFile, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { retryWhenFull } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { Archive, type SnapshotId } from '../../store/archive/archive.ts'
import { placeLiveFiles } from '../../store/archive/switch.ts'
import type { Damage } from '../../store/directory/load.ts'
import { isOutdated, repairDamage } from '../../store/directory/mend.ts'
import { readSnapshotState } from '../../store/directory/snapshot-store.ts'
import type { StoreOptions } from '../../store/directory/store.ts'
import { checkFiles, closeFiles, type DamagedFile, openDamaged } from '../../store/files/check.ts'
import { publicPath } from '../../store/files/files.ts'
import type { Readable } from '../../store/files/lines.ts'
import type { RepairSource } from '../../store/files/source.ts'
import { checkedFile } from '../../store/files/sums.ts'
import type { CheckedDirectory, Saved } from './directory.ts'

const AGAIN_MS = 1000

export type Lent = (name: string) => Readable | null

/**
 * Takes however long it must.
 * @param lend receives the files meanwhile, because another damaged server may need their good blocks
 * @returns null if the other servers have gone on to a newer snapshot. The directory is then empty, but for what is
 * aside.
 */
export async function completeDirectory(
  disk: StoreOptions,
  source: RepairSource,
  { base, files }: Saved,
  lend: (files: Lent | null) => void,
): Promise<CheckedDirectory | null> {
  const { directory, app, changes } = disk
  await retryWhenFull(() => placeLiveFiles(directory, base), disk.onFull)
  for (let isExtended = false; ; ) {
    const { whole, damaged } = await checkFiles(directory, files, Number.POSITIVE_INFINITY)
    for (const log of whole.keys()) changes.repaired(log)
    let archive = new Archive(directory)
    const damages = damaged.map((file): Damage => ({ of: 'file', ...file }))
    try {
      archive = await Archive.open(directory, base)
      const start = await readSnapshotState(app, archive)
      if (damaged.length === 0) return { checked: whole, archive, start }
    } catch (error) {
      if (!(error instanceof DamageError)) throw error
      damages.push({ of: 'base', text: error.message })
    }
    const all = new Map([...whole, ...(await openDamaged(directory, damaged))])
    lend((name) => {
      const file = all.get(name)
      return file === undefined ? archive.readable(name) : checkedFile(file.sums, name, file.handle.fd)
    })
    let canGoOn = true
    if (isExtended || damages.some(({ of }) => of === 'base')) canGoOn = await repairDamage(disk, damages, base, source)
    else {
      for (const file of damaged) await retryWhenFull(() => extend(disk, source, file, base), disk.onFull)
      isExtended = true
    }
    lend(null)
    await closeFiles(all)
    if (!canGoOn) return null
  }
}

/** Appends what a file lacks, unless the other servers have left the snapshot behind. */
async function extend(
  { directory, changes }: StoreOptions,
  source: RepairSource,
  { log, state, text }: DamagedFile,
  base: SnapshotId | undefined,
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
      if (await isOutdated(source, base, ++attempts)) return
      changes.found(log, text)
      changes.stuck(log)
      await sleep(AGAIN_MS)
    } else if (size === (await sizeNow())) {
      await appendFile(path, bytes)
      changes.advanced(log)
    }
  }
}
