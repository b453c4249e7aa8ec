/** The check of `doctor` that names the schedules which add no jobs, or whose jobs do not run. */
import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { shellArguments } from '../../../protocol/display/shell.ts'
import type { ScheduleView } from '../../../services/queues/schedules/list.ts'
import type { Problem } from '../../../services/queues/schedules/problems.ts'
import { typedChannel } from '../../terminal/queue-names.ts'
import { labelsAmong, readSchedules } from '../queues/schedule.ts'
import { type Finding, firstOf, warning } from './finding.ts'

function adviceFor({ schedule, channel }: ScheduleView): Record<Problem['reason'], string> {
  const [compasso, name] = [commandName(), shellArguments([schedule], typedChannel(channel))]
  return {
    no_right: `${compasso} schedule delete ${name}, or the same with resume to take it over`,
    unreadable: 'upgrade Node.js on that server, whose log names the schedule, or set other times',
    clock: `check ${compasso} clocks; if they are right, pausing and resuming the schedule takes it back to their time`,
    no_queue: `${compasso} queue set ${shellArguments([channel])}, or ${compasso} schedule delete ${name}`,
    dead_job:
      'retry or drop that job; with --no-overlap in place of --key or --dedupe-until, a dead job blocks nothing',
    overlap: `${compasso} queues shows whether a worker has that job`,
    dedupe: `${compasso} queues shows whether a worker runs; if that job has no dedupe_until, give the schedule another --dedupe`,
    backlog: 'start a worker; with --no-overlap, only one job waits',
    late: `check ${compasso} status and ${compasso} clocks`,
    ambiguous: `${compasso} schedule set shows the times of a corrected schedule`,
  }
}

export async function checkSchedules(client: Client): Promise<Finding[]> {
  // A plug-in may have taken the service's name, and the other checks say why the servers do not answer.
  const schedules = await readSchedules(client).catch(() => [])
  const labelOf = labelsAmong(schedules.filter(Boolean))
  const findings = schedules.flatMap((one) => {
    if (one?.problem === undefined) return []
    const { reason, description } = one.problem
    return warning('schedules', `${labelOf(one)}: ${description}`, adviceFor(one)[reason] ?? '')
  })
  return firstOf(findings, 'schedules')
}
