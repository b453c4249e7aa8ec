/** `compasso queue retry` and `compasso queue drop`, which choose their jobs in the same ways. */
import type { Command } from 'commander'
import { CallError, type Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { shellOption } from '../../../protocol/display/shell.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { DAMAGED } from '../../../protocol/losses.ts'
import type { OpenJob } from '../../../services/queues/view.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { confirmGroup, type Part, stillDead } from './dead.ts'
import { examples } from './examples.ts'
import { commandFor, describeJob, type NamedJob, NUMBER_OPTION, nameOf, withNamedJobs } from './ids.ts'
import { readJobs } from './jobs.ts'
import { readTroubles } from './list.ts'
import { retryFrom } from './rewind.ts'

type Verb = 'retry' | 'drop'
type Options = {
  dead?: true
  group?: string
  diverged?: true
  from?: string
  force?: true
  number?: true
  yes?: true
  json?: true
}
/** The jobs of one request. */
type Request = Part | { ids: string[] }
type Reply = { leased?: number[]; skipped?: number[] }

/** What the requests have done. `leased` were running when they were dropped, and `skipped` have stayed dead. */
type Changes = { jobs: number[]; ids: string[] } & Required<Reply>

const DESCRIPTIONS = {
  retry: 'Run open jobs now, and reset their attempts. It ends no wait for a signal, and no sleep of a workflow.',
  drop: 'Close open jobs and their steps without running them.',
}
const OUTCOMES = { retry: 'will run again', drop: 'will not run' }
const JSON_HELP = { retry: '"skipped" if some stay dead', drop: '"leased" if some were running' }
const SKIPPING = `
--dead and --group skip and name the jobs that cannot be retried, such as the steps of a workflow.
--from also repeats a failure from which a workflow has gone on. It first lists what is forgotten and will run again.
The effects of what was done are not undone. Of several operations with one name, it means the last that has ended.
`
const MAX_NAMED = 20

export function addRetryAndDrop(queue: Command): void {
  for (const verb of ['retry', 'drop'] as const) {
    const command = queue
      .command(verb)
      .description(DESCRIPTIONS[verb])
      .argument('<queue>')
      .argument('[job...]', "the jobs' numbers, or the ids of workflows")
      .option(...NUMBER_OPTION)
      .option('--dead', 'all dead jobs')
      .option('--group <group>', 'the dead jobs of a group that "queue dead" lists; counts them, and asks')
      .option('--diverged', 'all workflows whose replay has left its recorded path')
    if (verb === 'retry')
      command
        .option('--from <name>', 'for one workflow: forget this run, step, sleep or wait, and all that followed; asks')
        .option('--force', 'with --from: go back behind a shield, which may have undone earlier work')
    command
      .option(
        '-y, --yes',
        `with --group${verb === 'retry' ? ' or --from' : ''}: do not ask; required without a terminal`,
      )
      .option('--json', `print JSON: {"jobs": […]}, with "ids" if you gave those, and ${JSON_HELP[verb]}`)
      .addHelpText(
        'after',
        (verb === 'retry' ? SKIPPING : '') +
          examples(
            `${verb} emails 813 820`,
            `${verb} orders 'order 17'`,
            ...(verb === 'retry' ? ["retry books 'book 4' --from 'page 13'"] : []),
            `${verb} emails --dead`,
            `${verb} emails --group 5f0c1a9e42`,
          ),
      )
      .action((name: string, words: string[], options: Options) => {
        if ([words[0], options.dead, options.group, options.diverged].filter((one) => one !== undefined).length !== 1)
          throw misuse('give either the numbers of jobs or --dead or --group; for workflows, their ids or --diverged')
        const { from } = options
        if (from === undefined && options.force === true) throw misuse('--force needs --from')
        if (from === undefined) return withClient((client) => run(client, verb, name, [...new Set(words)], options))
        if (words.length !== 1) throw misuse('--from takes exactly one workflow')
        return withClient((client) => retryFrom(client, name, words[0]!, { ...options, from }))
      })
  }
}

async function run(client: Client, verb: Verb, queue: string, words: string[], options: Options): Promise<void> {
  const { dead, group, number, yes, json } = options
  const changes: Changes = { jobs: [], ids: [], leased: [], skipped: [] }
  const send = (requests: Iterable<Request> | AsyncIterable<Request>): Promise<void> =>
    sendAll(client, verb, queue, requests, changes)
  const state = options.diverged === true ? 'diverged' : 'dead'
  let hasDamaged = false
  if (words.length > 0) await withNamedJobs(client, { queue, words, number }, (jobs) => send(requestsFor(jobs)))
  else if (group !== undefined) await send(await confirmGroup(client, queue, group, verb, yes))
  else {
    const { jobs: found } = await readJobs(client, { queue, state, limit: Number.POSITIVE_INFINITY })
    const wanted = dead === true && verb === 'retry' ? await withoutDamaged(client, queue, found) : found
    const parts = inParts(wanted.map(({ n }) => n)).map((jobs) => ({ jobs }))
    hasDamaged = wanted.length < found.length
    await send(dead === true ? stillDead(client, queue, parts) : parts)
  }
  const { jobs, ids, leased, skipped } = changes
  if (skipped.length > 0) {
    sayWhySkipped(skipped, await findUnconverted(client, queue, skipped[0]!))
    await sayRemedy(client, queue, { n: skipped[0]! })
  }
  const count = jobs.length + ids.length
  if (json === true) printJson({ jobs, ...nonEmpty({ ids, leased, skipped }) })
  else if (count === 0)
    say(`queue ${quotedName(queue)} has no ${hasDamaged || skipped.length > 0 ? 'other ' : ''}${state} jobs`)
  else {
    const subject = count > 1 ? `${count} jobs` : describeJob(ids.length > 0 ? { id: ids[0]! } : { n: jobs[0]! })
    print(`${subject} ${OUTCOMES[verb]}${leased.length > 0 ? ' again' : ''}`)
  }
}

const nonEmpty = (lists: Record<string, unknown[]>): Record<string, unknown[]> =>
  Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0))

