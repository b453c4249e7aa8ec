/** What an engine gives to the parts of this folder, and what they share. */

import type { CapturedState } from '../../core/types.ts'
import type { Window } from '../../core/writes/window.ts'
import type { Position } from '../../protocol/replica.ts'
import type { State } from '../../services/index.ts'
import type { SchedulerInputs } from '../../store/compaction/scheduler.ts'
import type { SnapshotStore } from '../../store/directory/snapshot-store.ts'

/** An open directory with its core. An engine that opens its directory again makes a new one. */
export type OpenDirectory = {
  readonly snapshots: SnapshotStore
  readonly state: State
  readonly window: Window
  /** The state at the last compaction's event, if the engine has captured it. The next build takes it. */
  captured?: CapturedState | null
  /** The files must have all lines up to it, whenever no step is running. */
  position(): Position
  /** Whether that position is between two events of a chain. On a log it never is, because a batch is folded whole. */
  isInsideChain?(): boolean
  /** No origin so far has a higher number. */
  lastOrigin(): number
  /** Whether the server is a member that makes and orders events. A full disk must not hinder that. */
  canWrite(): boolean
  /** Whether it lacks lines that the others no longer give, so that it needs their snapshot. */
  isBehind(): boolean
  /** Which servers count, and which run. */
  ranks(): Pick<SchedulerInputs, 'ranks' | 'live' | 'instances' | 'isJoining'>
  /**
   * Goes over to the snapshot that `snapshots` has prepared, and resolves when that is durable. If the snapshot is
   * ahead of the server, this is a snapshot installation.
   */
  switchTo(position: Position): Promise<void>
  /** Removes erased lines from the engine's own files, and ends with `snapshots.purge()`. */
  purge(): Promise<void>
  /** Is told whether the disk counts as full while there is something to remove. */
  saveRoom?(isOn: boolean): void
}
