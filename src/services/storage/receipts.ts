/** The receipts of erasures: an agreed compaction gives them, and they are complete when every server is clean. */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import type { PendingCompaction, Receipt, StorageState } from '../../protocol/storage.ts'

type Counts = ReadonlyMap<number, number>

const cleaned = z.object({
  cut: z.int().min(0),
  now: z.int().min(0),
  ranks: z.array(z.int().min(1)).min(1),
  instances: z.array(z.tuple([z.int(), z.string()])).optional(),
})

/** @param lines for each erasure that the compaction has finished, how many lines it has removed */
export function giveReceipts(
  { storage }: StorageState,
  { cut, ranks }: PendingCompaction,
  lines: Counts,
  kept: Counts,
): void {
  for (const erasure of storage.open.filter(({ n }) => lines.has(n))) {
    const { n, time, kind, byUser } = erasure
    const receipt = { n, time, kind, cut, lines: lines.get(n)!, clean: [], waiting: [...ranks], forgotten: [] }
    storage.receipts.push(byUser ? { ...receipt, byUser, kept: kept.get(n) ?? 0 } : receipt)
    if (erasure.subject !== null) storage.lingering.push({ ...erasure, cut })
  }
  storage.open = storage.open.filter(({ n }) => !lines.has(n))
  // K13: the receipts of users do not push those of operators out.
  const oldest = (byUser?: true): Receipt[] =>
    storage.receipts.filter((receipt) => receipt.byUser === byUser).slice(0, -FROZEN.storage.receipts)
  const dropped = new Set([...oldest(), ...oldest(true)])
  storage.receipts = storage.receipts.filter((receipt) => !dropped.has(receipt))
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
    if (data.instances !== undefined) {
      const instances = new Map(data.instances)
      receipt.reporters = { ...receipt.reporters, [rank]: instances.get(rank) ?? '' }
      if (data.ranks.every(isClean))
        askAgain(
          receipt,
          data.ranks.filter((one) => one !== rank),
          instances,
        )
    }
    const missing = [...receipt.forgotten, ...receipt.waiting].filter((one) => !isClean(one))
    receipt.forgotten = missing.filter((one) => !data.ranks.includes(one))
    receipt.waiting = data.ranks.filter((one) => !isClean(one))
    if (receipt.waiting.length === 0) delete receipt.reporters
  }
  return null
}

/**
 * K15: a server that has stopped since its report may have lost its disk, and copied the lines from one that was not
 * clean yet. So it must report again, and a receipt is complete only if all servers were clean at the same time.
 */
function askAgain(receipt: Receipt, others: readonly number[], instances: ReadonlyMap<number, string>): void {
  const hasStopped = (rank: number): boolean => !instances.has(rank) || instances.get(rank) !== receipt.reporters![rank]
  receipt.clean = receipt.clean.filter(([rank]) => !(others.includes(rank) && hasStopped(rank)))
}