const inParts = <Item>(items: Item[], size = LIMITS.leaseJobs): Item[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size))

const requestsFor = (jobs: NamedJob[]): Request[] =>
  inParts(jobs).map((part) =>
    part[0]!.id === undefined ? { jobs: part.map(({ n }) => n!) } : { ids: part.map(({ id }) => id!) },
  )

async function sendAll(
  client: Client,
  verb: Verb,
  queue: string,
  requests: Iterable<Request> | AsyncIterable<Request>,
  changes: Changes,
): Promise<void> {
  for await (const request of requests) {
    const { leased = [], skipped = [] } = await sendOne(client, verb, queue, request).catch(async (error) => {
      const named = 'ids' in request ? request.ids.map((id) => ({ id })) : request.jobs.map((n) => ({ n }))
      if (error instanceof CallError && error.reason === 'final' && named.length === 1)
        await sayRemedy(client, queue, named[0]!)
      const count = changes.jobs.length + changes.ids.length
      if (count > 0) say(`the first ${count} jobs ${OUTCOMES[verb]}; the error concerns the others`)
      throw error
    })
    if ('ids' in request) changes.ids.push(...request.ids)
    else changes.jobs.push(...request.jobs.filter((n) => !skipped.includes(n)))
    for (const n of leased)
      say(`job ${n} or one of its steps was running — its worker is told to stop, but it may have had effects`)
    changes.leased.push(...leased)
    changes.skipped.push(...skipped)
  }
}

/** Only the requests of `--dead` and `--group` have `dead_since`. */
const sendOne = (client: Client, verb: Verb, queue: string, request: Request): Promise<Reply> =>
  verb === 'retry' && 'dead_since' in request
    ? client.call('queue.retry', { queue, ...request, skip_final: true })
    : client.call(`queue.${verb}`, { queue, ...request })

