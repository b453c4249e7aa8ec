/** `compasso enqueue`: adds a job, or one for each JSON value on standard input. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Client } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { type Data, isMap, parseJson } from '../../../protocol/envelope.ts'
import { type ExtensionOptions, SENDER_EXTENSIONS } from '../../../protocol/job-fields.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { findRounded } from '../../../protocol/msgpack/json-input.ts'
import type { Payload } from '../../../protocol/payload/payload.ts'
import { readTime } from '../../../protocol/time.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { DEADLINE_OPTION, ID_OPTION, inMs, newId, undecided } from '../../cluster/repeat.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { print, printJsonLine, say } from '../../terminal/output.ts'
import { payloadsOfInput, readPayload } from '../../terminal/payloads.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { readQueues, requireRightToRead } from './list.ts'
import { asMs } from './set.ts'

type Options = {
  key?: string
  delay?: number
  due?: Date
  cancelAfter?: number
  dedupe?: string
  dedupeUntil?: 'taken' | 'closed'
  priority?: number
  meta?: Data
  together?: true
  wait?: true
  id?: string
  deadline?: number
  json?: true
} & ExtensionOptions

const HELP = `
It prints the job's number once the job is on the disks of a majority of the servers. The payload is JSON, so a text
needs its own quotes. Without a payload, each JSON value on standard input is a job. A payload may have 16 MiB.

--due also takes '2027-01-31 9:00 PM', or 2027-01-31 for the start of that day. A local time that daylight saving skips
or repeats needs a zone. See docs/guide/jobs.md.

Examples:
  ./compasso enqueue emails '{"to": "ana@example.com"}'
  ./compasso enqueue emails '"hello"' --wait
  ./compasso enqueue emails '{"to": "rui"}' --key customer-42 --delay 60 --dedupe receipt-1001
  ./compasso enqueue index 17 --delay 5 --dedupe page-17 --dedupe-until taken
  ./compasso enqueue emails < jobs.jsonl
  ./compasso enqueue transfers --together < jobs.jsonl
`

export function addEnqueue(program: Command): void {
  const command = program
    .command('enqueue')
    .description('Add a job to the queues of a channel.')
    .argument('<channel>', 'a channel that has a queue; usually both have the same name')
    .argument('[payload]', 'a JSON value (default: the values on standard input)')
    .option('--key <key>', 'jobs with the same key run one at a time, in order')
    .option(
      '--delay <seconds>',
      'how long the job waits before it can run, such as 90 or 5m',
      secondsBetween(0, LIMITS.delayMs / 1000),
    )
    .option('--due <time>', 'when the job becomes due, such as 2027-01-31T09:00 (local, unless it has a zone)', readDue)
    .option(
      '--cancel-after <seconds>',
      "a workflow's deadline: cancel it unless it has ended by then, such as 90 or 2h",
      secondsBetween(0, LIMITS.delayMs / 1000),
    )
    .option('--dedupe <name>', 'refuse the job if the channel has one with this name')
    .addOption(
      new Option('--dedupe-until <event>', 'free the name when the job is taken, or done or dropped').choices([
        'taken',
        'closed',
      ]),
    )
    .option('--priority <0-255>', 'a job with a higher priority is handed out first', wholeBetween(0, LIMITS.priority))
    .option('--meta <json>', 'a JSON object to store beside the payload', readMeta)
  for (const { name, max, description } of SENDER_EXTENSIONS)
    command.option(`--${name.replaceAll('_', '-')} <number>`, description, wholeBetween(0, max))
  command
    .addOption(new Option('--together', `add all jobs or none; at most ${LIMITS.leaseJobs}`).conflicts('dedupe'))
    .option('--wait', 'wait until the job is done, and print its result')
    .option(...ID_OPTION)
    .option(...DEADLINE_OPTION)
    .option('--json', 'print a line of JSON for each job')
    .addHelpText('after', HELP)
    .action(enqueue)
}

function readDue(text: string): Date {
  const due = readTime(text, true)
  if (typeof due === 'number') return new Date(due)
  throw new InvalidArgumentError(
    `it must be a time such as 2027-01-31T09:00, but ${due.why}; --delay takes a duration.`,
  )
}

function readMeta(text: string): Data {
  const meta = parseJson(text)
  if (!isMap(meta)) throw new InvalidArgumentError(`it must be a JSON object, such as '{"trace": "4bf9"}'.`)
  const rounded = findRounded(text, 'it')
  if (rounded !== null) throw new InvalidArgumentError(`${rounded}.`)
  return meta
}

async function enqueue(channel: string, typed: string | undefined, options: Options): Promise<void> {
  const { key, delay, due, dedupe, priority, meta, together, wait, id = newId(), deadline, json } = options
  if (options.dedupeUntil !== undefined && dedupe === undefined) throw misuse('--dedupe-until needs --dedupe')
  const isTyped = typed !== undefined && typed !== '-'
  const none = misuse('there is no payload — give one, or JSON on standard input')
  if (!isTyped && process.stdin.isTTY) throw none
  const payloads: Iterable<Payload> | AsyncIterable<Payload> = isTyped ? [readPayload(typed)] : payloadsOfInput('job')
  const extensions = Object.fromEntries(SENDER_EXTENSIONS.map(({ field, name }) => [name, (options as Data)[field]]))
  await withClient(async (client) => {
    const queue = wait === true ? await queueOf(client, channel) : ''
    const numbers: number[] = []
    const send = async (data: Data): Promise<void> => {
      const call = { id: numbers.length === 0 ? id : `${id}#${numbers.length + 1}`, deadlineMs: inMs(deadline) }
      const reply = await client.call('enqueue', { channel, ...data }, call)
      for (const n of reply.ns ?? [reply.n]) {
        numbers.push(n)
        if (wait !== true) print(json === true ? JSON.stringify({ n }) : String(n))
      }
    }
    try {
      const jobs: Data[] = []
      for await (const payload of payloads) {
        const job = {
          payload,
          key,
          delay_ms: asMs(delay),
          due,
          deadline_ms: asMs(options.cancelAfter),
          dedupe,
          dedupe_until: options.dedupeUntil,
          priority,
          meta,
          ...extensions,
        }
        if (!together) await send(job)
        else if (jobs.push(job) > LIMITS.leaseJobs)
          throw misuse(`--together takes at most ${LIMITS.leaseJobs} jobs, so none was added`)
      }
      if (jobs.length > 0) await send({ jobs })
    } catch (error) {
      if (numbers.length > 0) say(`stopped at job ${numbers.length + 1} of the input; those before it are in the queue`)
      throw error instanceof CallError && error.retriable ? undecided(error, 'the job may still appear', id) : error
    }
    if (numbers.length === 0) throw none
    if (wait === true) await printResults(client, queue, numbers, json === true)
  })
}

/** The queue whose result to wait for. It is chosen before anything is sent. */
async function queueOf(client: Client, channel: string): Promise<string> {
  const { queues } = await readQueues(client)
  const names = queues.filter((one) => one.channel.normalize() === channel.normalize()).map(({ queue }) => queue)
  if (names.length === 0) await requireRightToRead(client, channel)
  if (names.length === 0 || names.includes(channel.normalize())) return channel
  if (names.length === 1) return names[0]!
  const why = `channel ${quotedName(channel)} has ${names.length} queues, so there is no single result; nothing was sent`
  throw misuse(`${why} — leave out --wait`)
}

const NOTICE_AFTER_MS = 2000

async function printResults(client: Client, queue: string, numbers: readonly number[], json: boolean): Promise<void> {
  for (const n of numbers) {
    const timer = setTimeout(
      () => say(`waiting until a worker has done job ${n}; Ctrl-C leaves it in the queue`),
      NOTICE_AFTER_MS,
    )
    const result = (await client.result(queue, n).finally(() => clearTimeout(timer))) ?? null
    printJsonLine(json ? { n, result } : result)
  }
}
