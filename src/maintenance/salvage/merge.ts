/** Puts the lines of all logs in order, fills their gaps from the journal, and names what is still missing. */
import type { ParsedLine } from '../../core/records/lines.ts'
import type { Checkpoint } from '../../core/types.ts'
import type { Gap } from '../../protocol/losses.ts'
import { compareStamps, type JournalEvent, type JournalRemains } from './journal.ts'
import { type FoundLine, linesOfLog } from './lines.ts'
import type { Survey } from './survey.ts'

/** Positions without a line. `logs` are those that may have had them; if there are none, a compaction removed them. */
export type Missing = { first: number; last: number; logs: string[] }

export type Step = { found: FoundLine } | { event: JournalEvent; n: number } | { missing: Missing }

export type MergeOptions = {
  journal: JournalRemains
  /** The snapshot's position, after which positions have no gaps (K4). */
  snapshotAt: number
  /** The position of the state from which the fold begins. The folder had all positions up to it. */
  stateAt: number
  /** The logs to suspect of a missing position if no file shows damage there. */
  allLogs: readonly string[]
}

type Anchor = Pick<ParsedLine, 'n' | 'clock' | 'origin' | 'seq'>

export function* mergeLogs({ parts, stored }: Survey, options: MergeOptions): Generator<Step> {
  const { journal, snapshotAt, stateAt, allLogs } = options
  const holes: Gap[] = []
  const checkpoint = stored?.checkpoint
  const reading = { journal, holes, checkpointAt: checkpoint?.position ?? Number.POSITIVE_INFINITY }
  const readers = [...parts.values()].map((own) => {
    const lines = linesOfLog(own, reading)
    return { lines, next: lines.next().value as FoundLine | undefined }
  })
  let position = 0
  let previous: Anchor | null = null
  let nextEvent = 0

  function* skipTo(upTo: number): Generator<Step> {
    while (position < upTo) {
      const first = position + 1
      const edges = [snapshotAt, ...holes.flatMap((hole) => [hole.first - 1, hole.last])]
      position = edges.reduce((end, edge) => (edge >= first && edge < end ? edge : end), upTo)
      const logs = holes.flatMap(({ log, ...hole }) => (hole.first <= first && first <= hole.last ? log : []))
      // Without a checkpoint, a file may have lost its end unseen.
      const isUnexplained = first > snapshotAt && (logs.length === 0 || checkpoint === undefined)
      yield { missing: { first, last: position, logs: isUnexplained ? [...allLogs] : logs } }
    }
  }

  /** Gives the journal's events between the last line and `next`. */
  function* fillBefore(next: Anchor | undefined): Generator<Step> {
    const end = next?.n ?? Number.POSITIVE_INFINITY
    // The journal may still have events that an erasure has removed from the snapshot (N5).
    if (position + 1 >= end || (previous?.n ?? 0) < snapshotAt) return
    const { events } = journal
    const isBefore = (anchor: Anchor): boolean => compareStamps(events[nextEvent]!, anchor) < 0
    const isAfter = (anchor: Anchor): boolean => compareStamps(events[nextEvent]!, anchor) > 0
    while (nextEvent < events.length && previous !== null && !isAfter(previous)) nextEvent++
    const start = nextEvent
    while (nextEvent < events.length && (next === undefined || isBefore(next))) nextEvent++
    const isComplete = nextEvent - start === end - position - 1
    for (const event of events.slice(start, nextEvent)) {
      const n = Math.max(position + 1, isComplete ? 0 : estimatePosition(event, previous, next, checkpoint))
      if (n >= end) return
      yield* skipTo(n - 1)
      yield { event, n }
      position = n
      previous = { ...event, n }
    }
  }

  for (;;) {
    let earliest: (typeof readers)[number] | undefined
    for (const reader of readers)
      if (reader.next !== undefined && !(reader.next.line.n >= (earliest?.next?.line.n ?? Number.NaN)))
        earliest = reader
    const found = earliest?.next
    if (earliest === undefined || found === undefined) break
    // An unproven line gives way to a whole one with the same position.
    const isTaken = ({ next }: (typeof readers)[number]): boolean =>
      next?.line.n === found.line.n && next.trust === 'whole'
    if (found.line.n > position && (found.trust === 'whole' || !readers.some(isTaken))) {
      if (found.trust !== 'doubtful') yield* fillBefore(found.line)
      yield* skipTo(found.line.n - 1)
      yield { found }
      position = found.line.n
      if (found.trust !== 'doubtful') previous = found.line
    }
    earliest.next = earliest.lines.next().value
  }
  yield* fillBefore(undefined)
  yield* skipTo(Math.max(snapshotAt, stateAt, checkpoint?.position ?? 0))
}

/** On a single server, an origin's events have consecutive positions. So a neighbour of the same origin tells it. */
function estimatePosition(
  { origin, seq }: JournalEvent,
  previous: Anchor | null,
  next: Anchor | undefined,
  checkpoint: Checkpoint | undefined,
): number {
  if (previous?.origin === origin) return previous.n + seq - previous.seq
  if (next?.origin === origin) return next.n - (next.seq - seq)
  const sinceCheckpoint = seq - (checkpoint?.ordered[origin] ?? 0)
  return checkpoint !== undefined && sinceCheckpoint > 0 ? checkpoint.position + sinceCheckpoint : 0
}
