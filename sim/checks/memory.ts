/** Bounds on the core's memory, which hold in every weather: neither history nor outages may make it grow. */
import type { Replica } from '../../src/core/replica.ts'

/** One step may exceed a bound by this much before the core reacts, bytes. */
const SLACK = 32 * 1024
const MAX_PAST = 500

/** @returns what is too large, or null */
export function overgrown(r: Replica): string | null {
  const most = 2 * r.options.lagBytes + SLACK
  for (const events of r.origins.values())
    if (events.bytes > most) return `${events.bytes} bytes of events of ${events.origin}, at most ${most}`
  // A view with few members still has to close the origins of all ranks that count, which are up to twice the quorum less one.
  const ranks = Math.max(r.peers.size + 1, 2 * (r.known?.quorum ?? 1) - 1)
  if (r.origins.size > 4 * ranks + 4) return `events of ${r.origins.size} origins, with ${ranks} ranks`
  if (r.pastOrigins.size > MAX_PAST) return `the ordered counts of ${r.pastOrigins.size} finished origins`
  const pending = r.journal.records.reduce((sum, piece) => sum + piece.length, 0)
  if (pending > most * (r.peers.size + 1)) return `${pending} bytes that wait for the journal`
  const unordered = r.own === null ? 0 : r.own.receivedSeq - r.own.orderedSeq
  // A refused request may wait even after its refusal is ordered: until no accepted copy can turn up (R10).
  const refused = [...r.requests.writes.values()].filter(
    ({ refusal, replyTos }) => refusal !== null && replyTos.length > 0,
  )
  if (r.requests.writes.size > unordered + r.batch.length + refused.length)
    return `${r.requests.writes.size} waiting requests for ${unordered} unordered events and ${refused.length} refusals`
  const waiting = r.requests.refusals.length + r.requests.reads.filter((item) => 'refused' in item).length
  if (waiting > refused.length) return `${waiting} refusals without a waiting client`
  return null
}

/** Events made here that a member may still have to fetch. */
export type Kept = { origin: string | null; bytes: number }

export const keptOf = (r: Replica): Kept => ({ origin: r.own?.origin ?? null, bytes: r.own?.bytes ?? 0 })

/** Whether a step added events although there were too many before. @returns a description, or null */
export function addedTooMuch(r: Replica, before: Kept | undefined): string | null {
  const most = 2 * r.options.lagBytes
  if (r.own === null || before === undefined || before.origin !== r.own.origin || before.bytes <= most) return null
  if (r.own.bytes <= before.bytes) return null
  return `it made events although ${before.bytes} bytes were already waiting for a member, and ${most} are allowed`
}

/** Looks for data that a server at rest must not keep. @returns a description, or null */
export function leftOver(r: Replica): string | null {
  if (r.requests.writes.size > 0 || r.requests.undurable.length > 0) return `${r.requests.writes.size} waiting requests`
  if (r.requests.refusals.length > 0) return `${r.requests.refusals.length} refusals`
  if (r.requests.reads.length > 0) return `${r.requests.reads.length} reads`
  if (r.journal.records.length > 0) return `${r.journal.records.length} pieces for the journal`
  const refused = [...r.origins.values()].reduce((sum, events) => sum + events.refusals.size, 0)
  if (refused > 0) return `${refused} ids of refusals`
  if (r.pastOrigins.size > 0) return `the ordered counts of ${r.pastOrigins.size} finished origins`
  const bytes = [...r.origins.values()].reduce((sum, events) => sum + events.bytes, 0)
  return bytes > 0 ? `${bytes} bytes of events` : null
}
