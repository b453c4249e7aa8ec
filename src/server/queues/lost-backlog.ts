/**
 * Loads the jobs of a backlog whose lines are lost, so that they become dead like any others (Q96). Nothing says which
 * channel a lost line had. But a queue counts its unloaded messages, so it has lost as many as the files have fewer.
 * Those whose numbers the state knows keep them. The others get the lowest lost positions that can have been messages.
 * If several channels were written at that time, some of those numbers may have been another channel's. But none is
 * that of a job which this queue has closed, so the answer about any real job stays true.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type Gap, isInGap } from '../../protocol/losses.ts'
import type { Query } from '../../protocol/service.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { waitsForLoad } from '../../services/queues/backlog.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import { isUrgent } from '../../services/queues/message.ts'
import type { Queue, QueueState } from '../../services/queues/types.ts'
import { readLinesAt } from '../../store/files/by-position.ts'
import { readAgainIfMoved } from '../../store/files/moved.ts'
import type { FileQuery } from '../../store/files/query.ts'
import { type Files, MissingLines, snapshotOf } from './completion.ts'

/** A queue's next messages, which are complete up to the position `to`. */
export type NextMessages = { items: Data[]; to: number }

const PAGE_ITEMS = 1000

/** @returns a function that reads what a load's query asks for. Lost messages have only a position and a time. */
export function createBacklogReader(
  state: QueueState,
  files: Files,
): (queue: Queue, query: Query, upTo: number) => Promise<NextMessages> {
  /** How many messages the files have for a queue between a gap and the position `upTo`. A wide gap takes many loads. */
  const counts = new WeakMap<Queue, { gapEnd: number; upTo: number; count: number }>()

  const read = async (query: FileQuery, upTo: number): Promise<NextMessages> => {
    const { position } = snapshotOf(files)
    const { items, next, stale } = await files.query(query, upTo)
    // After a switch, a query goes on in the new files. It would then pass over a gap that its caller does not know.
    const hasNewGap = state.storage.losses?.some(({ n }) => position < n && n <= snapshotOf(files).position)
    if (stale || hasNewGap) throw new MissingLines()
    return { items, to: next ?? upTo }
  }
  const countAfter = async (queue: Queue, query: Query, gap: Gap, upTo: number): Promise<number> => {
    const known = counts.get(queue)
    let { upTo: after, count } = known?.gapEnd === gap.last ? known : { upTo: gap.last, count: 0 }
    while (after < upTo) {
      const { items, to } = await read({ ...query, after, limit: PAGE_ITEMS }, upTo)
      count += items.filter((item) => waitsForLoad(queue, item)).length
      after = to
    }
    counts.set(queue, { gapEnd: gap.last, upTo, count })
    return count
  }
  const lossesOfFiles = () => (state.storage.losses ?? []).filter(({ n }) => n <= snapshotOf(files).position)
  /**
   * The lost messages whose numbers the state still knows: those of the channel's tail, the one before that, steps, and
   * jobs that a drop, retry or signal has named. Under other numbers, `recount` would count the first ones again, no
   * parent would learn that its step is damaged, and a dropped job would come back dead.
   */
  const lostByNumber = async (queue: Queue, upTo: number): Promise<number[]> => {
    const { channel, jobs, loaded, since, marks, waits } = queue
    const { tail, skip, tailAfter } = channel
    const named = [marks?.dropped, marks?.retried, waits?.unloaded].flatMap((table) => [...(table?.values(0) ?? [])])
    const gaps = lossesOfFiles().flatMap((loss) => loss.gaps)
    const waiting = tail.slice(skip).flatMap((message) => (isUrgent(message) ? [] : message.n))
    const isToLoad = (n: number): boolean =>
      n > Math.max(loaded, since) && !jobs.has(n) && isInGap(gaps, PUBLICATIONS, n)
    const known = [...waiting, ...queue.unloadedSteps, ...queue.cancelled, ...named].filter(isToLoad)
    // The state does not say whether the message before the tail was urgent.
    return [...(await firstUnclosed(queue, [tailAfter].filter(isToLoad), 1, upTo)), ...known]
  }
  /** The first of some positions that were no urgent jobs, which the queue may have closed ahead of its backlog. */
  const firstUnclosed = async (queue: Queue, positions: number[], most: number, upTo: number): Promise<number[]> => {
    const anyOf = ['finish', 'drop'].map((op) => ({ queue: queue.name, op }))
    const found: number[] = []
    for (const n of positions) {
      if (found.length === most) break
      const query = { log: QUEUES_LOG, anyOf, job: n, limit: 1, before: null }
      let isClosed = false
      for (let after = n; n <= (queue.urgentAt ?? 0) && !isClosed && after < upTo;) {
        const { items, to } = await read({ ...query, after }, upTo)
        isClosed = items.length > 0
        after = to
      }
      if (!isClosed) found.push(n)
    }
    return found
  }
  /** The first gap that may have had messages which the queue has counted, and is still to load. */
  const nextGap = ({ loaded, since }: Queue): (Gap & { time: number }) | undefined =>
    lossesOfFiles()
      .flatMap(({ gaps, time }) => gaps.map((gap) => ({ ...gap, first: Math.max(gap.first, since + 1), time })))
      .filter(({ log, first, last }) => log === PUBLICATIONS && first <= last && last > loaded)
      .sort((a, b) => a.first - b.first)[0]

  return async (queue, query, upTo) => {
    const { loaded, unloaded } = queue
    const gap = nextGap(queue)
    if (gap === undefined) return read(query, upTo)
    if (loaded + 1 < gap.first) {
      const { items, to } = await read(query, upTo)
      return { items: items.filter(({ n }) => (n as number) < gap.first), to: Math.min(to, gap.first - 1) }
    }
    const known = new Set(await lostByNumber(queue, upTo))
    const missing = Math.max(0, unloaded - known.size - (await countAfter(queue, query, gap, upTo)))
    const last = missing === 0 ? loaded : Math.min(gap.last, loaded + query.limit)
    const positions = Array.from({ length: last - loaded }, (_, index) => loaded + 1 + index)
    // Among messages, most other events are those of queues.
    const others = await readAgainIfMoved(async () => {
      const file = files.readable(QUEUES_LOG)
      return file === null ? [] : readLinesAt(file, positions)
    })
    const unused = positions.filter((n, index) => others[index] == null && !queue.jobs.has(n) && !known.has(n))
    const guessed = await firstUnclosed(queue, unused, missing, upTo)
    // The load of the last missing message leaves the gap, because `recount` would assume one more in the rest of it.
    const to = guessed.length === missing ? gap.last : last
    const lost = [...guessed, ...[...known].filter((n) => n <= to)].sort((a, b) => a - b)
    return { items: lost.map((n) => ({ n, timestamp: gap.time })), to }
  }
}
