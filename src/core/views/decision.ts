/**
 * The decision at the heart of a change of membership. Every member of the new view has sent a *flush*, a report of its
 * position, of the last view that it installed, and of how many events it has of each origin.
 *
 * From these flushes follows up to which position the members must catch up, which events they must all have, and the
 * *seal* of each origin that has left: the number of its last event that counts. Later events of it are dropped for
 * ever. This is a pure function of the flushes, so all members get the same result (invariant R6 in
 * docs/internals/replication.md).
 *
 * Example: a server has left, and the two remaining members have its events up to seq 40 and 42. Its seal is 42, and
 * the first member must fetch 41 and 42. A *record* is the last view that a member has installed, with the seals that
 * were decided then. The newest record is the starting point.
 */

import {
  type FlushMessage,
  type Installed,
  type Instance,
  type Origin,
  type Position,
  readOrigin,
  type Seqs,
  type View,
} from '../../protocol/replica.ts'
import { pastOf } from '../../protocol/restored.ts'

export type Decision = {
  /** The position up to which lines are copied, and the members that have them. */
  target: Position
  sources: Instance[]
  /** The last seq of each origin that is closed now or was closed before. */
  seals: Seqs
  /** Up to which seq every member must have the events of each origin that is in the view. */
  targets: Map<Origin, number>
}

export function decide(view: View, flushes: readonly FlushMessage[]): Decision {
  const target = Math.max(...flushes.map((flush) => flush.position))
  const givers = flushes.filter((flush) => flush.position === target).map((flush) => flush.instance)
  const have = largestHave(flushes)
  const members = new Set(view.members.map((member) => member.origin))
  const newestRecord = highestRecord(flushes)
  const seals: Seqs = { ...newestRecord?.seals }
  lowerToHave(seals, have)
  // Members of the newest record that are not in the new view have left, and end at their last reported event.
  for (const member of newestRecord?.view.members ?? []) {
    if (!members.has(member.origin)) seals[member.origin] = have.get(member.origin) ?? 0
  }
  // Origins that joined after that record and are gone again end at their last reported event. The origins in a
  // restored backup are finished, however far a member has copied their lines, so they get no seal (invariant E8 in
  // src/maintenance/backup/README.md).
  const decidedView = newestRecord?.view.number ?? pastOf(view.cluster).views
  for (const [origin, seq] of have) {
    const isNewer = readOrigin(origin)!.incarnation > decidedView
    if (isNewer && !members.has(origin)) seals[origin] = seq
  }
  const targets = new Map([...members].map((origin) => [origin, have.get(origin) ?? 0]))
  return { target, sources: givers, seals, targets }
}

/**
 * Lowers each seal to the last event that some member still has. Events below a recorded seal can be missing if a later
 * view change dropped them and was then abandoned. That happens only if some member never installed the recorded view.
 * Then no event was ordered on the strength of that seal, so lowering it is safe.
 */
function lowerToHave(seals: Seqs, have: ReadonlyMap<Origin, number>): void {
  for (const [origin, seal] of Object.entries(seals) as [Origin, number][])
    seals[origin] = Math.min(seal, have.get(origin) ?? 0)
}

/** For each origin, the largest seq that any member has on disk or has ordered. */
function largestHave(flushes: readonly FlushMessage[]): Map<Origin, number> {
  const largest = new Map<Origin, number>()
  for (const flush of flushes) {
    for (const seqs of [flush.have, flush.ordered]) {
      for (const [origin, seq] of Object.entries(seqs) as [Origin, number][]) {
        if (seq >= (largest.get(origin) ?? 0)) largest.set(origin, seq)
      }
    }
  }
  return largest
}

/** The record of the highest view outweighs all others, like the highest ballot in Paxos. */
function highestRecord(flushes: readonly FlushMessage[]): Installed | null {
  let highest: Installed | null = null
  for (const { installed } of flushes) {
    if (installed !== null && (highest === null || installed.view.number > highest.view.number)) highest = installed
  }
  return highest
}
