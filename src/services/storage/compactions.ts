/** The servers' agreement on a compaction: one proposes it, and a majority builds the same snapshot. */

import { z } from 'zod'
import { dateCompaction } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { CUTS_LOG, type Storage, type StorageState } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'
import { endChannels, settleEnds } from '../ends.ts'
import { beginCompaction, type ErasableState, forgetAgain, forgetUploads } from '../forget.ts'
import { giveReceipts } from './receipts.ts'

/** A server that is fewer snapshots behind builds them, and need not fetch. */
const KEPT_SNAPSHOTS = 16

const count = z.int().min(0)
const ranks = z.array(z.int().min(1)).min(1)
const proposed = z.object({
  cut: count,
  after: count,
  now: count,
  ranks,
  known: count,
  room: count,
  piece: z.int().min(1),
  eager: z.boolean(),
  elapsed: z.object({ since: count, seen: count, ran: count }).exactOptional(),
})
const built = z.object({
  cut: count,
  now: count,
  sha256: z.string(),
  erasures: z.array(z.tuple([count, count])).default([]),
  kept: z.array(z.tuple([count, count])).default([]),
  ending: z.array(count).optional(),
})

const isNext = ({ cuts, bases }: Storage, { cut, after }: Data): boolean =>
  cut === cuts + 1 && after === (bases.at(-1)?.cut ?? 0)

export const compact = orderedService({
  name: '(cut)',
  summary: "Proposes a cut, or reports a server's progress with one.",
  schema: z.custom<Data>(),
  log: CUTS_LOG,
  prepare(body, { storage }: StorageState) {
    const isLate = body.op === 'cut' ? !isNext(storage, body) : body.op === 'built' && storage.pending?.cut !== body.cut
    return isLate ? { data: {} } : { body: { ...body, now: Math.floor(Number(body.now)) } }
  },
})

// An event that comes too late has no effect, but is no error: its line would only fill `skipped.jsonl`.

export function applyProposal(n: number, body: Data, state: ErasableState): ErrorCode | null {
  const { data } = proposed.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { storage } = state
  if (!isNext(storage, data)) return null
  if (storage.pending !== null) storage.misses++
  storage.cuts = data.cut
  storage.pending = { ...data, n, built: [] }
  beginCompaction(state)
  settleEnds(state, data.known)
  for (const erasure of storage.open) {
    if (erasure.upTo !== 0 || erasure.n > data.known) continue
    erasure.upTo = n
    if (state.level >= LEVELS.safeDeletion) state.barrier = Math.max(state.barrier, erasure.n)
    forgetAgain(state, erasure.subject!, data.now)
    forgetUploads(state.queues.uploads, erasure.subject!, erasure.byUser === true)
  }
  return null
}

export function applyBuilt(position: number, rank: number, body: Data, state: ErasableState): ErrorCode | null {
  const { storage } = state
  const { data } = built.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { pending } = storage
  if (pending?.cut !== data.cut || pending.built.some((one) => one.rank === rank)) return null
  const { sha256, now: time } = data
  pending.built.push({ rank, sha256, time })
  const same = pending.built.filter((one) => one.sha256 === sha256 && pending.ranks.includes(one.rank))
  if (2 * same.length <= pending.ranks.length) return null
  const times = same.map((one) => one.time)
  const { cut, after, n } = pending
  storage.pending = null
  storage.misses = 0
  storage.bases = [...storage.bases, { cut, after, n, sha256, time: Math.max(...times) }].slice(-KEPT_SNAPSHOTS)
  dateCompaction(state, pending, times)
  if (data.ending !== undefined && state.level >= LEVELS.ageing) endChannels(state, pending, data.ending, position)
  giveReceipts(state, pending, new Map(data.erasures), new Map(data.kept))
  return null
}
