/**
 * The in-memory buffer of one origin's events. It contains the events that have no position yet, and ordered ones that
 * another member may still have to fetch. Its counters say how far the events have come: received, on this disk, on a
 * quorum's disks, and ordered.
 */
import { type Origin, type Rank, type Runs, readOrigin } from '../../protocol/replica.ts'
import { type BufferedEvent, idOf } from '../records/event.ts'
import { addRun } from '../records/journal.ts'
import { REFUSALS } from '../records/lines.ts'
import { isFollowUp } from './chains.ts'

export type OriginEvents = {
  origin: Origin
  /** The number of the server. */
  rank: Rank
  /** The number of the view in which it joined. */
  incarnation: number
  /** `events[i]` has the seq `firstSeq + i`. The first `releasedCount` events are no longer needed. */
  events: BufferedEvent[]
  firstSeq: number
  releasedCount: number
  /** The approximate memory that the events take, bytes. */
  bytes: number
  /** The Lamport clock of the last event that was received; 0 if there was none. */
  clock: number
  /** The request ids of unordered events that record a refusal, with their seq. */
  refusals: Map<string, number>
  /** This server has received or made all events up to this seq. */
  receivedSeq: number
  /** All events up to this seq are on this server's disk. */
  committedSeq: number
  /** All events up to this seq are on a quorum's disks. */
  durableSeq: number
  /** All events up to this seq have their positions here. */
  orderedSeq: number
  /** The last seq that counts, if the origin has left the cluster; Infinity while it is a member. */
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
    throw new Error(
      `${events.origin} ${seq} is not in memory (first ${events.firstSeq}, received ${events.receivedSeq})`,
    )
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

/** This is low because even a few large events take much memory. */
const MIN_EVENTS_TO_SPLICE = 16

/** Releases all events up to a seq. */
export function releaseUpTo(events: OriginEvents, seq: number): void {
  const releasedCount = Math.min(seq + 1 - events.firstSeq, events.events.length)
  if (releasedCount <= events.releasedCount) return
  for (let i = events.releasedCount; i < releasedCount; i++) events.bytes -= sizeOf(events.events[i]!)
  events.releasedCount = releasedCount
  // Splicing takes time in proportion to the array's length, so it is done only when half of the events are released.
  if (releasedCount < MIN_EVENTS_TO_SPLICE || releasedCount * 2 < events.events.length) return
  events.events.splice(0, releasedCount)
  events.firstSeq += releasedCount
  events.releasedCount = 0
}

/** Ends the origin at the seq `seal`, and drops all later events for ever. */
export function truncateAt(events: OriginEvents, seal: number): void {
  events.seal = seal
  events.wantedSeq = Math.min(events.wantedSeq, seal)
  if (events.receivedSeq <= seal) return
  const keptCount = Math.max(0, seal + 1 - events.firstSeq)
  for (let i = Math.max(keptCount, events.releasedCount); i < events.events.length; i++)
    events.bytes -= sizeOf(events.events[i]!)
  events.events.length = keptCount
  for (const [id, seq] of events.refusals) if (seq > seal) events.refusals.delete(id)
  events.releasedCount = Math.min(events.releasedCount, events.events.length)
  events.receivedSeq = seal
  events.clock = events.events.at(-1)?.clock ?? 0
  events.committedSeq = Math.min(events.committedSeq, seal)
  events.durableSeq = Math.min(events.durableSeq, seal)
}

const SAMPLE_EVERY = 256

/** Roughly how many bytes the events `from` to `to` take. Only a sample is measured, and stands for its neighbours. */
export function roughBytes(events: OriginEvents, from: number, to: number): number {
  let bytes = 0
  for (let seq = from; seq <= to; seq += SAMPLE_EVERY) {
    bytes += sizeOf(eventAt(events, seq)) * Math.min(SAMPLE_EVERY, to + 1 - seq)
  }
  return bytes
}

/**
 * Consecutive events of one origin. `next` is the seq after them, `logs` says which public file each one belongs to,
 * and `lines` has one line for each.
 */
export type Batch = { next: number; logs: Runs; lines: Uint8Array }

/**
 * The last seq of a batch. A batch never splits a *chain*, the events that one request has made (invariant C3 in
 * src/core/writes/chains.ts). It ends before a chain that does not fit, or after the chain with which it begins.
 */
function endOfBatch(events: OriginEvents, from: number, to: number, maxBytes: number): number {
  const chainContinuesAfter = (seq: number): boolean =>
    seq < events.receivedSeq && isFollowUp(eventAt(events, seq + 1).id)
  let lastSeq = from
  let bytes = 0
  for (let seq = from; seq <= to; seq++) {
    const { start, end } = eventAt(events, seq)
    bytes += end - start
    if (bytes > maxBytes) break
    lastSeq = seq
  }
  while (lastSeq > from && chainContinuesAfter(lastSeq)) lastSeq--
  while (chainContinuesAfter(lastSeq)) lastSeq++
  return lastSeq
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
  const lastPart = blob.subarray(start, end)
  return { next, logs, lines: parts.length === 0 ? lastPart : Buffer.concat([...parts, lastPart]) }
}

/** The total order: by clock, then rank, then incarnation. */
export function isBefore(
  a: BufferedEvent,
  originOfA: OriginEvents,
  b: BufferedEvent,
  originOfB: OriginEvents,
): boolean {
  if (a.clock !== b.clock) return a.clock < b.clock
  return originOfA.rank !== originOfB.rank
    ? originOfA.rank < originOfB.rank
    : originOfA.incarnation < originOfB.incarnation
}
