/** `compasso queue retry --from`: shows what a workflow would forget, asks, and retries it from there. */
import { CallError, type Client } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import type { RecordEntry, RecordPage } from '../../../protocol/records.ts'
import { print, printJson, say, tableOf } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'
import { describeJob, type NamedJob, withNamedJobs } from './ids.ts'
import { describeStep } from './timeline.ts'

type Options = { from: string; force?: true; number?: true; yes?: true; json?: true }

async function readForgotten(
  client: Client,
  queue: string,
  job: NamedJob,
  { from: rewind, force }: Options,
): Promise<RecordEntry[]> {
  const entries: RecordEntry[] = []
  for (let from: number | null = 0; from !== null;) {
    const page: RecordPage = await client.call('workflow:record', { queue, ...job, rewind, force, from })
    entries.push(...page.entries.map(({ result: _, large: __, ...entry }) => entry))
    from = page.next
  }
  return entries
}

function labelOf({ kind, name, queue, n }: RecordEntry): string {
  if (queue !== undefined) return describeStep({ queue, n: n!, ...(name !== undefined && { name }) })
  return `${kind === 'signal' ? 'wait for' : kind}${name === undefined ? '' : ` ${JSON.stringify(name)}`}`
}

const hasHadEffect = ({ kind, state }: RecordEntry): boolean => state === 'done' && (kind === 'run' || kind === 'step')

function stateOf(entry: RecordEntry): string {
  const { kind, state, error } = entry
  if (hasHadEffect(entry)) return 'DONE, and not undone'
  if (kind === 'signal' && state === 'done') return 'has had its signal, and will need a new one'
  if (kind === 'step' && state === 'open') return 'open, and will be dropped'
  if (error !== undefined) return `failed: ${error}`
  return state === 'timeout' ? 'timed out' : state
}

function show(job: NamedJob, entries: RecordEntry[]): void {
  say(`${describeJob(job)} forgets these, and runs each again if its code gets there:`)
  const doneFirst = entries.toSorted((a, b) => Number(hasHadEffect(b)) - Number(hasHadEffect(a)))
  const rows = doneFirst.map((entry) => [labelOf(entry), stateOf(entry)])
  process.stderr.write(`${tableOf(['operation', 'so far'], rows).join('\n')}\n`)
  const done = entries.filter(hasHadEffect).length
  if (done > 0)
    say(
      `${done} of them ${done === 1 ? 'was' : 'were'} done — the effects are not undone, and may happen a second time`,
    )
  say('all other operations stay done — if one of the above has undone any of them, do not go on')
}

export async function retryFrom(client: Client, queue: string, word: string, options: Options): Promise<void> {
  const { from, force, number, yes, json } = options
  await withNamedJobs(client, { queue, words: [word], number }, async ([job]) => {
    const entries = await readForgotten(client, queue, job!, options).catch((error: unknown) => {
      // A key may have the right to retry a workflow, but not to read it.
      if (yes === true && error instanceof CallError && error.reason === 'no_right') return undefined
      throw error
    })
    if (entries !== undefined) show(job!, entries)
    if (yes !== true) await confirm(`Retry it from ${escapeControls(quote(from))}?`, 'nothing was changed')
    await client.call('workflow:rewind', { queue, ...job, from, force })
    if (json !== true) return print(`${describeJob(job!)} will run again from ${escapeControls(quote(from))}`)
    printJson({ ...(job!.id === undefined ? { jobs: [job!.n] } : { jobs: [], ids: [job!.id] }), forgotten: entries })
  })
}
