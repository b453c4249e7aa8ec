/** The listener's routes on its health port. platform/net/ask-listener.ts is their client. */

import { closingToken, isSameSecret } from '../../../platform/keys/tokens.ts'
import type { JsonAnswer } from '../../../platform/process/health.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { fillingCaps } from '../../../protocol/caps.ts'
import { quote } from '../../../protocol/errors.ts'
import { LISTENER_CAPS } from '../caps.ts'
import type { Listener } from '../listener.ts'
import { closeForOperator } from './closing.ts'
import { REPORT_QUERY, reportOf } from './lists.ts'
import { paced } from './pace.ts'
import { addAcceptRoute } from './policies.ts'

export function addInspectionRoutes(context: RoleContext, listener: Listener): void {
  const { addRoute, clusterKey, audit } = context
  addAcceptRoute(context, listener)
  addRoute('GET', '/amqp', ({ query, isAbandoned }) =>
    paced<JsonAnswer>(() => (isAbandoned() ? [503, {}] : report(listener, query))),
  )
  addRoute('POST', '/amqp/close', ({ query: { id = '', by = '' }, token }) => {
    if (!isSameSecret(token, closingToken(clusterKey, id, by))) {
      audit('token_refused', 'refused a token for closing an AMQP connection')
      return [403, { error: "closing a connection needs this cluster's key" }]
    }
    const connection = [...listener.connections].find((one) => one.id === id && one.isOpen)
    if (connection === undefined) return [404, { error: `no open connection has the id ${quote(id)}` }]
    return [200, { closed: closeForOperator(listener, connection, { by, reason: 'closed by an operator', audit }) }]
  })
}

async function report(listener: Listener, given: Record<string, string>): Promise<JsonAnswer> {
  const [{ standing }, query] = [listener, REPORT_QUERY.safeParse(given)]
  if (!query.success) {
    const { path, message } = query.error.issues[0]!
    return [400, { error: [...path.slice(0, 1), message].join(': ') }]
  }
  if (standing.is === 'waiting') return [200, { state: 'inactive' }]
  if (standing.is === 'standby') {
    const { health } = standing.active
    // With HEALTH_PORT=0, the port is not known.
    return [200, { state: 'inactive', ...(health?.endsWith(':0') === false && { active: health }) }]
  }
  const { vhost } = query.data
  if (vhost !== undefined && !standing.vhosts.byName.has(vhost))
    return [400, { error: `there is no virtual host ${quote(vhost)}` }]
  const caps = fillingCaps(LISTENER_CAPS, { vhosts: standing.vhosts, connections: listener.connections })
  return [200, { ...(await reportOf(listener, standing.vhosts, query.data)), ...(caps.length > 0 && { caps }) }]
}
