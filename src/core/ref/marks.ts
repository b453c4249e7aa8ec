/**
 * Keeps each server's *mark*: the number of the newest view that it is known to have installed. If a server returns
 * with an older view on its disk, that disk is an old copy, and must not count for a quorum (invariant J4 in
 * src/core/ref/INVARIANTS.md). `state.installed` has the marks by rank.
 *
 * Every view carries marks, but those are from before it was installed, so they cannot expose a copy from the view
 * before. Each server therefore also stores the marks that it has learnt from heartbeats, and reports them as `seen`.
 */
import type { Marks, Rank, Report } from '../../protocol/replica.ts'
import type { RefState } from './state.ts'

export const marksOf = ({ installed }: RefState): Marks => Object.fromEntries(installed)

function raise({ installed }: RefState, rank: Rank, mark = 0): void {
  if (mark > (installed.get(rank) ?? 0)) installed.set(rank, mark)
}

/** Gives a server's deputy, which issues views while `ref` is down, the marks that the server has stored. */
export function recallMarks(state: RefState, stored: Marks): void {
  for (const [rank, mark] of Object.entries(stored)) raise(state, Number(rank) as Rank, mark)
}

/** Raises the marks to those in a heartbeat: those of the sender's installed view (`record`), and those it has seen. */
export function mergeMarks(state: RefState, { record, pending, seen }: Report): void {
  if (record === undefined) return
  for (const rank of state.ranks) {
    raise(state, rank, record.marks?.[rank])
    if ((seen?.[rank] ?? 0) <= (state.installed.get(rank) ?? 0)) continue
    // A member that is heard speaks for itself. Its own report of the view may be a moment behind this one.
    const isHeard = [record, pending, state.view].some((view) =>
      view?.members.some((member) => member.rank === rank && state.servers.has(member.instance)),
    )
    if (!isHeard) raise(state, rank, seen?.[rank])
  }
}
