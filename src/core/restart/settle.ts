/**
 * Orders the last events of a stopped cluster, offline, before it moves from the built-in replication to an external
 * log. Each server's journal may contain events that have no position in the common order yet.
 *
 * This works like a change of membership in which all servers leave. The disks together decide the *seal* of each
 * origin, which is its last event that counts. The disk that is furthest then orders all events up to there. If the
 * disks are a quorum, no event that was answered `OK` is lost, and the files of the other servers are prefixes of the
 * result.
 */

import { encodeDigest, readDigest } from '../../protocol/hash.ts'
import type { FlushMessage, Origin, Seqs, View } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { addToFile, type LineWriter, REFUSALS, takeLines } from '../records/lines.ts'
import type { Restored } from '../state.ts'
import { decide } from '../views/decision.ts'
import { foldEvent } from '../writes/applying.ts'
import { assignPosition, nextOrigin } from '../writes/ordering.ts'
import { appendEvent, createOriginEvents, eventAt, type OriginEvents } from '../writes/origin-events.ts'

/** The end of the order, and the lines that each public file of the furthest disk lacks up to there. */
export type Settled = { position: number; digest: string; lines: Map<string, Uint8Array> }

/** No disk has an event that one of them has reported, or the event's service is not installed. */
export class Unsettled extends Error {}

/**
 * @param furthest the one of `disks` with the largest position. Its state and window are changed.
 * @throws {Unsettled}
 */
export function settleOrder(app: Application, furthest: Restored, disks: readonly Restored[]): Settled {
  const { state, window, checkpoint } = furthest
  const flushes = disks.map(flushOf)
  const { seals } = decide({ members: [] } as unknown as View, flushes)
  const origins = new Map<Origin, OriginEvents>()
  for (const [origin, seal] of Object.entries(seals) as [Origin, number][])
    origins.set(origin, collect(disks, origin, checkpoint.ordered[origin] ?? 0, seal))
  const engine = { app, state, window, origins, position: checkpoint.position, digest: readDigest(checkpoint.digest) }
  const writers = new Map<string, LineWriter>()
  for (let events = nextOrigin(engine); events !== null; events = nextOrigin(engine)) {
    const event = eventAt(events, ++events.orderedSeq)
    const { log } = event
    if (log !== REFUSALS && !app.logs.includes(log))
      throw new Unsettled(`a journal has an event for ${log}.jsonl, which no service writes; check SERVICES_DIR`)
    const reason = assignPosition(engine, event, events.rank, events.orderedSeq, foldEvent)
    addToFile(writers, engine.position, event, reason)
  }
  const lines = new Map([...writers].map(([file, writer]) => [file, takeLines(writer)]))
  return { position: engine.position, digest: encodeDigest(engine.digest), lines }
}

/** What this disk would report in a change of membership (its *flush*), as far as that decides the seals. */
function flushOf({ checkpoint: { position, ordered }, installed, origins }: Restored): FlushMessage {
  const have: Seqs = {}
  for (const { origin, receivedSeq } of origins.values()) have[origin] = receivedSeq
  return { installed, position, ordered, have } as FlushMessage
}

/** The events of an origin after `ordered` and up to its seal, from a disk that has them. */
function collect(disks: readonly Restored[], origin: Origin, ordered: number, seal: number): OriginEvents {
  const events = createOriginEvents(origin, ordered)
  if (ordered >= seal) return events
  const source = disks
    .map(({ origins }) => origins.get(origin))
    .find((candidate) => candidate !== undefined && candidate.orderedSeq <= ordered && candidate.receivedSeq >= seal)
  if (source === undefined) throw new Unsettled(`no journal has the events ${ordered + 1} to ${seal} of ${origin}`)
  for (let seq = ordered + 1; seq <= seal; seq++) appendEvent(events, eventAt(source, seq))
  return events
}
