/**
 * Chooses the id of a write that came with a key (protocol/id-scope.ts). Below `LEVELS.workflows` all keys share their
 * ids. An id that was used then stays shared until it leaves the window, because nothing says whose it was.
 */
import { scopedId } from '../../protocol/id-scope.ts'
import { LEVELS, levelOf } from '../../protocol/levels.ts'
import { isStampId } from '../../protocol/stamp.ts'
import type { Replica } from '../state.ts'
import { findId, NO_OUTCOME, positionOfId } from './window.ts'

/** The id of the event that raises the rules to that level, by which the window finds its position. */
export const SCOPES_BEGIN = '~0000000000000000-Scopes'
/** An event that was made before its server saw the rise is expected within so many positions after it. */
const LATE_POSITIONS = 10_000

type Engine = Pick<Replica, 'window' | 'position' | 'state'>

export const hasScopes = ({ state }: Engine): boolean => levelOf(state) >= LEVELS.workflows

/** @param isUnderWay whether this server has made an event with that id, which has no position yet */
export function eventIdOf(
  engine: Engine,
  scope: string | undefined,
  id: string,
  isUnderWay: (id: string) => boolean,
): string {
  if (scope === undefined || !hasScopes(engine) || isStampId(id)) return id
  const { window, position } = engine
  const placeOf = (one: string): number | null =>
    findId(window, one) !== NO_OUTCOME ? positionOfId(window, position) : isUnderWay(one) ? position : null
  const own = scopedId(scope, id)
  const shared = placeOf(id)
  if (shared === null || placeOf(own) !== null) return own
  const rise = placeOf(SCOPES_BEGIN)
  return rise !== null && shared <= rise + LATE_POSITIONS ? id : own
}
