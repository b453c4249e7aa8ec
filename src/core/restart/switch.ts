/**
 * The replica's part in switching to a new snapshot, on which the servers have agreed. If this server has ordered all
 * events up to the snapshot, the switch is just a checkpoint. If it lacks events that the others have removed, it needs
 * a *snapshot installation* (the effect `rebase`): the snapshot replaces its files and its state.
 *
 * An installation keeps the server's journal, because the events that it has acknowledged may be on no other disk that
 * is left (invariant K9 in src/store/compaction/INVARIANTS.md). The installation is durable before the replica learns
 * of it. Otherwise the replica would acknowledge events after the snapshot, and a restart from the old checkpoint would
 * drop them, because they follow a gap.
 */
import { readDigest } from '../../protocol/hash.ts'
import type { Origin } from '../../protocol/replica.ts'
import { REFUSALS } from '../records/lines.ts'
import { logText, type Replica } from '../state.ts'
import type { Input } from '../types.ts'
import { wantedUpTo } from '../views/copy.ts'
import { settle } from '../writes/answers.ts'
import { mayCheckpoint, startCheckpoint } from '../writes/checkpoint.ts'
import { skipTo } from '../writes/ordering.ts'
import { findId, NO_OUTCOME } from '../writes/window.ts'

/** Whether this server needs a snapshot from another one. */
export const lacksSnapshot = (replica: Replica): boolean =>
  replica.copying.snapshotPosition > replica.position && wantedUpTo(replica) !== undefined

/** @returns a function that says whether every current server that can write has the state that this one has now */
export function trackReplication(replica: Replica): () => boolean {
  const { position } = replica
  return () => replica.active && [...replica.peers.values()].every(({ ordered }) => ordered >= position)
}

/** Begins what the compaction scheduler has asked for, as soon as possible: a switch, or a purge of erased data. */
export function switchIfDue(replica: Replica): void {
  const { wanted } = replica.journal
  if (wanted === null || !mayCheckpoint(replica)) return
  if (wanted.type === 'purge' || wanted.position <= replica.position) {
    replica.journal.wanted = null
    startCheckpoint(replica, wanted.type === 'purge' ? { purges: true } : { switches: true })
    return
  }
  // The snapshot is ahead of this server. It is installed only while the server is catching up (`upTo` is defined), and
  // not if a change of membership needs the server at an earlier position. Null means that there is no such limit.
  const upTo = wantedUpTo(replica)
  if (upTo === undefined || (upTo !== null && upTo < wanted.position)) return
  replica.journal.wanted = null
  replica.journal.checkpoint = ++replica.journal.lastCommitId
  replica.journal.isInstallingSnapshot = true
  replica.effects.push({ type: 'rebase' })
}

/** Goes on from a snapshot that is durable here, as if its lines had been copied. */
export function handleSnapshotInstalled(replica: Replica, { snapshot }: Extract<Input, { type: 'rebased' }>): void {
  replica.journal.checkpoint = null
  replica.journal.isInstallingSnapshot = false
  replica.copying.askedAt = 0
  if (snapshot === null) return
  const { checkpoint, state, window } = snapshot
  logText(replica, 'info', 'rebased', { from: replica.position, position: checkpoint.position })
  // Other parts of the process keep these two objects.
  Object.assign(replica.state as object, state)
  Object.assign(replica.window, window)
  replica.digest = readDigest(checkpoint.digest)
  replica.position = checkpoint.position
  replica.clock = Math.max(replica.clock, checkpoint.clock)
  for (const [origin, seq] of Object.entries(checkpoint.ordered) as [Origin, number][]) {
    const events = replica.origins.get(origin)
    if (events === undefined) replica.pastOrigins.set(origin, seq)
    else if (seq > events.orderedSeq) {
      // The clock of its last event is not known, only that it is no lower than those of the events in memory.
      skipTo(events, { seq, clock: events.clock })
      for (const [id, refusalSeq] of events.refusals) if (refusalSeq <= seq) events.refusals.delete(id)
    }
  }
  settleSkipped(replica)
}

/**
 * Answers the clients whose events the snapshot has ordered. An id has no outcome if its event was turned down during a
 * compaction, or is too old to be remembered. Its clients are told to try again.
 */
function settleSkipped(replica: Replica): void {
  for (const [id, waiter] of [...replica.requests.writes]) {
    const outcome = findId(replica.window, id)
    if (outcome !== NO_OUTCOME || (waiter.refusal === null && waiter.seq <= replica.own!.orderedSeq))
      settle(replica, id, REFUSALS)
  }
}
