/** `compasso queue signal`: sends the value that a handler awaits with `job.waitFor`. */
import type { Command } from 'commander'
import { CallError, type Client } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Payload } from '../../../protocol/payload/payload.ts'
import type { JobHistory } from '../../../services/queues/reads/job-history.ts'
import { withClient } from '../../cluster/session.ts'
import { Failure, misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { onlyPayloadOfInput, readPayload } from '../../terminal/payloads.ts'
import { describeJob, type NamedJob, NUMBER_OPTION, withNamedJobs } from './ids.ts'

const HELP = `
The value is JSON of up to ${LIMITS.waits.valueBytes / 1024} KiB, so a text needs its own quotes.
An early signal is kept. Each wait of a workflow takes one signal, so only --dedupe makes the command safe to repeat.
After a wait has timed out, its signal is refused until the workflow waits for that name again.
See docs/guide/waiting.md.

Examples:
  ./compasso queue signal orders 'order 17' paid --dedupe payment-5
  ./compasso queue signal orders 'order 17' approval '{"by": "ana"}'
  ./compasso queue signal orders 'order 17' approval - < decision.json
`

/** Words that are certainly no JSON, and are safe to show between a shell's quotes. */
const BARE_TEXT = /^(?!(true|false|null) *$)\p{L}[\p{L}\d @._-]{0,60}$/iu

export function addSignal(queue: Command): void {
  queue
    .command('signal')
    .description('Send a signal to a workflow, which awaits it with job.waitFor.')
    .argument('<queue>')
    .argument('<job>', "its number, or a workflow's id")
    .argument('<name>', "the signal's name")
    .argument('[value]', 'a JSON value, or - for the one on standard input (default: null)')
    .option(...NUMBER_OPTION)
    .option('--dedupe <name>', 'for a workflow: ignore the signal if it has had one with this name')
    .option('--json', 'print JSON: {"duplicate": …}, with "taken" for a workflow')
    .addHelpText('after', HELP)
    .action(signal)
}

async function signal(
  queue: string,
  word: string,
  name: string,
  typed: string | undefined,
  { json, dedupe, number }: { json?: true; dedupe?: string; number?: true },
): Promise<void> {
  const value = await readValue(typed)
  const { target, job, reply } = await withClient((client) =>
    withNamedJobs(client, { queue, words: [word], number }, ([job]) =>
      send(client, job!, { queue, name, value, dedupe }),
    ),
  )
  const { duplicate, taken } = reply
  const subject = describeJob(target)
  if (json === true) printJson({ duplicate, ...(taken !== undefined && { taken }) })
  else if (duplicate) print(`${subject} had ${named(name)} already, and keeps its first value`)
  else print(`${subject} has ${named(name)}${typed === undefined ? ', without a value' : ''}`)
  if (taken === false && !duplicate) say('no wait has taken it yet, so it is kept for the next wait of that name')
  if (job !== null) sayIfNotWoken(job, name)
}

async function send(
  client: Client,
  target: NamedJob,
  fields: { queue: string; name: string; value: Payload; dedupe: string | undefined },
) {
  const [job, reply] = await Promise.all([
    // Only for a note. A key may have the right to signal a job, but not to read it.
    client.call('queue.job', { queue: fields.queue, n: target.n, dedupe: target.id }).catch(() => null),
    client.call('queue:signal', { ...fields, ...target }).catch(explainLateness),
  ])
  return { target, job, reply }
}

function explainLateness(error: unknown): never {
  if (!(error instanceof CallError && error.code === 'expired')) throw error
  throw new Failure(
    `${error.description} — the signal was not stored, so that it cannot answer a later wait; send it again when the workflow waits for that name anew`,
  )
}

async function readValue(typed = 'null'): Promise<Payload> {
  if (typed === '-') return onlyPayloadOfInput()
  if (BARE_TEXT.test(typed)) throw misuse(`the value is not valid JSON — a text needs its own quotes: '"${typed}"'`)
  return readPayload(typed, 'the value')
}

/** Every open job accepts every signal, so a misspelt or late one would look like a success. */
function sayIfNotWoken({ state, waits_for: waits = [] }: Pick<JobHistory, 'state' | 'waits_for'>, name: string): void {
  const awaited = waits.filter(({ kind }) => kind === 'signal').map((wait) => wait.name ?? '')
  const awaitsOthers = awaited.length > 0 && !awaited.includes(name)
  if (state === 'dead') say('the job is dead, so it gets the signal only after "queue retry"')
  else if (awaitsOthers) say(`the job still waits for ${awaited.map(named).join(', ')}`)
}

function named(name: string): string {
  return `signal ${escapeControls(quote(name))}`
}
