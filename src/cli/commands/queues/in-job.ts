/** `compasso progress` and `compasso step`, for a command that `compasso work` runs. Its environment names the job. */
import type { Command } from 'commander'
import type { Job } from '../../../client/client.ts'
import type { Requests } from '../../../client/requests.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { printJsonLine } from '../../terminal/output.ts'
import { onlyPayloadOfInput, readPayload } from '../../terminal/payloads.ts'

export const environmentOf = (queue: string, job: Job): Record<string, string> => ({
  COMPASSO_QUEUE: queue,
  COMPASSO_CHANNEL: job.channel,
  COMPASSO_JOB: String(job.n),
  COMPASSO_ATTEMPT: String(job.attempt),
  COMPASSO_ID: job.id,
  COMPASSO_KEY: job.key ?? '',
  COMPASSO_LEASE: String(job.lease),
  COMPASSO_META: stringify(job.meta ?? {}),
})

function ownJob(): Pick<Job, 'channel' | 'n' | 'lease'> & { queue: string } {
  const { COMPASSO_QUEUE: queue, COMPASSO_CHANNEL: channel, COMPASSO_JOB: n, COMPASSO_LEASE: lease } = process.env
  if (queue && channel && n && lease) return { queue, channel, n: Number(n), lease: Number(lease) }
  throw misuse(`there is no job here — this works only in a command that ${commandName()} work runs`)
}

const PROGRESS_HELP = `
It works in a command that "work" runs. "job" and the console show the newest value.

Examples:
  ./compasso progress 40
  ./compasso progress '{"pages": 12, "of": 30}'
`

const STEP_HELP = `
It works in a command that "work" runs. It adds a job to the queue, waits for it, and prints its result as JSON.
The next attempt of the same job finds the step by its name, so a finished step never runs again.
A name that the job has used gives that step's result, whatever the payload is now.

Examples:
  ./compasso step charge payments '{"cents": 990}'
  ./compasso step fetch downloads '"a.jpg"' | ./compasso step shrink resize -
`

export function addInJob(program: Command): void {
  program
    .command('progress')
    .description('Report how far the running job is.')
    .argument('<value>', 'a JSON value')
    .addHelpText('after', PROGRESS_HELP)
    .action(progress)
  program
    .command('step')
    .description('Run a step of the running job in another queue.')
    .argument('<name>', 'the same in every attempt, and another for each step')
    .argument('<queue>')
    .argument('<payload>', 'a JSON value, or - for the one on standard input')
    .addHelpText('after', STEP_HELP)
    .action(step)
}

async function progress(typed: string): Promise<void> {
  const { queue, n, lease } = ownJob()
  const value: unknown = JSON.parse(readPayload(typed, 'the value').text)
  await withClient((client) => client.call('queue.extend', { queue, lease, progress: [{ n, value }] }))
}

async function step(name: string, queue: string, typed: string): Promise<void> {
  const parent = ownJob()
  const payload = typed === '-' ? await onlyPayloadOfInput() : readPayload(typed)
  const { runStep } = await import('../../../client/queues/steps.ts')
  // The worker ends this process if it loses the job.
  const asked = { name, queue, payload, options: {}, signal: new AbortController().signal }
  const result = await withClient((client) => runStep(client.call as Requests['call'], parent.queue, parent, asked), {
    quiet: true,
    anonymous: true,
  })
  printJsonLine(result ?? null)
}
