/** Turns readings of the queues into their history. */
import { hashOf } from '../../protocol/hash.ts'
import type { QueueView } from '../../services/queues/view.ts'
import { type Figures, type Frame, frameOf, type Point, pointsOf, withFrame, withOnly } from './history.ts'
import type { HistoryFile } from './history-file.ts'

/** The id of all queues together. That of one queue is the hash of its name. */
const ALL = 0
/** A rate over a shorter time would jump. */
const SHORTEST_MS = 2000

/** The time between two samples. Reading 10,000 queues takes 100 requests, so it happens once a minute. */
export const periodFor = (queues: number): number => Math.max(10_000, 6 * queues)

export type Sample = { at: number; queues: readonly QueueView[]; stale: boolean }

export type Recorder = {
  /** Only one call at a time. @param sample of all queues */
  record(sample: Sample): Promise<void>
  /** The history of one queue or of all, up to a sample of just these. */
  pointsUpTo(sample: Sample, rangeMs: number, name?: string): Point[]
}

type Counts = { n: number | undefined; added: number; done: number; failed: number }

const depthOf = ({ waiting, leased, delayed, dead }: QueueView): number => waiting + leased + delayed + dead
const countsOf = (view: QueueView): Counts => ({
  n: view.n,
  added: depthOf(view) + view.done + view.dropped,
  done: view.done,
  failed: view.failed,
})

export async function createRecorder(file: HistoryFile): Promise<Recorder> {
  let frames: Frame[] = await file.read()
  let last = { at: 0, counts: new Map<string, Counts>() }

  const isReplaced = ({ queue, n }: QueueView): boolean => n !== undefined && (last.counts.get(queue)?.n ?? n) !== n
  const follows = (at: number): boolean => at > last.at && at - last.at < 2 * periodFor(last.counts.size)
  const figuresOf = (queues: readonly QueueView[], at: number): Figures => {
    const figures: Figures = [0, 0, 0, 0, 0]
    for (const view of queues) {
      const [before, counts] = [isReplaced(view) ? undefined : last.counts.get(view.queue), countsOf(view)]
      const rateOf = (count: 'added' | 'done' | 'failed'): number =>
        follows(at) ? (Math.max(0, counts[count] - (before?.[count] ?? 0)) * 1000) / (at - last.at) : 0
      figures[0] += depthOf(view)
      figures[1] = Math.max(figures[1], view.oldest_ms)
      figures[2] += rateOf('added')
      figures[3] += rateOf('done')
      figures[4] += rateOf('failed')
    }
    return figures
  }
  /** Removes the rows of deleted queues. @returns whether there were any */
  const forgetOthers = (queues: readonly QueueView[]): boolean => {
    const [before, staying] = [frames, queues.filter((view) => !isReplaced(view))]
    if (last.at > 0 && staying.filter(({ queue }) => last.counts.has(queue)).length === last.counts.size) return false
    const ids = new Set([ALL, ...staying.map(({ queue }) => hashOf(queue))])
    frames = queues.length === 0 ? [] : frames.map((frame) => withOnly(frame, ids))
    return before.some((frame, index) => frame !== frames[index])
  }
  const frameUpTo = (queues: readonly QueueView[], at: number): Frame => {
    const rows = new Map([[ALL, figuresOf(queues, at)]])
    for (const view of queues) {
      const figures = figuresOf([view], at)
      if (figures.some((value) => value > 0)) rows.set(hashOf(view.queue), figures)
    }
    return frameOf(last.at, at, rows)
  }

  return {
    async record({ at, queues, stale }) {
      if (stale) return
      const hasForgotten = forgetOthers(queues)
      const frame = follows(at) && queues.length > 0 ? frameUpTo(queues, at) : undefined
      if (frame !== undefined) frames = withFrame(frames, frame)
      last = { at, counts: new Map(queues.map((view) => [view.queue, countsOf(view)])) }
      if (hasForgotten || frame !== undefined) await file.save(frames, hasForgotten ? undefined : frame)
    },
    pointsUpTo({ at, queues, stale }, rangeMs, name) {
      const points = pointsOf(frames, name === undefined ? ALL : hashOf(name), at - rangeMs)
      if (stale || !follows(at)) return points
      const [figures, newest] = [figuresOf(queues, at), points.at(-1)]
      if (at - last.at < SHORTEST_MS && newest?.to === last.at) figures.splice(2, 3, ...newest.figures.slice(2))
      return [...points, { from: last.at, to: at, figures }]
    },
  }
}
