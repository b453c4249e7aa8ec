/**
 * The events of one origin that this server holds in memory: events that are not ordered yet, and ordered events that
 * another member may still have to fetch.
 */
import { type Origin, type Rank, type Runs, readOrigin } from '../../protocol/replica.ts'
import { type BufferedEvent, idOf } from '../records/event.ts'
import { addRun } from '../records/journal.ts'
import { REFUSALS } from '../records/lines.ts'
import { isFollowUp } from './chains.ts'

export type OriginEvents = {
  origin: Origin
  rank: Rank
  incarnation: number
  /** `events[i]` has seq `first + i`. The first `skip` events are released. */
  events: BufferedEvent[]
  firstSeq: number
  releasedCount: number
  /** The approximate memory that the events take, bytes. */
  bytes: number
  /** The clock of the last event that was held; 0 if there was none. */
  clock: number
  /** R10: ids of refusals that are not ordered yet, with their seq. */
  refusals: Map<string, number>
  /** This server holds all events up to this seq. */
  receivedSeq: number
  /** All events up to this seq are on this server's disk. */
  committedSeq: number
  /** All events up to this seq are on a quorum's disks. */
  durableSeq: number
  /** All events up to this seq have their positions here. */
  orderedSeq: number
  /** The last seq of a closed origin; Infinity while it is open. */
  seal: number
  /** The largest seq that exists according to other servers. */
  wantedSeq: number
  /** When events last arrived, or when none was missing. */
  grewAt: number
  /** When missing events were last requested. */
  askedAt: number
}

/** An origin without events in memory, which continues after `ordered`. */
export function createOriginEvents(origin: Origin, ordered: number): OriginEvents {
  const parts = readOrigin(origin)
  if (parts === null) throw new Error(`not an origin: ${origin}`)
  return {
    origin,
    rank: parts.rank,
    incarnation: parts.incarnation,
    events: [],
    firstSeq: ordered + 1,
    releasedCount: 0,
    bytes: 0,
    clock: 0,
    refusals: new Map(),
    receivedSeq: ordered,
    committedSeq: ordered,
    durableSeq: ordered,
    orderedSeq: ordered,
    seal: Number.POSITIVE_INFINITY,
    wantedSeq: ordered,
    grewAt: 0,
    askedAt: 0,
  }
}

export function eventAt(events: OriginEvents, seq: number): BufferedEvent {
  const event = events.events[seq - events.firstSeq]
  if (event === undefined)
    throw new Error(`${events.origin} ${seq} is not held (first ${events.firstSeq}, held ${events.receivedSeq})`)
  return event
}

/** The memory that an event takes in addition to its line, bytes. */
export const EVENT_BYTES = 500

const sizeOf = (event: BufferedEvent): number => event.end - event.start + EVENT_BYTES

/** The smallest seq still in memory. */
export const oldestSeq = (events: OriginEvents): number => events.firstSeq + events.releasedCount

/**
 * Appends the next event.
 * @throws if its clock does not rise
 */
export function appendEvent(events: OriginEvents, event: BufferedEvent): void {
  if (event.clock <= events.clock)
    throw new Error(
      `${events.origin}: clock ${event.clock} of seq ${events.receivedSeq + 1} is not above ${events.clock}`,
    )
  events.clock = event.clock
  events.events.push(event)
  events.bytes += sizeOf(event)
  events.receivedSeq++
  if (event.log === REFUSALS) events.refusals.set(idOf(event), events.receivedSeq)
}

/** Releases all events up to a seq. */
export function releaseUpTo(events: OriginEvents, seq: number): void {
  const skip = Math.min(seq + 1 - events.firstSeq, events.events.length)
  if (skip <= events.releasedCount) return
  for (let i = events.releasedCount; i < skip; i++) events.bytes -= sizeOf(events.events[i]!)
  events.releasedCount = skip
  // Cutting the array takes time in proportion to its length, so it is done only when half of the events are released.
  // The minimum of 16 is low because even a few large events take much memory.
  if (skip < 16 || skip * 2 < events.events.length) return
  events.events.splice(0, skip)
  events.firstSeq += skip
  events.releasedCount = 0
}

/** Drops everything beyond a seal, for ever. */
export function truncateAt(events: OriginEvents, seal: number): void {
  events.seal = seal
  events.wantedSeq = Math.min(events.wantedSeq, seal)
  if (events.receivedSeq <= seal) return
  const kept = Math.max(0, seal + 1 - events.firstSeq)
  for (let i = Math.max(kept, events.releasedCount); i < events.events.length; i++)
    events.bytes -= sizeOf(events.events[i]!)
  events.events.length = kept
  for (const [id, seq] of events.refusals) if (seq > seal) events.refusals.delete(id)
  events.releasedCount = Math.min(events.releasedCount, events.events.length)
  events.receivedSeq = seal
  events.clock = events.events.at(-1)?.clock ?? 0
  events.committedSeq = Math.min(events.committedSeq, seal)
  events.durableSeq = Math.min(events.durableSeq, seal)
}

/** Roughly how many bytes the events `from` to `to` take: one in 256 is measured and stands for its neighbours. */
export function roughBytes(events: OriginEvents, from: number, to: number): number {
  let bytes = 0
  for (let seq = from; seq <= to; seq += 256) {
    bytes += sizeOf(eventAt(events, seq)) * Math.min(256, to + 1 - seq)
  }
  return bytes
}

/**
 * Consecutive events of one origin. `next` is the seq after them, `logs` says which public file each one belongs to,
 * and `lines` has one line for each.
 */
export type Batch = { next: number; logs: Runs; lines: Uint8Array }

/** The last seq of a batch. C3: it ends before a chain that does not fit, or after the chain with which it begins. */
function endOfBatch(events: OriginEvents, from: number, to: number, maxBytes: number): number {
  const goesOn = (seq: number): boolean => seq < events.receivedSeq && isFollowUp(eventAt(events, seq + 1).id)
  let last = from
  let bytes = 0
  for (let seq = from; seq <= to; seq++) {
    const { start, end } = eventAt(events, seq)
    bytes += end - start
    if (bytes > maxBytes) break
    last = seq
  }
  while (last > from && goesOn(last)) last--
  while (goesOn(last)) last++
  return last
}

/** The events from `from` to `to`: at least one with its chain, and more while their lines fit into `maxBytes`. */
export function sliceBatch(events: OriginEvents, from: number, to: number, maxBytes: number): Batch {
  const next = endOfBatch(events, from, to, maxBytes) + 1
  const logs: Runs = []
  // Lines that are adjacent in memory form one part.
  const parts: Uint8Array[] = []
  let { blob, start } = eventAt(events, from)
  let end = start
  for (let seq = from; seq < next; seq++) {
    const event = eventAt(events, seq)
    if (event.blob !== blob || event.start !== end) {
      parts.push(blob.subarray(start, end))
      blob = event.blob
      start = event.start
    }
    end = event.end
    addRun(logs, event.log)
  }
  const last = blob.subarray(start, end)
  return { next, logs, lines: parts.length === 0 ? last : Buffer.concat([...parts, last]) }
}

/** The total order: by clock, then rank, then incarnation. */
export function isBefore(a: BufferedEvent, of: OriginEvents, b: BufferedEvent, from: OriginEvents): boolean {
  if (a.clock !== b.clock) return a.clock < b.clock
  return of.rank !== from.rank ? of.rank < from.rank : of.incarnation < from.incarnation
}
