/**
 * Makes the internal write request that raises the cluster's *feature level* by one. That level is the version of the
 * behaviour on which all servers agree. The rise is an event like any other write, so all servers switch at the same
 * position. The rise to the level `workflows` has a fixed id, because servers must later look up where it happened.
 */
import { LEVELS, levelOf, RULES_LOG } from '../../protocol/levels.ts'
import type { Replica, WriteItem } from '../state.ts'
import { SCOPES_BEGIN } from './key-ids.ts'

/** No client waits for it. Its id is new each time or reserved, so that no client can use it up beforehand. */
export function raiseOf({ app, state, origin, clock }: Pick<Replica, 'app' | 'state' | 'origin' | 'clock'>): WriteItem {
  const request = { level: levelOf(state) + 1 }
  const id = request.level === LEVELS.workflows ? SCOPES_BEGIN : `rules-${origin}-${clock}`
  return { replyTo: undefined, id, service: app.folds.get(RULES_LOG)!, request }
}
