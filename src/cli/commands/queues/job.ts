/** `compasso job`: shows a job with all its attempts. */

import { type Command, InvalidArgumentError } from 'commander'
import type { Client, Data } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { showLarge } from '../../../protocol/display/payloads.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { DAMAGED } from '../../../protocol/losses.ts'
import { showPayload } from '../../../protocol/payload/shown.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import { hasLogin, mayRead, ownRights } from '../../cluster/rights.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { JSON_OPTION, print, printJson, printTable } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { describeJob, isJobNumber, type NamedJob, NUMBER_OPTION, nameOf, withNamedJobs } from './ids.ts'
import { readQueue } from './list.ts'
import { describeFailures, describeMissedWaits, printTimeline } from './timeline.ts'
import { describeEvent, describeWait } from './waits.ts'

type Options = { dedupe?: string; number?: true; json?: true }

const MOST_STEPS = 20

const HELP = `
Of a payload or result above 256 KiB, the size and the beginning are shown; --json prints all of it.

Examples:
  ./compasso job emails 813
  ./compasso job orders 'order 17'
  ./compasso job emails --dedupe receipt-1001 --json
`

export function readJobNumber(text: string): number {
  if (isJobNumber(text)) return Number(text)
  throw new InvalidArgumentError("it must be a job's number, as enqueue prints it.")
}

export function addJob(program: Command): void {
  program
    .command('job')
    .description(
      'Show a job: its state and failures, what it runs or waits for, its payload and result, and its history.',
    )
    .argument('<queue>')
    .argument('[job]', "its number, or a workflow's id")
    .option(...NUMBER_OPTION)
    .option('--dedupe <name>', 'instead of a number: the name that its sender gave it')
    .option(...JSON_OPTION)
    .addHelpText('after', HELP)
    .action((queue: string, word: string | undefined, { dedupe, number, json }: Options) => {
      if ((word === undefined) === (dedupe === undefined)) throw misuse("give either a job's number or --dedupe")
      return withClient(
        async (client) => {
          const details = { queue, content: true, ...(json !== true && { steps_after: 0, timeline_after: 0 }) }
          const read = async ([named]: NamedJob[]) => ({
            givenId: named?.id,
            reply: await client.call('queue.job', { ...details, n: named?.n, dedupe: named?.id ?? dedupe }),
          })
          const { givenId, reply } = await (word === undefined
            ? read([])
            : withNamedJobs(client, { queue, words: [word], number }, read))
          const { item: content, ...job } = reply
          const item = json === true && content?.large !== undefined ? await readFromHistory(client, job) : content
          if (json === true) return printJson({ ...job, key: item?.key, meta: item?.meta, payload: item?.payload })
          const id = job.workflow === true ? (givenId ?? (item?.dedupe as string | undefined)) : undefined
          printHistory(
            id === undefined ? { n: job.n } : { id },
            job,
            item,
            item?.parent === undefined
              ? undefined
              : await nameOf(client, item.parent_queue as string, item.parent as number),
            job.behind !== undefined && (await readQueue(client, queue))?.serial === true,
            await describeFailures(client, job),
          )
        },
        { whole: json === true },
      )
    })
}

/** The client fetches the pieces of a large payload for `history`, but not for `queue.job`. */
async function readFromHistory(client: Client, { n, channel }: JobHistory): Promise<Data | undefined> {
  if (!hasLogin() && !mayRead(await ownRights(client), channel)) return undefined
  try {
    const { items } = await client.call('history', { channel, before: n + 1, limit: 1 })
    return items.find((item) => item.n === n)
  } catch (error) {
    if (error instanceof CallError && error.reason === 'no_right') return undefined
    throw error
  }
}

