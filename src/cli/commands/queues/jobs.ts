/** `compasso queue jobs`: lists the open or finished jobs of a queue. */
import { type Command, Option } from 'commander'
import type { Client } from '../../../client/client.ts'
import { quote } from '../../../protocol/errors.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { JobPage } from '../../../services/queues/reads/reads.ts'
import type { FinishedJob, OpenJob, OpenState } from '../../../services/queues/view.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { printJson, printTable, say } from '../../terminal/output.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { examples } from './examples.ts'
import { readJobNumber } from './job.ts'
import { summariseWaits } from './waits.ts'

type Wanted = {
  queue: string
  state?: OpenState | 'parked' | 'diverged' | undefined
  key?: string | undefined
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
      key: wanted.key,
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

async function listFinished(client: Client, { queue, key, limit }: Wanted, json: boolean): Promise<void> {
  const found: FinishedJob[] = []
  let older: string | null = null
  do {
    const page: JobPage = await client.call('queue.jobs', { queue, key, finished: true, older })
    found.push(...page.finished!)
    older = page.older ?? null
  } while (older !== null && found.length < limit)
  const jobs = found.slice(0, limit)
  const more = older !== null || found.length > limit
  if (json) return printJson({ jobs, more })
  if (jobs.length === 0) return sayNone(queue, 'finished', key)
  const hasIds = jobs.some(({ id }) => id !== undefined)
  printTable(
    ['job', ...(hasIds ? ['id'] : []), 'state', 'added', 'ended', 'worker'],
    jobs.map((job) => [
      String(job.n),
      ...(hasIds ? [job.id ?? ''] : []),
      job.cancelled === true ? 'cancelled' : job.state,
      timeOf(job.timestamp),
      timeOf(job.ended),
      job.worker ?? '',
    ]),
  )
  if (more) say('there may be more — raise --limit')
}

const sayNone = (queue: string, state: string, key: string | undefined): void =>
  say(`queue ${quotedName(queue)} has no ${state} jobs${key === undefined ? '' : ` with the key ${quote(key)}`}`)

type Options = Omit<Wanted, 'queue' | 'state'> & { state?: Wanted['state'] | 'finished'; json?: true }

export function addJobs(queue: Command): void {
  queue
    .command('jobs')
    .description('List the open jobs of a queue, oldest first, or the finished ones, newest first.')
    .argument('<queue>')
    .addOption(
      new Option('--state <state>', 'only these jobs; delayed includes parked and diverged').choices([
        'waiting',
        'delayed',
        'parked',
        'diverged',
        'leased',
        'dead',
        'finished',
      ]),
    )
    .option('--key <key>', 'only jobs with this key')
    .option('--after <job>', 'only jobs with a higher number', readJobNumber)
    .option('-n, --limit <number>', 'the maximum number of jobs', wholeBetween(1, 1_000_000), 50)
    .option('--json', 'print JSON: {"jobs": […], "next"}; for finished jobs, "more" replaces "next"')
    .addHelpText(
      'after',
      examples('jobs emails', 'jobs emails --state dead --json', 'jobs orders --state finished --key customer-42'),
    )
    .action(async (name: string, { json, state, ...options }: Options) => {
      if (state === 'finished') {
        if (options.after !== undefined) throw misuse('--after is only for open jobs — raise --limit')
        return withClient((client) => listFinished(client, { queue: name, ...options }, json === true))
      }
      const found = await withClient((client) => readJobs(client, { queue: name, state, ...options }))
      if (json === true) return printJson(found)
      if (found.jobs.length === 0) return sayNone(name, state ?? 'open', options.key)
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
