/**
 * Watches the free disk space, so that writes can be refused before they are half done. The state is `room` normally,
 * and `full` when only a reserve is left, which serves to finish the jobs that were already accepted and to compact the
 * files. It is `exhausted` when little more is left than a compaction needs. The space is read every second, and more
 * often by a busy server near a limit. src/server/disk decides what is refused in each state.
 */

import { everySecond } from '../../platform/base/every-second.ts'
import { readSpace } from '../../platform/disk/space.ts'
import { measure } from '../../platform/metrics/measure.ts'
import type { DiskState } from '../../protocol/disk.ts'

/** The fixed part of the reserve, or a twentieth of a small disk. A quarter of it is only for compactions. */
const FIXED_RESERVE_BYTES = 64 << 20
/** An upper bound on a server's write rate. It gives the earliest time at which the next limit can be reached. */
const MAX_WRITE_BYTES_PER_MS = 200_000
const MIN_INTERVAL_MS = 50

/**
 * The variable parts of the reserve, in bytes. `drain` is for finishing the accepted jobs and a compaction that is
 * under way. `compaction` is for beginning a compaction, which writes new files before it deletes old ones.
 */
export type SpaceNeeds = { drain: number; compaction: number }
export const NO_NEEDS: SpaceNeeds = { drain: 0, compaction: 0 }

export type SpaceWatch = {
  readonly state: DiskState
  /** Also true if it is exhausted. */
  readonly isFull: boolean
  readonly free: number
  /** The free bytes beyond the reserve; negative if the reserve is in use. Null if they are not known. */
  readonly headroom: number | null
  /** Reads the free space now. It never rejects. */
  look(): Promise<void>
  /** Call this after the server has processed an input. It reads the free space if a limit may have been reached. */
  stepDone(): void
  /** Whether this many bytes may be used for something that only saves time, such as a preallocated file. */
  spare(bytes: number): boolean
  /** Call this when a write found the disk full. It counts as exhausted until the next check says otherwise. */
  full(): void
  /** For demonstrations of faults: while this is set, the disk seems to have no free byte. */
  pretendFull(isPretending: boolean): void
  stop(): void
}

/**
 * The numbers of free bytes below which the disk is `full` and `exhausted` (invariant F2 in server/disk/README.md).
 * Leaving a state takes a little more free space than entering it, so that the state does not flap.
 */
function spaceLimits(total: number, { drain, compaction }: SpaceNeeds, state: DiskState) {
  const fixedReserve = Math.min(FIXED_RESERVE_BYTES, total / 20)
  return {
    full: fixedReserve + compaction + drain + (state === 'room' ? 0 : fixedReserve / 4),
    exhausted: fixedReserve / 4 + compaction + (state === 'exhausted' ? fixedReserve / 16 : 0),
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
  let pretendsFull = false
  let free: number | undefined
  let reserve: number | undefined
  let nextReadAt = 0
  measure(() => ({ disk_free_bytes: free, disk_reserve_bytes: reserve, disk_full: Number(state !== 'room') }))
  const setState = (next: DiskState, freeBytes: number): void => {
    if (next === state) return
    state = next
    onChange(next, freeBytes)
  }
  const read = async (): Promise<void> => {
    nextReadAt = Number.POSITIVE_INFINITY
    const needs = await readNeeds()
    const space = await readSpace(directory)
    const { full, exhausted } = spaceLimits(space.total, needs, state)
    free = pretendsFull ? 0 : space.free
    reserve = Math.round(full)
    nextReadAt =
      performance.now() + Math.max(MIN_INTERVAL_MS, (free - (free < full ? exhausted : full)) / MAX_WRITE_BYTES_PER_MS)
    setState(free < exhausted ? 'exhausted' : free < full ? 'full' : 'room', free)
  }
  const look = (): Promise<void> => read().catch(onFailure)
  const headroom = (): number | null => (free === undefined || pretendsFull ? null : free - reserve!)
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
      if (performance.now() >= nextReadAt) void look()
    },
    // Twice the size is required, because another such file may have been made since the free space was read.
    spare: (bytes) => 2 * bytes <= (headroom() ?? Number.POSITIVE_INFINITY),
    full: () => setState('exhausted', 0),
    pretendFull(isPretending) {
      pretendsFull = isPretending
      if (isPretending) setState('exhausted', 0)
      else void look()
    },
    stop,
  }
}
