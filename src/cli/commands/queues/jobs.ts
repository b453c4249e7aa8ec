/** `compasso queue jobs`: lists the open jobs of a queue. */
import { type Command, Option } from 'commander'
import type { Client } from '../../../client/client.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { OpenJob, OpenState } from '../../../services/queues/view.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { withClient } from '../../cluster/session.ts'
import { printJson, printTable, say } from '../../terminal/output.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { examples } from './examples.ts'
import { readJobNumber } from './job.ts'
import { summariseWaits } from './waits.ts'

type Wanted = {
  queue: string
  state?: OpenState | 'parked' | 'diverged' | undefined
  after?: number | undefined
  limit: number
}

export async function readJobs(
  client: Client,
  wanted: Wanted,
): Promise<{ jobs: OpenJob[]; next: number | null; stale?: true }> {
  const jobs: OpenJob[] = []
  const { state } = wanted
  const isDetail = state === 'parked' || state === 'diverged'
  const which = isDetail ? ({ state: 'delayed', [state]: true } as const) : { state }
  let isStale = false
  for (let { after } = wanted; ;) {
    const limit = Math.min(wanted.limit - jobs.length, LIMITS.historyItems)
    const page: { jobs: OpenJob[]; next: number | null; stale?: boolean } = await client.call('queue.jobs', {
      queue: wanted.queue,
      ...which,
      limit,
      after,
    })
    jobs.push(...page.jobs)
    isStale ||= page.stale === true
    if (page.next === null || jobs.length >= wanted.limit)
      return { jobs, next: page.next, ...(isStale && { stale: true as const }) }
    after = page.next
  }
}

export function addJobs(queue: Command): void {
  queue
    .command('jobs')
    .description('List the open jobs of a queue, oldest first.')
    .argument('<queue>')
    .addOption(
      new Option('--state <state>', 'only these jobs; delayed includes parked and diverged').choices([
        'waiting',
        'delayed',
        'parked',
        'diverged',
        'leased',
        'dead',
      ]),
    )
    .option('--after <job>', 'only jobs with a higher number', readJobNumber)
    .option('-n, --limit <number>', 'the maximum number of jobs', wholeBetween(1, 1_000_000), 50)
    .option('--json', 'print JSON: {"jobs": […], "next"}')
    .addHelpText('after', examples('jobs emails', 'jobs emails --state dead --json'))
    .action(async (name: string, { json, ...options }: Omit<Wanted, 'queue'> & { json?: true }) => {
      const found = await withClient((client) => readJobs(client, { queue: name, ...options }))
      if (json === true) return printJson(found)
      if (found.jobs.length === 0) return say(`queue ${quotedName(name)} has no ${options.state ?? 'open'} jobs`)
      printJobs(found.jobs)
      if (found.next !== null) say(`there may be more — add --after ${found.next}`)
    })
}

function printJobs(jobs: readonly OpenJob[]): void {
  const hasWaits = jobs.some((job) => summariseWaits(job) !== '')
  const hasIds = jobs.some(({ id }) => id !== undefined)
  printTable(
    [
      'job',
      ...(hasIds ? ['id'] : []),
      'state',
      'attempts',
      'until',
      'worker',
      'since',
      ...(hasWaits ? ['waits for'] : []),
      'last error',
    ],
    jobs.map((job) => [
      String(job.n),
      ...(hasIds ? [job.id ?? ''] : []),
      stateOf(job),
      job.attempt,
      job.due === NEVER ? 'its conversion' : timeOf(job.due ?? job.until),
      job.worker ?? '',
      timeOf(job.since ?? job.parked),
      ...(hasWaits ? [summariseWaits(job)] : []),
      job.error ?? '',
    ]),
  )
}

function stateOf({ state, parked, diverged }: OpenJob): string {
  if (diverged === true) return 'diverged'
  return parked === undefined ? state : 'parked'
}
