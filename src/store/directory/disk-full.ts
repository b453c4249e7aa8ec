/** Watches the free disk space, so that writes can be refused before they are half done (src/server/disk). */

import { everySecond } from '../../platform/base/every-second.ts'
import { readSpace } from '../../platform/disk/space.ts'
import { measure } from '../../platform/metrics/measure.ts'
import type { DiskState } from '../../protocol/disk.ts'

/** The fixed part of the reserve, or a twentieth of a small disk. A quarter of it is only for compactions. */
const LEAST_FREE = 64 << 20
/** No server writes faster. So a busy one looks again before it can have reached the next limit. */
const BYTES_PER_MS = 200_000
const SOONEST_MS = 50

/** The bytes for finishing the open jobs and a compaction that is under way, and those for beginning a compaction. */
export type SpaceNeeds = { drain: number; compaction: number }
export const NO_NEEDS: SpaceNeeds = { drain: 0, compaction: 0 }

export type SpaceWatch = {
  readonly state: DiskState
  /** Also true if it is exhausted. */
  readonly isFull: boolean
  readonly free: number
  /** The bytes that producers may still fill, which are negative in the reserve. Null if they are not known. */
  readonly headroom: number | null
  /** Reads the free space now. It never rejects. */
  look(): Promise<void>
  /** Call this after each step of the core. */
  stepDone(): void
  /** Whether so many bytes may be taken for something that only saves time. */
  spare(bytes: number): boolean
  /** Call this when a write found the disk full. It counts as exhausted until the next check says otherwise. */
  full(): void
  /** For the Lab: while this is set, the disk seems to have no free byte. */
  pretendFull(isPretending: boolean): void
  stop(): void
}

/** F2: below how many free bytes each state holds. Leaving a state takes a little more room than entering it. */
export function spaceLimits(total: number, { drain, compaction }: SpaceNeeds, state: DiskState) {
  const least = Math.min(LEAST_FREE, total / 20)
  return {
    full: least + compaction + drain + (state === 'room' ? 0 : least / 4),
    exhausted: least / 4 + compaction + (state === 'exhausted' ? least / 16 : 0),
  }
}

/** @param onFailure called when the free space cannot be read, because the directory is gone */
export function watchSpace(
  directory: string,
  onChange: (state: DiskState, freeBytes: number) => void,
  onFailure: (error: Error) => void,
  readNeeds: () => Promise<SpaceNeeds> = async () => NO_NEEDS,
): SpaceWatch {
  let state: DiskState = 'room'
  let seemsFull = false
  let free: number | undefined
  let reserve: number | undefined
  let lookAt = 0
  measure(() => ({ disk_free_bytes: free, disk_reserve_bytes: reserve, disk_full: Number(state !== 'room') }))
  const change = (next: DiskState, freeBytes: number): void => {
    if (next === state) return
    state = next
    onChange(next, freeBytes)
  }
  const read = async (): Promise<void> => {
    lookAt = Number.POSITIVE_INFINITY
    const needs = await readNeeds()
    const space = await readSpace(directory)
    const { full, exhausted } = spaceLimits(space.total, needs, state)
    free = seemsFull ? 0 : space.free
    reserve = Math.round(full)
    lookAt = performance.now() + Math.max(SOONEST_MS, (free - (free < full ? exhausted : full)) / BYTES_PER_MS)
    change(free < exhausted ? 'exhausted' : free < full ? 'full' : 'room', free)
  }
  const look = (): Promise<void> => read().catch(onFailure)
  const headroom = (): number | null => (free === undefined || seemsFull ? null : free - reserve!)
  const stop = everySecond(() => void look())
  void look()
  return {
    get state() {
      return state
    },
    get isFull() {
      return state !== 'room'
    },
    get free() {
      return free ?? 0
    },
    get headroom() {
      return headroom()
    },
    look,
    stepDone() {
      if (performance.now() >= lookAt) void look()
    },
    // The last such file may be newer than the last look.
    spare: (bytes) => 2 * bytes <= (headroom() ?? Number.POSITIVE_INFINITY),
    full: () => change('exhausted', 0),
    pretendFull(isPretending) {
      seemsFull = isPretending
      if (isPretending) change('exhausted', 0)
      else void look()
    },
    stop,
  }
}
