/** The write with which an engine raises the level of rules by one. */
import { levelOf, RULES_LOG } from '../../protocol/levels.ts'
import type { Replica, WriteItem } from '../state.ts'

/** No client waits for it. Its id is new each time, so that no client can use the id up beforehand. */
export function raiseOf({ app, state, origin, clock }: Pick<Replica, 'app' | 'state' | 'origin' | 'clock'>): WriteItem {
  const request = { level: levelOf(state) + 1 }
  return { replyTo: undefined, id: `rules-${origin}-${clock}`, service: app.folds.get(RULES_LOG)!, request }
}
