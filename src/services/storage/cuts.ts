/** The servers' agreement on a cut: one proposes it, a majority builds the same base, and each cleans up. */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { orderedService } from '../../protocol/own-service.ts'
import {
  CUTS_LOG,
  type Cut,
  hasLimits,
  STORAGE_LIMITS,
  type Storage,
  type StorageState,
} from '../../protocol/storage.ts'
import { beginCut, type Forgetful, forget } from '../forget.ts'

/** A server that is fewer bases behind builds them, and need not fetch. */
const BASES = 16
/** Two entries of the calendar are merged if they are closer than this share of their age. That only delays. */
const CALENDAR_SHARE = 1 / 100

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
})
const built = z.object({
  cut: count,
  now: count,
  sha256: z.string(),
  erasures: z.array(z.tuple([count, count])).default([]),
})
const cleaned = z.object({ cut: count, now: count, ranks })

const isNext = ({ cuts, bases }: Storage, { cut, after }: Data): boolean =>
  cut === cuts + 1 && after === (bases.at(-1)?.cut ?? 0)

export const cut = orderedService({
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

export function applyCut(n: number, body: Data, state: Forgetful): ErrorCode | null {
  const { data } = proposed.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { storage } = state
  if (!isNext(storage, data)) return null
  if (storage.pending !== null) storage.misses++
  storage.cuts = data.cut
  storage.pending = { ...data, n, built: [] }
  beginCut(state)
  for (const erasure of storage.open) {
    if (erasure.upTo !== 0 || erasure.n > data.known) continue
    erasure.upTo = n
    // Servers that did not know of the erasure yet may have brought its subject back.
    forget(state, erasure.subject!, data.now)
  }
  return null
}

export function applyBuilt(rank: number, body: Data, { storage }: StorageState): ErrorCode | null {
  const { data } = built.safeParse(body)
  if (data === undefined) return 'bad_request'
  const { pending } = storage
  if (pending?.cut !== data.cut || pending.built.some((one) => one.rank === rank)) return null
  const { sha256, now: time } = data
  pending.built.push({ rank, sha256, time })
  const same = pending.built.filter((one) => one.sha256 === sha256 && pending.ranks.includes(one.rank))
  if (2 * same.length <= pending.ranks.length) return null
  agree(
    storage,
    pending,
    sha256,
    same.map((one) => one.time),
  )
  giveReceipts(storage, pending, new Map(data.erasures))
  return null
}

/** K10: the latest time of a majority dates the cut, so a minority of clocks cannot make it older. */
function agree(storage: Storage, { cut, after, n }: Cut, sha256: string, times: readonly number[]): void {
  const [earliest, time] = [Math.min(...times), Math.max(...times)]
  storage.pending = null
  storage.misses = 0
  storage.bases = [...storage.bases, { cut, after, n, sha256, time }].slice(-BASES)
  if (!hasLimits(storage.rules)) return
  // An earlier cut cannot be younger than this one. If its date says so, a clock was ahead, and would stop all ageing.
  const all: Storage['calendar'] = storage.calendar.map(([at, dated]) => [at, Math.min(dated, time)])
  all.push([n, time])
  const calendar = all.slice(0, 1)
  for (let at = 1; at < all.length; at++) {
    const [before, next] = [calendar.at(-1)![1], all[at + 1]?.[1]]
    if (next === undefined || next - before > (earliest - next) * CALENDAR_SHARE) calendar.push(all[at]!)
  }
  storage.calendar = calendar
}

function giveReceipts(storage: Storage, { cut, ranks }: Cut, lines: ReadonlyMap<number, number>): void {
  for (const erasure of storage.open.filter(({ n }) => lines.has(n))) {
    const { n, time, kind } = erasure
    storage.receipts.push({ n, time, kind, cut, lines: lines.get(n)!, clean: [], waiting: [...ranks], forgotten: [] })
    if (erasure.subject !== null) storage.lingering.push({ ...erasure, cut })
  }
  storage.open = storage.open.filter(({ n }) => !lines.has(n))
  storage.receipts = storage.receipts.slice(-STORAGE_LIMITS.receipts)
}

/** The event also says which ranks count now. A server that has joined meanwhile may have copied the lines. */
export function applyClean(rank: number, body: Data, { storage }: StorageState): ErrorCode | null {
  const { data } = cleaned.safeParse(body)
  if (data === undefined) return 'bad_request'
  for (const receipt of storage.receipts) {
    if (receipt.waiting.length === 0 || receipt.cut > data.cut) continue
    const isClean = (one: number): boolean => receipt.clean.some(([clean]) => clean === one)
    if (!isClean(rank))
      receipt.clean = [...receipt.clean, [rank, data.now] as [number, number]].sort(([a], [b]) => a - b)
    const missing = [...receipt.forgotten, ...receipt.waiting].filter((one) => !isClean(one))
    receipt.forgotten = missing.filter((one) => !data.ranks.includes(one))
    receipt.waiting = data.ranks.filter((one) => !isClean(one))
  }
  return null
}
