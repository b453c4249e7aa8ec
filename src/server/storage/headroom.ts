/** The space on this server's disk from which the bound of the default history follows (K36). */
import { LEVELS } from '../../protocol/levels.ts'
import type { StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'

/**
 * @param free the free bytes now. The watch may have read them before the last compaction has freed some.
 * @returns undefined below the level that has the bound, and while the Lab pretends that the disk is full
 */
export function headroomOf({ space }: StorageHost, { state }: OpenDirectory, free: number): number | undefined {
  if (state.level < LEVELS.defaultHistory || space.headroom === null) return undefined
  return space.headroom + free - space.free
}
