/**
 * Below `SCOPES_LEVEL`, all client keys shared their request ids. An id from then stays shared until it leaves the id
 * window, because nothing says whose it was. Every such event is ordered before the rise, or never (U6).
 */
import type { Replica } from '../../state.ts'
import { findId, NO_OUTCOME, positionOfId } from '../window.ts'

type Engine = Pick<Replica, 'window' | 'position'>

/** The fixed id of the rise to that level, by which the window finds its position. */
export const SCOPES_BEGIN = '~0000000000000000-Scopes'

/** The position of that rise; 0 unless the window has it. */
export const positionOfRise = ({ window, position }: Engine): number =>
  findId(window, SCOPES_BEGIN) === NO_OUTCOME ? 0 : positionOfId(window, position)

/** Whether this id was used without a scope, so that a retry must go without one too in order to be recognised. */
export const isSharedId = (engine: Engine, id: string): boolean =>
  findId(engine.window, id) !== NO_OUTCOME && positionOfId(engine.window, engine.position) < positionOfRise(engine)
