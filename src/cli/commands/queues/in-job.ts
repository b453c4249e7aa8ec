/**
 * `compasso progress` and `compasso step`, for a command that `compasso work` runs. Its environment names the job.
 *
 * When a script ends, its worker waits until the steps in the background are stored; on Linux, one that is refused
 * during this wait fails the attempt. Such a step, whose input is /dev/null, does not count as having received its
 * error. A step in another container needs all `COMPASSO_` variables, and is not waited for. One that starts after its
 * parent is done gets no link, and needs `--read` for the parent's queue.
 */

import type { Command } from 'commander'
import type { Requests } from '../../../client/calls/requests.ts'
import type { Job } from '../../../client/client.ts'
import type { CallError } from '../../../client/error.ts'
import type { Attempt } from '../../../client/queues/job.ts'
import type { Parent } from '../../../client/queues/steps/step.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { quote } from '../../../protocol/errors.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { hasOutlivedCommand } from '../../child/processes.ts'
import { noteReceived } from '../../child/received.ts'
import { STEP_TITLES } from '../../child/step-processes.ts'
import { withClient } from '../../cluster/session.ts'
import { Failure, misuse } from '../../failure.ts'
import { printJsonLine, say } from '../../terminal/output.ts'
import { onlyPayloadOfInput, readPayload } from '../../terminal/payloads.ts'

/** EX_DATAERR of sysexits.h: the input is wrong, so another attempt would not help. */
export const FINAL = 65

export const environmentOf = (queue: string, job: Job, strictSteps: boolean): Record<string, string> => ({
  COMPASSO_QUEUE: queue,
  COMPASSO_CHANNEL: job.channel,
  COMPASSO_JOB: String(job.n),
  COMPASSO_ATTEMPT: String(job.attempt),
  COMPASSO_IS_LAST: String(Number(job.isLast)),
  COMPASSO_ID: job.id,
  COMPASSO_KEY: job.key ?? '',
  COMPASSO_LEASE: String(job.lease),
  COMPASSO_META: stringify(job.meta ?? {}),
  COMPASSO_INHERIT: JSON.stringify((job as Attempt).inherit),
  COMPASSO_STRICT_STEPS: String(Number(strictSteps)),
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
If that attempt gives another payload, it gets the stored step's result and a warning; under "work --strict-steps", the
job is dead at once. So it is if it uses a name for two queues, or for two payloads in the attempt that adds the step.
If the step is dead or dropped, the exit code is ${FINAL}; pass it on, as "set -e" does, and the job is dead at once too.

Examples:
  ./compasso step charge payments '{"cents": 990}'
  photo=$(./compasso step fetch downloads '"a.jpg"') && ./compasso step shrink resize "$photo"
`

export function addInJob(program: Command): void {
  program
    .command('progress')
    .description('Report the progress of the running job.')
    .argument('<value>', 'a JSON value')
    .addHelpText('after', PROGRESS_HELP)
    .action(progress)
  program
    .command('step')
    .description('Run a step of the running job in another queue.')
    .argument('<name>', 'a name that is unique within the job, and the same in every attempt')
    .argument('<queue>')
    .argument('<payload>', 'a JSON value, or - for the one on standard input, which may have 16 MiB')
    .addHelpText('after', STEP_HELP)
    .action(step)
}

async function progress(typed: string): Promise<void> {
  const { queue, n, lease } = ownJob()
  const value: unknown = JSON.parse(readPayload(typed, 'the value').text)
  await withClient((client) => client.call('queue.extend', { queue, lease, progress: [{ n, value }] }))
}

async function step(name: string, queue: string, typed: string): Promise<void> {
  const parent: Parent = { ...ownJob(), inherit: JSON.parse(process.env.COMPASSO_INHERIT || 'null') }
  try {
    const payload = typed === '-' ? await onlyPayloadOfInput() : readPayload(typed)
    const result = await runStep(parent, name, queue, payload).catch(async (error) => {
      // The background processes of a command go on when its job is done, and so do their steps.
      if (error.code !== 'lease_lost' || !(await isDone(parent))) throw error
      return runStep({ ...parent, inherit: null }, name, queue, payload)
    })
    printJsonLine(result ?? null)
  } catch (thrown) {
    const error = thrown as StepFailure
    const isUnseen = process.title !== STEP_TITLES.waiting && hasOutlivedCommand()
    if (isUnseen || error.code === 'step_changed' || error.code === 'deadlock') await failParent(parent, error)
    if (thrown instanceof TypeError) throw misuse(thrown.message)
    throw error.final ? new Failure(error.message, FINAL) : error
  }
}

const IN_BACKGROUND = { quiet: true, anonymous: true }

const isDone = ({ queue, n }: Parent): Promise<boolean> =>
  withClient((client) => client.call('queue.job', { queue, n }), IN_BACKGROUND).then(
    ({ state }) => state === 'done',
    () => false,
  )

async function runStep(parent: Parent, name: string, queue: string, payload: unknown): Promise<unknown> {
  process.title = STEP_TITLES.adding
  const { Steps } = await import('../../../client/queues/steps/steps.ts')
  return withClient(
    async (client) => {
      const steps = new Steps(parent, {
        call: client.call as Requests['call'],
        warn: (text, { why, field } = {}) => say(`${text}: ${why ?? `step ${quote(name)}, field ${quote(field)}`}`),
        strictSteps: process.env.COMPASSO_STRICT_STEPS === '1',
      })
      const result = steps.begin(name, queue, payload, {})
      if (await steps.stored()) process.title = STEP_TITLES.waiting
      return result.catch((error: unknown) => {
        noteReceived(process.env.COMPASSO_RECEIVED, steps.received)
        throw error
      })
    },
    { ...IN_BACKGROUND, whole: true },
  )
}

type StepFailure = CallError & { final?: true }

/** A script may ignore an exit code, and its job must not be done then. Its worker ends it when it has lost the job. */
async function failParent({ queue, n, lease }: Parent, { message, final }: StepFailure): Promise<void> {
  const [request, options] = [
    { queue, lease, failed: [{ n, error: message, final }] },
    { deadlineMs: Number.POSITIVE_INFINITY },
  ]
  // A refusal means that the attempt has ended in another way.
  await withClient((client) => client.call('queue.finish', request, options), IN_BACKGROUND).catch(() => {})
}
