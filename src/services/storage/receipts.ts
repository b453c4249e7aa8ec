/**
 * The receipts of erasures, which let an operator prove that erased data is gone. An erasure gets its receipt when the
 * servers agree on the compaction that removes its lines from the log files. Each server then deletes its own old
 * files, and reports that with the event `clean`. `n` is the number of an erasure, and `cut` that of a compaction. A
 * receipt sorts the ranks into three lists, and is complete when `waiting` is empty:
 *
 * - `clean`: the server has reported that its files no longer have the lines.
 * - `waiting`: the server has not reported yet.
 * - `forgotten`: the server was removed from the cluster before it reported.
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import type { PendingCompaction, Receipt, StorageState } from '../../protocol/storage.ts'

type LinesByErasure = ReadonlyMap<number, number>

const cleanEvent = z.object({
  cut: z.int().min(0),
  now: z.int().min(0),
  /** The servers that the cluster has now. */
  ranks: z.array(z.int().min(1)).min(1),
  /** For each running server, its rank and the id of its process, which changes with every start. */
  instances: z.array(z.tuple([z.int(), z.string()])).optional(),
})

/**
 * Replaces the erasures that an agreed compaction has finished by their receipts.
 * @param lines the number of removed lines, for each finished erasure
 * @param kept the number of lines that stay, for each erasure that a user has asked for
 */
export function giveReceipts(
  { storage }: StorageState,
  { cut, ranks }: Pick<PendingCompaction, 'cut' | 'ranks'>,
  lines: LinesByErasure,
  kept: LinesByErasure,
): void {
  for (const erasure of storage.open.filter(({ n }) => lines.has(n))) {
    const { n, time, kind, byUser, takesLines } = erasure
    const receipt = { n, time, kind, cut, lines: lines.get(n)!, clean: [], waiting: [...ranks], forgotten: [] }
    storage.receipts.push(
      byUser ? { ...receipt, byUser, kept: kept.get(n) ?? 0 } : { ...receipt, ...(takesLines && { takesLines }) },
    )
    // This server's own files still have the lines, so it must go on hiding them. `lingering` does that.
    if (erasure.subject !== null) storage.lingering.push({ ...erasure, cut })
  }
  storage.open = storage.open.filter(({ n }) => !lines.has(n))
  // Users and operators each have their own limit, so that users' receipts never push out an operator's (invariant K13
  // in compaction/INVARIANTS.md).
  const beyondLimit = (byUser?: true): Receipt[] =>
    storage.receipts.filter((receipt) => receipt.byUser === byUser).slice(0, -FROZEN.storage.receipts)
  const dropped = new Set([...beyondLimit(), ...beyondLimit(true)])
  storage.receipts = storage.receipts.filter((receipt) => !dropped.has(receipt))
}

/**
 * Records that the server `rank` is clean up to a compaction. A receipt then waits for all servers that the event
 * lists, because a server that has joined since may have copied the lines.
 */
export function applyClean(rank: number, body: Data, { storage }: StorageState): ErrorCode | null {
  const { data } = cleanEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  for (const receipt of storage.receipts) {
    // A complete receipt is final, and the report says nothing about later compactions.
    if (receipt.waiting.length === 0 || receipt.cut > data.cut) continue
    const isClean = (other: number): boolean => receipt.clean.some(([clean]) => clean === other)
    if (!isClean(rank))
      receipt.clean = [...receipt.clean, [rank, data.now] as [number, number]].sort(([a], [b]) => a - b)
    // `reporters` remembers which process made each report. Before the receipt completes, the reports of processes that
    // have stopped since are dropped. A stored event may lack `instances`.
    if (data.instances !== undefined) {
      const instances = new Map(data.instances)
      receipt.reporters = { ...receipt.reporters, [rank]: instances.get(rank) ?? '' }
      if (data.ranks.every(isClean))
        dropReportsOfStopped(
          receipt,
          data.ranks.filter((other) => other !== rank),
          instances,
        )
    }
    const missing = [...receipt.forgotten, ...receipt.waiting].filter((other) => !isClean(other))
    receipt.forgotten = missing.filter((other) => !data.ranks.includes(other))
    receipt.waiting = data.ranks.filter((other) => !isClean(other))
    if (receipt.waiting.length === 0) delete receipt.reporters
  }
  return null
}

/**
 * A server that has stopped since its report may have lost its disk, and copied the lines from a server that was not
 * clean yet. So it must report again, and a receipt is complete only if all servers were clean at the same time (K15).
 */
function dropReportsOfStopped(
  receipt: Receipt,
  others: readonly number[],
  instances: ReadonlyMap<number, string>,
): void {
  const hasStopped = (rank: number): boolean => !instances.has(rank) || instances.get(rank) !== receipt.reporters![rank]
  receipt.clean = receipt.clean.filter(([rank]) => !(others.includes(rank) && hasStopped(rank)))
}
