/** The check of `doctor` that names the queues in trouble, and the dead or large jobs for which others wait. */

import type { Client } from '../../../client/client.ts'
import { withListener } from '../../../platform/net/census.ts'
import type { AmqpReport } from '../../../protocol/console/amqp.ts'
import { ownRights } from '../../cluster/rights.ts'
import { readTroubles } from '../queues/list.ts'
import { adviseOnQueues } from '../queues/troubles.ts'
import { type Finding, fine, firstOf, warning } from './finding.ts'

/** @param report that of the active listener, if there is one */
export async function checkQueues(client: Client, report: AmqpReport | null = null): Promise<Finding[]> {
  // A plug-in may have taken the service's name, and the other checks say why the servers do not answer.
  const list = await readTroubles(client).catch(() => null)
  const troubled = adviseOnQueues(withListener(list?.queues ?? [], report)).map(({ found, remedies }) =>
    warning('queues', found, ...remedies),
  )
  const isLimited = list !== null && (await ownRights(client).catch(() => null)) !== null
  const scope = isLimited ? [fine('queues', 'only those that your rights cover were checked')] : []
  return [...firstOf(troubled, 'queues'), ...scope]
}
