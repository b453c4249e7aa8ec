/**
 * Keeps erased jobs from being run. An *erasure* removes a user's, schedule's or other subject's data on request. The
 * queues in memory do not know who has added a job, so they may still have jobs whose lines are erased: those of an
 * erased user or schedule, and those that were being loaded from disk at that moment. Only a server's files show which
 * jobs these are. The server never hands them out, and drops them in a search called a *sweep*.
 *
 * Reads hide the lines of an *open* erasure. A compaction then removes them from the files, which turns the erasure
 * into a *receipt*. An open erasure covers the lines up to the position `upTo`, which is 0 until a compaction includes
 * it. In stored fields, `cut` is a compaction's number, `bases` are the snapshots, and `pending` is the compaction
 * under way.
 */

import type { Data } from '../../protocol/envelope.ts'
import { hiddenBy } from '../../protocol/erasure.ts'
import { refuse } from '../../protocol/errors.ts'
import type { Erasure, Receipt, Storage } from '../../protocol/storage.ts'
import { mayExpire } from '../../protocol/storage.ts'
import { CATALOG } from '../logs.ts'
import { PUBLICATIONS } from '../publication.ts'
import type { Queue, QueueState } from './types.ts'

/** The compaction to which a server has switched its files, and its position; both are 0 if there is none. */
export type OwnSnapshot = { cut: number; position: number }

/** Whether the state knows of any erasure, open or completed. */
export const hasErased = ({ open, receipts }: Storage): boolean => open.length + receipts.length > 0

/** Whether the files may lack lines that no policy may remove, because those were erased or lost. */
export const mayLackLines = (storage: Storage): boolean => hasErased(storage) || storage.losses !== undefined

/** Says whether the message at a position is erased. @param item its line, or null if the files lack it */
export type ErasureTest = (n: number, item: Data | null) => boolean

/**
 * Makes a test for erased lines in two steps: call this before the files are read, and call its result afterwards. The
 * server may switch to a new snapshot in between, which ends the hiding of the lines that it has removed.
 *
 * Up to its snapshot, a server's files are complete, and retention removes no open job (invariant K6 in
 * compaction/INVARIANTS.md). So a line that is missing there was erased, or lost (damage.ts). After the snapshot, a
 * line may also be missing because the disk is full.
 */
export function judgeLines(state: QueueState, snapshot: OwnSnapshot): () => ErasureTest {
  const before = hiddenBy(CATALOG, state.storage)
  return () => {
    const after = hiddenBy(CATALOG, state.storage)
    return (n, item) => {
      if (item === null && n <= snapshot.position && mayLackLines(state.storage)) return true
      return before?.(PUBLICATIONS, n, item ?? {}) === true || after?.(PUBLICATIONS, n, item ?? {}) === true
    }
  }
}

/**
 * Whether only the files can tell which jobs an erasure affects. The state does not know the user or schedule of a job.
 * Also, an operator's erasure (not `byUser`) of a job includes its descendant jobs, or *steps*. The state does not know
 * a step's ancestors if its parent is done, or in another queue on the step's channel. So such an erasure needs a sweep
 * if any step (`firstStep`) came before it.
 */
function needsSweep({ queues }: QueueState, { kind, n, byUser }: Erasure | Receipt): boolean {
  const { firstStep } = queues.workflows
  return kind === 'user' || kind === 'schedule' || (firstStep > 0 && n > firstStep && !byUser)
}

/** The position of the last erasure that needs a sweep; 0 if there is none. */
export function lastSweptErasure(state: QueueState): number {
  let last = 0
  for (const list of [state.storage.open, state.storage.receipts])
    for (const erasure of list) if (erasure.n > last && needsSweep(state, erasure)) last = erasure.n
  return last
}

/**
 * Says when and how far a server must sweep. A sweep is due whenever `mark` changes: at an erasure that needs one, and
 * again when a compaction has fixed that erasure's last position, because more messages may have been under way. Jobs
 * after the position `upTo` cannot be erased.
 * @returns null if no erasure has needed a sweep
 */
export function sweepOf(state: QueueState): { mark: string; erasure: number; upTo: number } | null {
  const { storage } = state
  const erasure = lastSweptErasure(state)
  if (erasure === 0) return null
  const open = storage.open.filter((openErasure) => needsSweep(state, openErasure))
  const awaitingCompaction = open.filter(({ upTo }) => upTo === 0).length
  const lastCompaction = Math.max(
    0,
    ...storage.receipts.map((receipt) => (needsSweep(state, receipt) ? receipt.cut : 0)),
  )
  // An open erasure ends at its `upTo`, and a completed one at its compaction's snapshot. An unknown end means no
  // limit.
  const ends = open.map(({ upTo }) => upTo || Number.POSITIVE_INFINITY)
  if (lastCompaction > 0)
    ends.push(storage.bases.find((snapshot) => snapshot.cut >= lastCompaction)?.n ?? Number.POSITIVE_INFINITY)
  return { mark: `${erasure} ${awaitingCompaction}`, erasure, upTo: Math.max(...ends) }
}

/**
 * Whether a lease may contain an erased job that this server has not dropped yet. That job's result or error may quote
 * the erased data, and would stay in the files. A lease that began after the erasure is safe, because its worker got no
 * such jobs.
 * @param lease the position of the lease's take
 */
export function awaitsSweep(state: QueueState, lease: number): boolean {
  return hasErased(state.storage) && lastSweptErasure(state) > Math.max(lease, state.queues.swept)
}

export const SWEEPING = refuse('unavailable', 'this server is looking for the jobs of an erasure; try again')

/**
 * Whether this server may load the queue's messages from its files now. A queue that was created after a compaction was
 * proposed must not get the messages that this compaction removes (K6), so it waits until the server has switched.
 */
export function mayLoad(storage: Storage, { since, channel, loaded }: Queue, own: OwnSnapshot): boolean {
  const { bases, pending } = storage
  // The compaction under way may remove the queue's next messages, and was proposed before the queue existed.
  if (mayExpire(storage, channel.name, loaded) && since > pending!.n) return false
  // `next` is an agreed snapshot to which this server has not switched. It is sure to keep the queue's messages only if
  // the queue is older than it. If it is not built directly on this server's snapshot, the server cannot tell, and
  // waits.
  const next = bases.find(({ cut }) => cut > own.cut)
  return next === undefined || (next.after === own.cut && since <= next.n)
}
