/**
 * Ends the order of a stopped cluster. This is a view change into a view without members: the disks decide where each
 * origin ends (R6), and the furthest one orders all events up to there. If the disks are a quorum, no seal cuts off an
 * event that was answered `OK`, and the files of the other servers are prefixes of the result.
 */

import { readDigest, showDigest } from '../../protocol/hash.ts'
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

/** The disks do not hold an event that they have reported, or its service is not installed. */
export class Unsettled extends Error {}

/**
 * @param furthest the one of `disks` with the largest position. Its state and window are changed.
 * @throws {Unsettled}
 */
export function settleOrder(app: Application, furthest: Restored, disks: readonly Restored[]): Settled {
  const { state, window, checkpoint } = furthest
  const flushes = disks.map((disk) => ({ ...flushOf(disk), rules: app.rules }))
  const { seals } = decide({ members: [] } as unknown as View, flushes)
  const origins = new Map<Origin, OriginEvents>()
  for (const [origin, seal] of Object.entries(seals) as [Origin, number][])
    origins.set(origin, collect(disks, origin, checkpoint.ordered[origin] ?? 0, seal))
  const r = { app, state, window, origins, position: checkpoint.position, digest: readDigest(checkpoint.digest) }
  const writers = new Map<string, LineWriter>()
  for (let events = nextOrigin(r); events !== null; events = nextOrigin(r)) {
    const event = eventAt(events, ++events.orderedSeq)
    const { log } = event
    if (log !== REFUSALS && !app.logs.includes(log))
      throw new Unsettled(`a journal has an event for ${log}.jsonl, which no service writes; check SERVICES_DIR`)
    const { reason } = assignPosition(r, event, events.rank, events.orderedSeq, foldEvent)
    addToFile(writers, r.position, event, reason)
  }
  const lines = new Map([...writers].map(([file, writer]) => [file, takeLines(writer)]))
  return { position: r.position, digest: showDigest(r.digest), lines }
}

/** The fields of a flush that decide the seals. */
function flushOf({ checkpoint: { position, ordered }, installed, origins }: Restored): FlushMessage {
  const have: Seqs = {}
  for (const { origin, receivedSeq: held } of origins.values()) have[origin] = held
  return { installed, position, ordered, have } as FlushMessage
}

/** R7: the events of an origin after `ordered` and up to its seal, from a disk that has them. */
function collect(disks: readonly Restored[], origin: Origin, ordered: number, seal: number): OriginEvents {
  const events = createOriginEvents(origin, ordered)
  if (ordered >= seal) return events
  const holder = disks
    .map(({ origins }) => origins.get(origin))
    .find((its) => its !== undefined && its.orderedSeq <= ordered && its.receivedSeq >= seal)
  if (holder === undefined) throw new Unsettled(`no journal has the events ${ordered + 1} to ${seal} of ${origin}`)
  for (let seq = ordered + 1; seq <= seal; seq++) appendEvent(events, eventAt(holder, seq))
  return events
}
