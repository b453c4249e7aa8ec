/** The write with which an engine raises the level of rules by one. */
import { LEVELS, levelOf, RULES_LOG } from '../../protocol/levels.ts'
import type { Replica, WriteItem } from '../state.ts'
import { SCOPES_BEGIN } from './key-ids.ts'

/** No client waits for it. Its id is new each time or reserved, so that no client can use it up beforehand. */
export function raiseOf({ app, state, origin, clock }: Pick<Replica, 'app' | 'state' | 'origin' | 'clock'>): WriteItem {
  const request = { level: levelOf(state) + 1 }
  const id = request.level === LEVELS.workflows ? SCOPES_BEGIN : `rules-${origin}-${clock}`
  return { replyTo: undefined, id, service: app.folds.get(RULES_LOG)!, request }
}