/** The unconverted queue that keeps a dead job from being retried: that of its parent, or its own. */
async function findUnconverted(client: Client, queue: string, n: number): Promise<string | undefined> {
  // The key may lack the right to read this queue.
  const job = await client.call('queue.job', { queue, n, content: true }).catch(() => null)
  const names = [queue.normalize(), job?.item?.parent_queue]
  const { queues } = await readTroubles(client)
  return queues.find((one) => names.includes(one.queue) && one.troubles.some(({ kind }) => kind === 'unconverted'))
    ?.queue
}

function sayWhySkipped(skipped: number[], unconverted: string | undefined): void {
  const more = skipped.length > MAX_NAMED ? ` and ${skipped.length - MAX_NAMED} more` : ''
  const jobs =
    skipped.length === 1 ? `job ${skipped[0]} stays` : `jobs ${skipped.slice(0, MAX_NAMED).join(', ')}${more} stay`
  const why =
    unconverted === undefined
      ? 'a workflow or parent job has gone on from the failure, or must repeat it itself'
      : `queue ${quotedName(unconverted)} is unconverted, and ${commandName()} doctor says what to do`
  say(`${jobs} dead — ${why}`)
}

/**
 * Prints the command for a dead job whose retry is refused: the retry of the dead workflow whose step it is, or the
 * retry from the failure of a workflow that is nobody's step. It prints nothing if the key may not read the job.
 */
async function sayRemedy(client: Client, queue: string, { n, id }: NamedJob): Promise<void> {
  const job = await client
    .call('queue.job', { queue, n, dedupe: id, content: true, timeline_after: 0 })
    .catch(() => null)
  if (job?.item === undefined) return
  const { parent, parent_queue: parentQueue } = job.item as { parent?: number; parent_queue: string }
  if (parent === undefined) {
    if (job.workflow !== true) return
    const named = await nameOf(client, queue, job.n)
    const rewind = job.timeline?.cause
    const isFinal = (error: unknown): boolean => error instanceof CallError && error.reason === 'final'
    const hasUndone = await client.call('workflow:record', { queue, n: job.n, rewind }).then(() => false, isFinal)
    const drop = commandFor('drop', queue, named)
    if (job.error === DAMAGED) return say(`${describeJob(named)} can only be dropped — ${drop}`)
    if (hasUndone) {
      say(`if the shield of ${describeJob(named)} has undone a charge or booking, start another workflow — ${drop}`)
      const forced = commandFor('retry', queue, named, `${shellOption('--from', 'NAME')} --force`)
      return say(`if it has only tidied up, name the first operation whose effect is gone — ${forced}`)
    }
    const remedy = commandFor('retry', queue, named, shellOption('--from', rewind ?? 'NAME'))
    const purpose = `to repeat the failure of ${describeJob(named)} and all that followed`
    return say(`if it has undone no earlier work: ${purpose} — ${remedy}`)
  }
  const above = await client.call('queue.job', { queue: parentQueue, n: parent }).catch(() => null)
  if (above?.workflow !== true || above.state !== 'dead') return
  const named = await nameOf(client, parentQueue, parent)
  say(`job ${job.n} is a step of a dead workflow, so retry that — ${commandFor('retry', parentQueue, named)}`)
}

/** The retry of a damaged job is refused, which must not keep the other dead jobs from running. */
async function withoutDamaged(client: Client, name: string, dead: OpenJob[]): Promise<OpenJob[]> {
  const others = dead.filter(({ error }) => error !== DAMAGED)
  if (others.length === dead.length) return dead
  // A worker may have reported the same word as its error.
  const view = (await readTroubles(client)).queues.find(({ queue }) => queue === name.normalize())
  if (!view?.troubles.some(({ kind }) => kind === 'damaged_jobs')) return dead
  say(`${dead.length - others.length} damaged jobs stay dead — their messages are lost, so they can only be dropped`)
  return others
}
