/**
 * Chooses the id under which a write is deduplicated, if it came with a client key. From the feature level
 * `LEVELS.workflows` on, the id is prefixed with the key's *scope*, so that two keys can use the same id. Below that
 * level all keys share their ids. An id that was used then stays shared until it leaves the *window* of the last
 * million ids, because nothing says whose it was. The *rise* is the event that raises the cluster to that level.
 *
 * No event that was made for a key below that level is ordered after the rise (invariant U6 in src/protocol/levels.ts).
 * So every server that has seen the rise knows all shared ids, and chooses the same id for a retry. `isPaused` ensures
 * this on the built-in engine, and log-engine/stale.ts on an external log. A write that waits for the state gets its id
 * afterwards.
 */
import { scopedId } from '../../protocol/id-scope.ts'
import { firstLevelOf, LEVELS, levelOf } from '../../protocol/levels.ts'
import { isStampId } from '../../protocol/stamp.ts'
import type { Replica, WriteItem } from '../state.ts'
import { findId, NO_OUTCOME, positionOfId, SUCCESS } from './window.ts'

/** The fixed id of the rise, by which the window finds its position. */
export const SCOPES_BEGIN = '~0000000000000000-Scopes'

type Engine = Pick<Replica, 'cluster' | 'window' | 'position' | 'state'>
type Write = Pick<WriteItem, 'id' | 'scope' | 'rights'>

export const hasScopes = ({ state }: Engine): boolean => levelOf(state) >= LEVELS.workflows

/** The ids that brokers make up are unique without a scope. */
export const isKeyed = ({ id, scope }: Write): boolean => scope !== undefined && !isStampId(id)

/**
 * Whether this server has agreed to the level, but has not seen the rise yet. Meanwhile it makes no event for a key.
 * Its earlier events are ordered before the rise, because the rise is made only after every member has agreed and has
 * then sent a status message with its clock.
 */
export const isPaused = (replica: Replica): boolean => replica.requiredLevel >= LEVELS.workflows && !hasScopes(replica)

/** The position of the rise; 0 unless the window has it. */
export const positionOfRise = ({ window, position }: Engine): number =>
  findId(window, SCOPES_BEGIN) === NO_OUTCOME ? 0 : positionOfId(window, position)

export function eventIdOf(engine: Engine, write: Write): string {
  if (!isKeyed(write) || !hasScopes(engine)) return write.id
  return isShared(engine, write) ? write.id : scopedId(write.scope, write.id)
}

/** Whether this id was used without a scope, so that a retry must go without one too in order to be recognised. */
function isShared(engine: Engine, { id, scope, rights }: Write): boolean {
  const { cluster, window, position } = engine
  const outcome = findId(window, id)
  if (outcome === NO_OUTCOME) return false
  const usedAt = positionOfId(window, position)
  const rise = positionOfRise(engine)
  if (usedAt < rise) return true
  // An old broker, which knows only the first feature level, admits only keys with all rights and sends no scope. If it
  // is replaced after the rise, a write may have succeeded without a scope, and be retried with one.
  const mayHaveLackedScope = rise > 0 && rights === undefined && firstLevelOf(cluster) === LEVELS.first
  return mayHaveLackedScope && outcome === SUCCESS && findId(window, scopedId(scope, id)) === NO_OUTCOME
}
