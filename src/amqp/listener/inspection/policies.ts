/** The route of the health port that accepts open choices of policy (D32). */
import { acceptingToken, isSameSecret } from '../../../platform/keys/tokens.ts'
import type { JsonAnswer } from '../../../platform/process/health.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { AmqpScope } from '../../../protocol/console/amqp.ts'
import { quote } from '../../../protocol/errors.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Listener } from '../listener.ts'
import { ROOT } from '../saved.ts'
import type { Vhosts } from '../vhosts.ts'

export function addAcceptRoute({ addRoute, clusterKey, logger, audit }: RoleContext, listener: Listener): void {
  addRoute('POST', '/amqp/policies/accept', async ({ query: { vhost, queue }, token }): Promise<JsonAnswer> => {
    const { standing } = listener
    if (standing.is !== 'active') return [503, { error: 'this listener is not active; try again' }]
    const { term, vhosts } = standing
    if (!isSameSecret(token, acceptingToken(clusterKey, term.n, { vhost, queue }))) {
      audit('token_refused', 'refused a token for accepting a policy')
      return [403, { error: "accepting a policy needs this cluster's key; after a takeover, try again" }]
    }
    const refusal = refuseUnknown(vhosts, { vhost, queue })
    if (refusal !== null) return refusal
    const { choices } = vhosts.common
    const queues = choices.queuesIn(vhost, queue)
    const accepted = choices.list(queues, LISTENER_LIMITS.reportRows)
    try {
      await Promise.all(queues.map((one) => choices.accept(one)))
    } catch (error) {
      return [503, { error: `the cluster has not stored the choice: ${(error as Error).message}; try again` }]
    }
    logger.info({ vhost, queue, queues: queues.length }, 'an operator has accepted the current policy')
    return [200, accepted]
  })
}

function refuseUnknown({ byName }: Vhosts, { vhost = ROOT, queue }: AmqpScope): JsonAnswer | null {
  const host = byName.get(vhost)
  if (host === undefined) return [400, { error: `there is no virtual host ${quote(vhost)}` }]
  if (queue === undefined || host.queues.has(queue)) return null
  return [400, { error: `there is no queue ${quote(queue)} in the virtual host ${quote(vhost)}` }]
}
