/**
 * The replica's part in a switch to a new snapshot. If it has ordered the compaction, the switch is a checkpoint. If it
 * lacks lines that the others have removed, it is a *snapshot installation* (`rebase`): the snapshot takes the place of
 * its files and state.
 *
 * A snapshot installation keeps the journal (K9), because the events that this server has acknowledged may be on no
 * other disk that is left. It is durable before the replica learns of it. Otherwise the replica would acknowledge
 * events after the snapshot, and a restart from the old checkpoint would drop them, because they follow a gap.
 */
import { readDigest } from '../../protocol/hash.ts'
import type { Origin } from '../../protocol/replica.ts'
import { logText, type Replica } from '../state.ts'
import type { Input } from '../types.ts'
import { wantedUpTo } from '../views/copy.ts'
import { settle } from '../writes/answers.ts'
import { mayCheckpoint, startCheckpoint } from '../writes/checkpoint.ts'
import { skipTo } from '../writes/ordering.ts'
import { findId, NO_OUTCOME } from '../writes/window.ts'

/** Whether this server needs a snapshot from another one. */
export const lacksSnapshot = (r: Replica): boolean =>
  r.copying.snapshotPosition > r.position && wantedUpTo(r) !== undefined

/** @returns a function that says whether every current server that can write has the state that this one has now */
export function trackReplication(r: Replica): () => boolean {
  const { position } = r
  return () => r.active && [...r.peers.values()].every(({ ordered }) => ordered >= position)
}

/** Begins the switch or purge that the scheduler has asked for, as soon as that is possible. */
export function switchIfDue(r: Replica): void {
  const { wanted } = r.journal
  if (wanted === null || !mayCheckpoint(r)) return
  if (wanted.type === 'purge' || wanted.position <= r.position) {
    r.journal.wanted = null
    startCheckpoint(r, wanted.type === 'purge' ? { purges: true } : { switches: true })
    return
  }
  const upTo = wantedUpTo(r)
  if (upTo === undefined || (upTo !== null && upTo < wanted.position)) return
  r.journal.wanted = null
  r.journal.checkpoint = ++r.journal.lastCommitId
  r.journal.isInstallingSnapshot = true
  r.effects.push({ type: 'rebase' })
}

/** Goes on from a snapshot that is durable here, as if its lines had been copied. */
export function handleSnapshotInstalled(r: Replica, { snapshot: base }: Extract<Input, { type: 'rebased' }>): void {
  r.journal.checkpoint = null
  r.journal.isInstallingSnapshot = false
  r.copying.askedAt = 0
  if (base === null) return
  const { checkpoint, state, window } = base
  logText(r, 'info', 'rebased', { from: r.position, position: checkpoint.position })
  // Other parts of the process keep these two objects.
  Object.assign(r.state as object, state)
  Object.assign(r.window, window)
  r.digest = readDigest(checkpoint.digest)
  r.position = checkpoint.position
  r.clock = Math.max(r.clock, checkpoint.clock)
  for (const [origin, seq] of Object.entries(checkpoint.ordered) as [Origin, number][]) {
    const events = r.origins.get(origin)
    if (events === undefined) r.pastOrigins.set(origin, seq)
    else if (seq > events.orderedSeq) {
      // The clock of its last event is not known, only that it is no lower than those that are held.
      skipTo(events, { seq, clock: events.clock })
      for (const [id, at] of events.refusals) if (at <= seq) events.refusals.delete(id)
    }
  }
  settleSkipped(r)
}

/** Answers the clients whose events the snapshot has ordered. */
function settleSkipped(r: Replica): void {
  for (const [id, waiter] of [...r.requests.writes]) {
    const outcome = findId(r.window, id)
    if (outcome !== NO_OUTCOME) settle(r, id, outcome)
    else if (waiter.refusal === null && waiter.seq <= r.own!.orderedSeq) {
      // Its id has left the window. The client is not answered, and asks again.
      r.requests.writes.delete(id)
    }
  }
}
