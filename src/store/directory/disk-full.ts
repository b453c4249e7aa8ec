/**
 * Checks the free disk space every second, so that writes can be refused before they are half done. `cannotWrite` in
 * core/writes/requests.ts refuses them.
 */

import { everySecond } from '../../platform/base/every-second.ts'
import { readSpace } from '../../platform/disk/space.ts'
import { measure } from '../../platform/metrics/measure.ts'

/**
 * The disk counts as full below this many free bytes, or below a twentieth of a small disk. It counts as usable again
 * above twice that.
 */
const LEAST_FREE = 64 << 20

export type SpaceWatch = {
  readonly isFull: boolean
  /** Call this when a write found the disk full. It counts as full until the next check says otherwise. */
  full(): void
  /** For the Lab: while this is set, the disk seems to have no free byte. */
  pretendFull(isPretending: boolean): void
  stop(): void
}

/**
 * Starts watching.
 * @param onChange called when the disk becomes full or usable again
 * @param onFailure called when the free space cannot be read, because the directory is gone
 */
export function watchSpace(
  directory: string,
  onChange: (full: boolean, freeBytes: number) => void,
  onFailure: (error: Error) => void,
): SpaceWatch {
  let isFull = false
  let seemsFull = false
  let freeBytes: number | undefined
  measure(() => ({ disk_free_bytes: freeBytes, disk_full: Number(isFull) }))
  const change = (full: boolean, free: number): void => {
    if (full === isFull) return
    isFull = full
    onChange(full, free)
  }
  const look = async (): Promise<void> => {
    const space = await readSpace(directory)
    const free = seemsFull ? 0 : space.free
    freeBytes = free
    const least = Math.min(LEAST_FREE, space.total / 20)
    if (free < least) change(true, free)
    else if (free >= 2 * least) change(false, free)
  }
  const stop = everySecond(() => void look().catch(onFailure))
  void look().catch(onFailure)
  return {
    get isFull() {
      return isFull
    },
    full: () => change(true, 0),
    pretendFull(isPretending) {
      seemsFull = isPretending
      if (isPretending) change(true, 0)
      else void look().catch(onFailure)
    },
    stop,
  }
}
