/**
 * Makes the internal write request that raises the cluster's feature level by one. The rise is an event like any other
 * write, so all servers switch at the same position.
 */
import { levelOf, RULES_LOG } from '../../protocol/levels.ts'
import { SCOPES_LEVEL } from '../../upgrade/levels.ts'
import type { Replica, WriteItem } from '../state.ts'
import { SCOPES_BEGIN } from './upgrade/shared-ids.ts'

/** No client waits for it. Its id is new each time or reserved, so that no client can use it up beforehand. */
export function raiseOf({ app, state, origin, clock }: Pick<Replica, 'app' | 'state' | 'origin' | 'clock'>): WriteItem {
  const request = { level: levelOf(state) + 1 }
  const id = request.level === SCOPES_LEVEL ? SCOPES_BEGIN : `rules-${origin}-${clock}`
  return { replyTo: undefined, id, fingerprint: 0, service: app.folds.get(RULES_LOG)!, request }
}
