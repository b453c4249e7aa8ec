/**
 * Jobs whose lines are erased, although the state still has them: those of an erased user or schedule, and those of a
 * `load` that was under way. Only a server's files show which they are. It never hands them out, and drops them.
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

export const hasErased = ({ open, receipts }: Storage): boolean => open.length + receipts.length > 0

/** Says whether the message at a position is erased. @param item its line, or null if the files lack it */
export type ErasureTest = (n: number, item: Data | null) => boolean

/**
 * Call this before the files are read, and the result afterwards: a switch in between ends the hiding, and raises the
 * snapshot. Up to its snapshot, a server's files are complete, and no open job expires (K6). So a line that is missing
 * there was erased. After the snapshot, a line may be missing because the disk is full.
 */
export function judgeLines(state: QueueState, snapshot: OwnSnapshot): () => ErasureTest {
  const before = hiddenBy(CATALOG, state.storage)
  return () => {
    const after = hiddenBy(CATALOG, state.storage)
    return (n, item) => {
      if (item === null && n <= snapshot.position && hasErased(state.storage)) return true
      return before?.(PUBLICATIONS, n, item ?? {}) === true || after?.(PUBLICATIONS, n, item ?? {}) === true
    }
  }
}

/**
 * The state does not know the user or schedule of a job. Nor does it know the ancestors of a step whose parent is done,
 * or of one that is also a job of another queue on its channel.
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
 * A sweep is due whenever `mark` changes: at such an erasure, and when a compaction has taken that up, because
 * messages may have been under way. Jobs after `upTo` cannot be erased.
 * @returns null if there has been no such erasure
 */
export function sweepOf(state: QueueState): { mark: string; erasure: number; upTo: number } | null {
  const { storage } = state
  const erasure = lastSweptErasure(state)
  if (erasure === 0) return null
  const open = storage.open.filter((one) => needsSweep(state, one))
  const closed = open.filter(({ upTo }) => upTo === 0).length
  const cut = Math.max(0, ...storage.receipts.map((receipt) => (needsSweep(state, receipt) ? receipt.cut : 0)))
  const ends = open.map(({ upTo }) => upTo || Number.POSITIVE_INFINITY)
  if (cut > 0) ends.push(storage.bases.find((snapshot) => snapshot.cut >= cut)?.n ?? Number.POSITIVE_INFINITY)
  return { mark: `${erasure} ${closed}`, erasure, upTo: Math.max(...ends) }
}

/**
 * Whether a lease may hold an erased job that this server has not dropped yet. Its result or error may quote
 * the job, and would stay in the files. A later lease is safe, because its worker did not get such jobs.
 */
export function awaitsSweep(state: QueueState, lease: number): boolean {
  return hasErased(state.storage) && lastSweptErasure(state) > Math.max(lease, state.queues.swept)
}

export const SWEEPING = refuse('unavailable', 'this server is looking for the jobs of an erasure; try again')

/** K6: a queue that was made after a compaction must not get the messages that this compaction removes. */
export function mayLoad(storage: Storage, { since, channel, loaded }: Queue, own: OwnSnapshot): boolean {
  const { bases, pending } = storage
  if (mayExpire(storage, channel.name, loaded) && since > pending!.n) return false
  const next = bases.find(({ cut }) => cut > own.cut)
  return next === undefined || (next.after === own.cut && since <= next.n)
}
