/** The checks of `doctor` that name the queues and schedules in trouble, and the jobs for which others wait. */

import type { Client } from '../../../client/client.ts'
import { withListener } from '../../../platform/net/census.ts'
import type { AmqpReport } from '../../../protocol/console/amqp.ts'
import { diagnoseSchedule } from '../../../protocol/display/diagnosis.ts'
import { ownRights } from '../../cluster/rights.ts'
import { nameOf, remedyOf } from '../../terminal/diagnosis.ts'
import { typedChannel } from '../../terminal/queue-names.ts'
import { readTroubles } from '../queues/list.ts'
import { labelsAmong, readSchedules } from '../queues/schedule.ts'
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

export async function checkSchedules(client: Client): Promise<Finding[]> {
  // A plug-in may have taken the service's name, and the other checks say why the servers do not answer.
  const schedules = await readSchedules(client).catch(() => [])
  const labelOf = labelsAmong(schedules.filter(Boolean))
  const findings = schedules.flatMap((one) => {
    if (one?.problem === undefined) return []
    const diagnosis = diagnoseSchedule(one, one.problem, typedChannel(one.channel))
    return warning('schedules', `${labelOf(one)}: ${nameOf(diagnosis)}`, remedyOf(diagnosis))
  })
  return firstOf(findings, 'schedules')
}
