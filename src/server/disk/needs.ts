/** F2: estimates what a server must still be able to write when its producers have stopped. */
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import type { Storage } from '../../protocol/storage.ts'
import type { State } from '../../services/index.ts'
import { openJobs } from '../../services/queues/feed.ts'
import { countEntries } from '../../services/snapshot.ts'
import type { SpaceNeeds } from '../../store/directory/disk-full.ts'
import type { SnapshotStore } from '../../store/directory/snapshot-store.ts'

/** The lines of a take and a finish with a small result, and a share of a load, without the queue's name. */
const DRAIN_BYTES_PER_JOB = 800
/** About what a state file has for each remembered id, and for each entry of the state. */
const [ID_BYTES, ENTRY_BYTES] = [14, 24]
/** A compaction also writes a manifest, and segments in a third of the room. A state cache may come too. */
const STATE_COPIES = 3

/** @param stateFileBytes the size of the last compaction's state file, or 0 */
export function needsOf(state: State, position: number, stateFileBytes: number): SpaceNeeds {
  let drain = 0
  for (const queue of state.queues.byName.values())
    drain += (openJobs(queue) - queue.dead) * (DRAIN_BYTES_PER_JOB + 2 * queue.name.length)
  // Binary pieces are stored as text.
  for (const { bytes, stored } of state.queues.uploads.open.values()) drain += (4 / 3) * (bytes - stored)
  const estimate = Math.min(position, WINDOW_POSITIONS) * ID_BYTES + countEntries(state) * ENTRY_BYTES
  return { drain, compaction: STATE_COPIES * Math.max(estimate, stateFileBytes) }
}

/**
 * A switch copies the lines that have come since its compaction began, and fails if they do not fit. Its build may yet
 * take a third of the room that was free then. So producers get only another third, and the copy gets the last.
 * @throws if a live file is damaged, or a switch replaces it meanwhile
 */
export async function roomForSwitch({ pending, bases }: Storage, snapshots: SnapshotStore): Promise<number> {
  const own = snapshots.archive.snapshotId?.cut ?? 0
  const next = bases.find(({ cut }) => cut > own) ?? pending
  return next === null ? 0 : 2 * (await snapshots.bytesAfter(next.n))
}
