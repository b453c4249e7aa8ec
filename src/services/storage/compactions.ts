/**
 * How the servers agree on a compaction, which rewrites the log files without their expired and erased lines and yields
 * a snapshot. In stored fields, `cut` is a compaction's number, and `bases` lists the agreed snapshots.
 *
 * 1. One server proposes a compaction with the event `cut`, which makes it *pending*.
 * 2. Each server builds the snapshot, and reports its SHA-256 with the event `built`.
 * 3. The compaction is *agreed* when a majority has reported the same hash. One that gives up damaged bytes (`lost`)
 *    needs the reports of all servers, because any other server may still have those bytes.
 *
 * An event that comes too late has no effect, but is no error, because errors are written to `skipped.jsonl`.
 */

import { z } from 'zod'
import { dateCompaction } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { recordLoss } from '../../protocol/losses.ts'
import { CUTS_LOG, type Storage, type StorageState } from '../../protocol/storage.ts'
import { fencesErasures } from '../../upgrade/stored-rules.ts'
import { orderedService } from '../define.ts'
import { endChannels, expireClosedNames, settleEnds } from '../ends.ts'
import { beginCompaction, type ErasableState, forgetAgain } from '../forget.ts'
import { giveReceipts } from './receipts.ts'

/** The state lists this many agreed snapshots. A server that lags by fewer can build them, and need not fetch any. */
const KEPT_SNAPSHOTS = 16

const count = z.int().min(0)
const ranks = z.array(z.int().min(1)).min(1)
/** `Proposal` in protocol/storage.ts describes these fields. Every server that can write has reached `known`. */
const proposalEvent = z.object({
  cut: count,
  after: count,
  now: count,
  ranks,
  known: count,
  room: count,
  piece: z.int().min(1),
  eager: z.boolean(),
  elapsed: z.object({ since: count, seen: count, ran: count }).exactOptional(),
  history: count.exactOptional(),
})
const lostField = z.array(z.object({ path: z.string(), ranges: z.array(z.tuple([count, count])).min(1) })).min(1)
const lossField = z.object({
  gaps: z.array(z.object({ log: z.string(), first: count, last: count })),
  messages: z.array(count),
})
const builtEvent = z.object({
  cut: count,
  now: count,
  sha256: z.string(),
  /** For each erasure that the build has finished: its number, and how many lines it has removed. */
  erasures: z.array(z.tuple([count, count])).default([]),
  /** For each erasure by a user: its number, and how many lines stay because only an operator may erase them. */
  kept: z.array(z.tuple([count, count])).default([]),
  /** The indexes of the channels that may be removed, because their queues are deleted and their lines have expired. */
  ending: z.array(count).optional(),
})

/** Whether a proposal has the next number, and is built on (`after`) the newest agreed snapshot. */
const isNext = ({ cuts, bases }: Storage, { cut, after }: Data): boolean =>
  cut === cuts + 1 && after === (bases.at(-1)?.cut ?? 0)

export const compact = orderedService({
  name: '(cut)',
  summary: "Proposes a compaction, or reports a server's progress with one.",
  schema: z.custom<Data>(),
  log: CUTS_LOG,
  prepare(body, { storage }: StorageState) {
    // A stale proposal, or a report on a compaction that is no longer pending, is answered without making an event.
    const isLate = body.op === 'cut' ? !isNext(storage, body) : body.op === 'built' && storage.pending?.cut !== body.cut
    return isLate ? { data: {} } : { body: { ...body, now: Math.floor(Number(body.now)) } }
  },
})

/**
 * Makes the proposed compaction the pending one, in place of any other.
 * @param n the position of the event
 */
export function applyProposal(n: number, body: Data, state: ErasableState): ErrorCode | null {
  const { data } = proposalEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { storage } = state
  if (!isNext(storage, data)) return null
  // The replaced compaction was not agreed in time. Each such miss gives the next compaction more time.
  if (storage.pending !== null) storage.misses++
  storage.cuts = data.cut
  const lost = lostField.safeParse(body.lost).data
  storage.pending = { ...data, ...(lost && { lost }), n, built: [] }
  // Trim the messages that channels buffer in memory, and forget the removed channels that all servers know are gone.
  beginCompaction(state)
  settleEnds(state, data.known)
  // The compaction includes each erasure that still waits (`upTo` is 0) and that all servers know of, and removes its
  // lines up to this position. From here on, an event counts only if its server had reached `barrier`, and so had seen
  // the erasure. Earlier events may have brought the subject back, so it is removed from the state again.
  for (const erasure of storage.open) {
    if (erasure.upTo !== 0 || erasure.n > data.known) continue
    erasure.upTo = n
    if (fencesErasures(state.level)) state.barrier = Math.max(state.barrier, erasure.n)
    forgetAgain(state, erasure.subject!, data.now, erasure.byUser === true)
  }
  return null
}

/** Records the hash that the server `rank` has built, and completes the compaction if a majority has that hash. */
export function applyBuilt(position: number, rank: number, body: Data, state: ErasableState): ErrorCode | null {
  const { storage } = state
  const { data } = builtEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { pending } = storage
  if (pending?.cut !== data.cut || pending.built.some((report) => report.rank === rank)) return null
  const { sha256, now: time } = data
  pending.built.push({ rank, sha256, time })
  // Only the servers that the proposal lists may vote.
  const agreeing = pending.built.filter((report) => report.sha256 === sha256 && pending.ranks.includes(report.rank))
  if (2 * agreeing.length <= pending.ranks.length) return null
  if (pending.lost !== undefined && agreeing.length < pending.ranks.length) return null
  const times = agreeing.map((report) => report.time)
  const { cut, after, n } = pending
  storage.pending = null
  storage.misses = 0
  storage.bases = [...storage.bases, { cut, after, n, sha256, time: Math.max(...times) }].slice(-KEPT_SNAPSHOTS)
  // Record the compaction's time, from which retention policies tell the age of the lines before it.
  dateCompaction(state, pending, times)
  expireClosedNames(state)
  if (data.ending !== undefined) endChannels(state, pending, data.ending, position)
  giveReceipts(state, pending, new Map(data.erasures), new Map(data.kept))
  // A damaged state file is replaced without the loss of any line.
  const loss = pending.lost && lossField.safeParse(body.loss).data
  if (loss?.gaps.length) recordLoss(storage, n, pending.now, loss.gaps, loss.messages)
  return null
}

/** An operator has taken note of the losses up to the one at the position `upTo`. */
export function applyAcknowledge({ upTo }: Data, { storage }: StorageState): ErrorCode | null {
  if (typeof upTo !== 'number') return 'bad_request'
  // The list is replaced, because a snapshot may be reading it.
  storage.losses &&= storage.losses.map((loss) => (loss.n <= upTo ? { ...loss, isAcknowledged: true } : loss))
  return null
}
