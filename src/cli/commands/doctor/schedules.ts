/** The check of `doctor` that names the schedules which add no jobs, or whose jobs do not run. */
import type { Client } from '../../../client/client.ts'
import { diagnoseSchedule } from '../../../protocol/display/diagnosis.ts'
import { nameOf, remedyOf } from '../../terminal/diagnosis.ts'
import { typedChannel } from '../../terminal/queue-names.ts'
import { labelsAmong, readSchedules } from '../queues/schedule.ts'
import { type Finding, firstOf, warning } from './finding.ts'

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
