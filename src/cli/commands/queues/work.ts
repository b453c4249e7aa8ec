/** `compasso work`: runs a command for each job of a queue. */

import { type Command, Option } from 'commander'
import { CallError, type Client, type Job, JobError } from '../../../client/client.ts'
import { prepareValue } from '../../../client/large/value.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { parsePayload } from '../../../protocol/msgpack/json-input.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { firstLine } from '../../../protocol/service.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { ChildError, TooMuchOutput } from '../../child/run.ts'
import { Runner } from '../../child/runner.ts'
import { mayRead, ownRights } from '../../cluster/rights.ts'
import { withClient } from '../../cluster/session.ts'
import { say } from '../../terminal/output.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { environmentOf, FINAL } from './progress.ts'
import { refuseStrictSteps } from './upgrade/step.ts'

type Options = { concurrency: number; name?: string; send?: string; waitForQueue?: true }

const HELP = `
The command gets the job's payload as one line of JSON on its standard input, and COMPASSO_QUEUE, COMPASSO_CHANNEL,
COMPASSO_JOB, COMPASSO_ATTEMPT, COMPASSO_ID, COMPASSO_KEY, COMPASSO_LEASE and COMPASSO_META in its environment.
COMPASSO_IS_LAST is 1 in the job's last attempt and 0 before it.
Its standard output is stored as the result, of up to 16 MiB. It may use the command "progress".
If its exit code is not 0, the job is tried again later; with ${FINAL}, it is dead at once.
The command is killed at the queue's time limit, and if the worker dies or loses the job.

After Ctrl-C, the worker finishes its running jobs. A second Ctrl-C releases them to other workers.
Several workers share the load. See docs/guide/jobs.md.

Examples:
  ./compasso work emails -- cat
  ./compasso work emails --concurrency 4 -- ./send.sh
  ./compasso work orders --send invoices -- ./charge.sh
`

export function addWork(program: Command): void {
  program
    .command('work')
    .description('Run a command for each job of a queue: work emails -- ./send.sh.')
    .argument('<queue>')
    .argument('<command...>', 'the program and its arguments, after --')
    .option('-c, --concurrency <number>', 'how many jobs run at the same time', wholeBetween(1, 1000), 1)
    .option('--name <name>', "the worker's name (default: the machine's name and the process id)")
    .option('--send <channel>', 'also publish the output there, exactly once for each job')
    .option('--wait-for-queue', 'wait while the queue does not exist, instead of ending with an error')
    .addOption(new Option('--strict-steps').hideHelp())
    .on('option:strict-steps', refuseStrictSteps)
    .addHelpText('after', HELP)
    .action((queue: string, command: string[], options: Options) =>
      work(queue, command, options).catch(rethrowWithFlag),
    )
}

/** The library's advice for a missing queue names its own option. */
function rethrowWithFlag(error: unknown): never {
  if (!isNoQueue(error)) throw error
  const description = `${error.description.replace(/; queue\.set makes one.*$/, '')}; --wait-for-queue waits for it`
  throw new CallError(error.code, description, false, error.reason)
}

const isNoQueue = (error: unknown): error is CallError => error instanceof CallError && error.reason === 'unknown_queue'

async function work(
  queue: string,
  command: string[],
  { concurrency, name, send, waitForQueue }: Options,
): Promise<void> {
  const runner = new Runner(command, 'job')
  // A wrong name would otherwise show only later, or fail every job.
  await withClient(async (client) => {
    const rights = await ownRights(client)
    if (!waitForQueue && mayRead(rights, queue)) await client.call('queue.jobs', { queue, limit: 1 })
    if (send === undefined) return
    if (mayRead(rights, send)) await client.call('history', { channel: send, limit: 1 })
    if (rights !== null) await checkRightToSend(client, queue, send)
  })
  const handle = async (job: Job): Promise<unknown> => {
    const result = await run(runner, job, environmentOf(queue, job))
    if (send !== undefined && result !== undefined) job.send(send, result, { key: job.key })
    say(`job ${job.n} has ended well`)
    return result
  }
  const onError = (error: unknown, { n, attempt }: Job): void => {
    const what = (error as { final?: boolean }).final === true ? 'is dead' : `has failed in attempt ${attempt}`
    say(`job ${n} ${what}: ${firstLine(error)}`)
  }
  await withClient(
    async (client) => {
      const worker = client.work(queue, { concurrency, name, onError, waitForQueue }, handle)
      say(`waiting for jobs of queue ${quotedName(queue)}; ${commandName()} enqueue adds one`)
      await runner.attend(worker)
    },
    { quiet: true, anonymous: true },
  )
}

/** Rights are checked first, so a request for a lease that cannot exist asks for them without any effect. */
async function checkRightToSend(client: Client, queue: string, channel: string): Promise<void> {
  const request = { queue, lease: Number.MAX_SAFE_INTEGER, released: [1], send: [{ channel, payload: null }] }
  await client.call('queue.finish', request).catch((error: unknown) => {
    if (!(error instanceof CallError && error.code === 'lease_lost') && !isNoQueue(error)) throw error
  })
}

async function run(runner: Runner, job: Job, env: Record<string, string>): Promise<unknown> {
  const { n, attempt, payload, message, signal } = job
  const onStart = (): void => say(`job ${n} begins${attempt > 1 ? `, attempt ${attempt}` : ''}`)
  const warn = (text: string): void => say(`job ${n}: ${text}`)
  try {
    const input = stringify(payload === undefined ? message : payload)
    return storable(await runner.run(input, { env, signal, onStart, warn, isLarge: true }), warn)
  } catch (error) {
    if (!(error instanceof ChildError)) throw error
    const isFinal = error instanceof TooMuchOutput || error.exitCode === FINAL
    // A `JobError` is stored without this program's stack. Only a plain error is left out after a lost lease.
    throw isFinal || !signal.aborted ? new JobError(error.message, { final: isFinal }) : new Error(error.message)
  }
}

/** The command has done its work, so it must not run again because of its output. @throws {JobError} */
function storable(output: unknown, warn: (text: string) => void): unknown {
  let result = output
  let flaw: string | undefined
  try {
    if (output instanceof Payload) result = parsePayload(output.text, 'the output')
  } catch (error) {
    flaw = firstLine(error)
    // JSON that cannot be a payload, as with a very long number, is stored as text.
    result = (output as Payload).text
  }
  try {
    if (result !== undefined) prepareValue(result, 'its output')
  } catch (error) {
    throw error instanceof CallError
      ? new JobError(`the command has ended well, but ${error.description}`, { final: true })
      : error
  }
  if (flaw !== undefined) warn(`${flaw}, so it counts as text`)
  return result
}
