/**
 * Who needs a message at once. A `durable` write waits only for a quorum of disks, not for the order. So while nobody
 * waits for the order, a few events go at once only to as many members as the quorum needs, and an ack only to the
 * members whose events it confirms. The others get these messages a few milliseconds later, many together, and wake up
 * less often. Any message may be late, so no promise depends on what is decided here.
 */

import { MAX_TRUSTED } from '../../protocol/lamport.ts'
import type { Instance, Runs, Seqs } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import type { Replica } from '../state.ts'
import { isWatched } from './applying.ts'

/** After somebody has waited for the order, no message is late for this long, ms. */
const HURRY_MS = 100
/** With more bytes of lines than this, waking a server is the smaller part of the cost. */
const FEW_BYTES = 16 * 1024

/** The public files whose events no client waits to see ordered, unless the file is being watched. */
export function patientLogs({ services, logs, watch }: Application): Set<string> {
  const patient = new Set(logs)
  for (const service of services.values())
    if (service.ack === 'ordered' && service.log !== watch?.log) patient.delete(service.log)
  return patient
}

/** Somebody waits for the order. If messages may still be held back here, an ack takes them along. */
export function hurry(r: Replica): void {
  r.urgency.until = r.now + HURRY_MS
  if (r.urgency.isHolding) r.acks.due = true
}

export function hurryFor(r: Replica, logs: Runs): void {
  for (const [log] of logs) if (!r.urgency.patientLogs.has(log) || isWatched(r, log)) hurry(r)
}

/** A forged clock can lead the servers beyond what brokers pass on. Then only the servers' own messages carry it. */
function isCalm({ active, now, urgency, requests, clock }: Replica): boolean {
  return active && now >= urgency.until && requests.reads.length === 0 && !requests.draining && clock < MAX_TRUSTED
}

/** The members that need own events at once; null for all. Those that have most of them on disk are chosen. */
export function needEvents(r: Replica, bytes: number): Instance[] | null {
  if (bytes >= FEW_BYTES || !isCalm(r)) return null
  r.urgency.isHolding = true
  const { origin } = r.own!
  const peers = [...r.peers.values()].sort((a, b) => (b.have.get(origin) ?? 0) - (a.have.get(origin) ?? 0))
  return peers.slice(0, r.installed!.view.quorum - 1).map(({ member }) => member.instance)
}

/**
 * The members that need an ack at once; null for all.
 * @param isNews whether it is sent because of what has happened, and not because time has passed
 */
export function needAck(r: Replica, have: Seqs, isNews: boolean): Instance[] | null {
  const before = r.urgency.have
  r.urgency.have = have
  r.urgency.isHolding = isNews && isCalm(r)
  if (!r.urgency.isHolding) return null
  const members: Instance[] = []
  for (const { member } of r.peers.values())
    if (have[member.origin] !== before[member.origin]) members.push(member.instance)
  return members
}
