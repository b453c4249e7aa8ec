/** The check of `doctor` that names the queues in trouble, and the dead or large jobs for which others wait. */

import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { DAMAGED_GROUP } from '../../../protocol/losses.ts'
import { byNeed } from '../../../services/queues/troubles/list.ts'
import type { Trouble } from '../../../services/queues/view.ts'
import { ownRights } from '../../cluster/rights.ts'
import { shownName, typedName } from '../../terminal/queue-names.ts'
import { describeTrouble, readTroubles } from '../queues/list.ts'
import { type Finding, fine, firstOf, START_A_WORKER, warning } from './finding.ts'

export async function checkQueues(client: Client): Promise<Finding[]> {
  // A plug-in may have taken the service's name, and the other checks say why the servers do not answer.
  const list = await readTroubles(client).catch(() => null)
  const held = (list?.queues ?? []).flatMap(({ queue, workflow, serial, held_by: n }) => {
    if (n === undefined) return []
    const found = `dead job ${n} holds back ${serial ? 'the serial' : 'the jobs with its key in'} queue ${shownName(queue)}`
    return warning(
      'queues',
      found,
      `${commandName()} queue retry ${typedJob(queue, n, workflow)}, or the same with drop`,
    )
  })
  const untaken = (list?.queues ?? []).flatMap(({ queue, workflow, untaken_large: n }) => {
    if (n === undefined) return []
    const found = `no worker takes large job ${n} of queue ${shownName(queue)}; a take without large cannot pass it`
    return warning(
      'queues',
      found,
      `start a worker of the library, or ${commandName()} queue drop ${typedJob(queue, n, workflow)}`,
    )
  })
  const troubled = (list?.queues ?? []).sort(byNeed).flatMap(({ queue, workflow, troubles, waiting, leased, dead }) => {
    if (troubles.length === 0) return []
    const counts = `${waiting} waiting, ${leased} leased, ${dead} dead`
    const found = `queue ${shownName(queue)}: ${troubles.map(describeTrouble).join(', ')} (${counts})`
    // Damaged jobs are dead too, but cannot be retried. The advice for other dead jobs follows once they are dropped.
    const hasDamaged = troubles.some(({ kind }) => kind === 'damaged_jobs')
    const advised = troubles.filter(({ kind }) => !(hasDamaged && kind === 'dead_jobs'))
    return warning('queues', found, ...advised.map((one) => remedyFor(one, queue, workflow)))
  })
  const isLimited = list !== null && (await ownRights(client).catch(() => null)) !== null
  const scope = isLimited ? [fine('queues', 'only those that your rights cover were checked')] : []
  return [...firstOf([...held, ...untaken, ...troubled], 'queues'), ...scope]
}

/** In a queue of workflows, a command would take the number for an id. */
const typedJob = (queue: string, n: number, workflow: true | undefined): string =>
  workflow ? typedName(queue, [], `--number ${n}`) : typedName(queue, [String(n)])

function remedyFor({ kind, job }: Trouble, name: string, workflow: true | undefined): string {
  const command = `${commandName()} queue`
  const queue = typedName(name)
  const isOfLostKey = queue.includes('amqp.amq.rabbitmq.lost_')
  if (kind === 'no_worker' && isOfLostKey) return `its messages wait for a lost key: ${commandName()} keys lost`
  if (kind === 'no_worker') return START_A_WORKER
  if (kind === 'untaken_job') return `start another worker for job ${job}`
  if (kind === 'deadlock')
    return `a step of job ${job} waits behind that job, so give such steps another key or queue, and run: ${command} drop ${typedJob(name, job!, workflow)}`
  if (kind === 'growing_backlog') return 'add workers, or slow the producers down'
  if (kind === 'old_lease') return `restart the worker or AMQP consumer of job ${job} if it hangs`
  if (kind === 'damaged_jobs')
    return `their messages are lost, so add them again as ${commandName()} damage says, and drop these: ${command} drop ${typedName(name, [], `--group ${DAMAGED_GROUP} --yes`)}`
  if (kind === 'diverged')
    return `deploy code that follows the path in ${command} jobs ${typedName(name, [], '--state diverged')}; those with a time are tried again by themselves, and this tries all now: ${command} retry ${typedName(name, [], '--diverged')}; one whose value was erased or lost can only be dropped: ${command} drop ${typedName(name, ['ID'])}`
  if (kind === 'unconverted')
    return `its jobs with steps or waits go on only as workflows, so stop its workers, write client.workflow for client.queue and start for add, and run: ${command} convert ${queue}; but if compasso work runs its jobs, see CHANGELOG.md#steps-in-scripts`
  if (kind === 'dead_jobs') return `retry or drop the dead jobs, which this lists: ${command} dead ${queue}`
  return `this shows the workers and errors: ${command} jobs ${queue}`
}