function describeState(
  { state, attempt, due, since, until, worker, behind, parked, diverged, cancelled }: JobHistory,
  isSerial: boolean,
): string {
  if (cancelled === true) return 'cancelled'
  if (diverged === true)
    return `diverged, and waits for a retry, which ${due === undefined ? 'does not come by itself' : `comes by itself at ${timeOf(due)}`}`
  if (parked !== undefined) return `parked since ${timeOf(parked)}`
  if (due === NEVER) return 'kept until its queue is converted'
  const by = worker === undefined ? '' : ` to ${escapeControls(worker)}`
  const waits =
    behind === undefined
      ? ''
      : ` behind job ${behind}, which ${isSerial ? 'is first in this serial queue' : 'has the same key'}`
  const from = since === undefined ? '' : `, since ${timeOf(since)}`
  const detail = state === 'leased' ? `${by} until ${timeOf(until)}, in attempt ${attempt}${from}` : waits
  return `${state}${state === 'delayed' ? ` until ${timeOf(due)}` : detail}`
}

const whyNoPayload = ({ history }: JobHistory): string =>
  history.some(({ error }) => error === DAMAGED)
    ? 'damage to a file has destroyed it; `compasso damage` says what was lost'
    : 'a retention policy has removed it from the history; a worker still gets it while the job is open'

function printHistory(
  named: NamedJob,
  job: JobHistory,
  item: Data | undefined,
  parent: NamedJob | undefined,
  isSerial: boolean,
  failures: string[],
): void {
  const { result, large, progress, steps, history, timeline } = job
  print(`${describeJob(named)}${named.id === undefined ? '' : ` (job ${job.n})`} is ${describeState(job, isSerial)}`)
  if (job.error !== undefined && (job.state === 'dead' || job.diverged === true))
    print(`error: ${escapeControls(job.error)}`)
  for (const line of failures) print(escapeControls(line))
  if (timeline?.cancelling === true) print('it is cancelled, and ends when it has cleaned up')
  for (const { name, attempt, since } of job.running ?? [])
    print(escapeControls(`under way: run ${JSON.stringify(name)}, in attempt ${attempt}, since ${timeOf(since)}`))
  for (const wait of job.waits_for ?? []) print(`waits for: ${escapeControls(describeWait(wait))}`)
  for (const line of describeMissedWaits(job)) print(escapeControls(line))
  if (job.key_held_until !== undefined) print(`its key is held until ${timeOf(job.key_held_until)}, by a postponement`)
  if (item !== undefined) print(`payload: ${escapeControls(showPayload(item) ?? stringify(item.message))}`)
  else print(`payload: ${whyNoPayload(job)}`)
  if (item?.key !== undefined) print(`key: ${escapeControls(item.key as string)}`)
  if (parent !== undefined)
    print(`parent: ${describeJob(parent)} of ${escapeControls(shownName(item!.parent_queue as string))}`)
  if (item?.priority !== undefined) print(`priority: ${item.priority}`)
  if (item?.meta !== undefined) print(`meta: ${stringify(item.meta)}`)
  if (progress !== undefined) print(`progress: ${stringify(progress)}`)
  if (result !== undefined) print(`result: ${stringify(result)}`)
  if (large !== undefined) print(`result: ${escapeControls(showLarge(large))}`)
  const others = steps?.found.filter(({ n }) => !timeline?.failed_steps?.some((failed) => failed.n === n)) ?? []
  for (const step of others.slice(0, MOST_STEPS))
    print(
      escapeControls(
        `step: job ${step.n} of ${shownName(step.queue)}${step.name === undefined ? '' : `, ${step.name}`}`,
      ),
    )
  if (steps?.found.length && (steps.more || others.length > MOST_STEPS)) print('the console lists any further steps')
  if (timeline !== undefined) printTimeline(timeline)
  if (history.length === 0) return
  print('')
  printTable(
    ['attempt', 'outcome', 'time', 'worker', 'error'],
    history.map((one) => [
      String(one.attempt ?? ''),
      describeEvent(one),
      timeOf(one.timestamp),
      one.worker ?? '',
      one.error ?? '',
    ]),
  )
  const { stack } = history.findLast(({ error }) => error !== undefined) ?? {}
  if (stack === undefined) return
  print('\nthe stack of the last error:')
  for (const frame of stack.split('\n')) print(`  ${escapeControls(frame)}`)
}
