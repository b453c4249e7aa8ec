/**
 * Checks that no installed view seals away an event that was reported as durable, whichever of the two came first. One
 * server's record of such a view is enough to lose the event: it outweighs all older ones in the next view change. So
 * this check fails before the further faults that the loss itself would need.
 */
import type { Replica } from '../../src/core/replica.ts'
import { type Installed, type Origin, readOrigin } from '../../src/protocol/replica.ts'
import { pastOf } from '../../src/protocol/restored.ts'

/** Each method returns what is wrong, or null. */
export type Seals = {
  /** A server has taken a step. */
  stepped(replica: Replica): string | null
  /** A server has reported one of its own events as durable. */
  told(replica: Replica, seq: number): string | null
}

/** An origin's last event that was reported as durable, and the number of the view in which that happened. */
type Durable = { origin: Origin; seq: number; view: number }

/** @param orderedOf how far an origin is ordered at a position */
export function createSeals(orderedOf: (origin: Origin, position: number) => number): Seals {
  const records = new Set<Installed>()
  const durable = new Map<Origin, Durable>()
  let newest = 0
  const cutOff = ({ view, seals, position }: Installed, { origin, seq, view: toldIn }: Durable): string | null => {
    if (view.number <= toldIn || view.members.some((member) => member.origin === origin)) return null
    const end = seals[origin] ?? orderedOf(origin, position)
    return end >= seq ? null : `view ${view.number} ends ${origin} at ${end}, but ${seq} was reported as durable`
  }
  return {
    stepped(replica) {
      const { installed, active } = replica
      if (!active) return awaitsBackup(replica)
      if (installed === null || records.has(installed)) return null
      records.add(installed)
      newest = Math.max(newest, installed.view.number)
      return first([...durable.values()].map((event) => cutOff(installed, event)))
    },
    told({ own, installed }, seq) {
      if (own === null || installed === null) return null
      const event = { origin: own.origin, seq, view: installed.view.number }
      durable.set(own.origin, event)
      return newest <= event.view ? null : first([...records].map((record) => cutOff(record, event)))
    },
  }
}

/**
 * R4: while a server waits for the flushes of the others, it takes no further event of an origin outside the view. R8 hides
 * such an error from the origin's server, so no answer would show it. @returns what is wrong, or null
 */
export function notFrozen({ change, flush, known, origins }: Replica): string | null {
  if (change?.phase !== 'collect' || flush === null || known === null) return null
  for (const { origin, receivedSeq: held, orderedSeq: ordered } of origins.values()) {
    const reported = Math.max(flush.have[origin] ?? 0, ordered)
    if (held > reported && !known.members.some((member) => member.origin === origin))
      return `holds ${held} of ${origin}, which is outside the view, but its flush reported ${reported}`
  }
  return null
}

/** E8: no journal has the events of a backup. A member that waits for them hangs, until a later view hides that. */
function awaitsBackup({ change, cluster }: Replica): string | null {
  if (change?.phase !== 'fetch') return null
  const { views } = pastOf(cluster)
  const old = [...change.targets.keys()].find((origin) => readOrigin(origin)!.incarnation <= views)
  return old === undefined ? null : `E8: waits for events of ${old}, which the backup has finished`
}

const first = (findings: readonly (string | null)[]): string | null => findings.find((one) => one !== null) ?? null
