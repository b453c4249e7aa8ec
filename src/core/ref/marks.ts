/**
 * J4: how issuers learn the newest view that each rank has installed. A view's own marks are from before it was
 * installed, so they cannot expose a copy from the view before. Each server therefore also stores and reports the marks
 * that its deputy knows.
 */
import type { Marks, Rank, Report } from '../../protocol/replica.ts'
import type { RefState } from './state.ts'

export const marksOf = ({ installed }: RefState): Marks => Object.fromEntries(installed)

function raise({ installed }: RefState, rank: Rank, mark = 0): void {
  if (mark > (installed.get(rank) ?? 0)) installed.set(rank, mark)
}

/** Gives a deputy the marks that its server has stored. */
export function recallMarks(state: RefState, stored: Marks): void {
  for (const [rank, mark] of Object.entries(stored)) raise(state, Number(rank) as Rank, mark)
}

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
