/** `compasso queues`: shows all queues with the numbers of their jobs. */

import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import type { JudgedQueue } from '../../../services/queues/troubles/list.ts'
import type { QueueView } from '../../../services/queues/view.ts'
import { learnAmqpNames } from '../../cluster/amqp-names.ts'
import { ownRights, whyEmpty } from '../../cluster/rights.ts'
import { withClient } from '../../cluster/session.ts'
import { printJson, printTable, say } from '../../terminal/output.ts'
import { amqpNames, readableName, shownName } from '../../terminal/queue-names.ts'
import { showAge } from '../storage/amounts.ts'
import { describeTrouble, diagnose, spanOf } from './troubles.ts'

const HELP = `
"delayed" jobs wait for their time, also after a failure. "dead" jobs have used up their attempts, and stay until you
retry or drop them, or for the time of "queue set --dead-keep".
Workflows that sleep or wait are "parked"; they count as delayed, and "queue jobs --state parked" lists them.
"oldest" is how long the next job has waited for a worker, or behind a dead job.
"workers" counts all AMQP consumers as one. A worker that has stopped may count for half a minute more.
Queues in trouble come first.
"mail (shop)" is the AMQP queue mail in the virtual host shop; other commands take it as "mail --vhost shop".

Examples:
  ./compasso queues
  ./compasso queues --json
`

export function addList(program: Command): void {
  program
    .command('queues')
    .description('List the queues, with the numbers of their jobs.')
    .option('--json', 'print JSON: {"queues": […]}, by name, with all settings and troubles')
    .addHelpText('after', HELP)
    .action(async ({ json }: { json?: true }) => {
      const list = await withClient(readCompleted)
      if (json === true)
        return printJson({ ...list, queues: list.queues.map((view) => ({ ...view, amqp: amqpNames.get(view.queue) })) })
      const none = `there are no queues — ${commandName()} queue set NAME makes one`
      if (list.queues.length === 0) return say(await withClient((client) => whyEmpty(client, 'queues', none)))
      const { byNeed } = await import('../../../services/queues/troubles/list.ts')
      const head = ['queue', 'waiting', 'delayed', 'leased', 'dead', 'done', 'oldest', 'workers', 'notes']
      printTable(head, list.queues.sort(byNeed).map(rowOf))
    })
}

export async function readQueues(client: Client, details?: true): Promise<{ queues: QueueView[]; stale?: true }> {
  const queues: QueueView[] = []
  let isStale = false
  for (let after: string | null = null; ;) {
    const page: { queues: QueueView[]; next: string | null; stale?: boolean } = await client.call('queues', {
      after,
      ...(details && { details }),
    })
    queues.push(...page.queues)
    isStale ||= page.stale === true
    if (page.next === null) return { queues, ...(isStale && { stale: true as const }) }
    after = page.next
  }
}

export async function readTroubles(client: Client): Promise<{ queues: JudgedQueue[]; stale?: true }> {
  const list = await readQueues(client, true)
  await learnAmqpNames(list.queues.flatMap(({ queue, channel }) => [queue, channel]))
  return { ...list, queues: list.queues as JudgedQueue[] }
}

/** Only an operator may ask the single servers and the listener. Everybody else gets the list as it is. */
async function readCompleted(client: Client): Promise<{ queues: JudgedQueue[]; stale?: true }> {
  const list = await readTroubles(client)
  const config = loadConfig()
  if (list.queues.length === 0 || config.keyFile !== null || (await ownRights(client).catch(() => ({}))) !== null)
    return list
  const [{ allPeerPorts, readStatus }, { askBrokers }, { readReport }, { LISTED_CONSUMERS, takeCensus }] =
    await Promise.all([
      import('../../cluster/status.ts'),
      import('../../cluster/chosen.ts'),
      import('../../cluster/amqp.ts'),
      import('../../../platform/net/census.ts'),
    ])
  const [status, clusters] = await Promise.all([readStatus(config).catch(() => null), askBrokers(config, true)])
  // With BROKER_URL alone, the usual address of ref may lead to another cluster.
  if (!status?.rows.some((row) => clusters.some((cluster) => cluster === row.status?.cluster))) return list
  const report = readReport(config, { lists: 'consumers', limit: String(LISTED_CONSUMERS) }).catch(() => null)
  return { ...list, queues: await takeCensus(list.queues, allPeerPorts(status), report) }
}

export const readQueue = async (client: Client, name: string): Promise<QueueView | undefined> =>
  (await readQueues(client)).queues.find(({ queue }) => queue === name.normalize())

/** The list also lacks the queues that a key may not read. This tells them from those that do not exist. */
export async function requireRightToRead(client: Client, queue: string): Promise<void> {
  await client.call('queue.jobs', { queue, limit: 1 }).catch((error: unknown) => {
    if (!(error instanceof CallError) || error.retriable || error.reason === 'no_right') throw error
  })
}

function rowOf(view: JudgedQueue): (string | number)[] {
  const { queue, channel, waiting, delayed, leased, dead, done, oldest_ms: oldest, workers } = view
  const showsHash = shownName(queue) !== readableName(queue)
  const diagnoses = diagnose(view)
  const notes = [
    ...diagnoses.filter(({ isReported }) => isReported).map(describeTrouble),
    view.workflow && 'workflows',
    view.paused && 'paused',
    view.serial && 'serial',
    view.parked !== undefined && `${view.parked} parked`,
    view.held_keys !== undefined && `${view.held_keys} held key${view.held_keys === 1 ? '' : 's'}`,
    ...diagnoses.filter(({ isReported }) => !isReported).map(describeTrouble),
    channel !== queue && `channel ${shownName(channel)}`,
    view.limit > 0 && `limit ${view.limit}`,
    view.rate !== undefined && `rate ${view.rate.max}/${view.rate.per_ms / 1000}s`,
    view.concurrency !== undefined && `concurrency ${view.concurrency}`,
    view.per_key !== undefined && `${view.per_key} per key`,
    view.dead_to !== undefined && `dead to ${shownName(view.dead_to)}`,
    view.dead_keep_ms !== undefined && `keeps dead jobs for ${showAge(view.dead_keep_ms)}`,
    view.timeout_ms !== undefined && `timeout ${view.timeout_ms / 1000}s`,
    !view.counted && 'more may wait',
    showsHash && `in AMQP ${readableName(queue)}`,
  ]
  const age = oldest === 0 ? '' : spanOf(oldest)
  return [shownName(queue), waiting, delayed, leased, dead, done, age, workers.length, notes.filter(Boolean).join(', ')]
}
