/** `compasso progress`, for a command that `compasso work` runs, and the environment that names that command's job. */

import type { Command } from 'commander'
import type { Job } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { stringify } from '../../../protocol/payload/text.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { readPayload } from '../../terminal/payloads.ts'

/** EX_DATAERR of sysexits.h: the input is wrong, so another attempt would not help. */
export const FINAL = 65

export const environmentOf = (queue: string, job: Job): Record<string, string> => ({
  COMPASSO_QUEUE: queue,
  COMPASSO_CHANNEL: job.channel,
  COMPASSO_JOB: String(job.n),
  COMPASSO_ATTEMPT: String(job.attempt),
  COMPASSO_IS_LAST: String(Number(job.isLast)),
  COMPASSO_ID: job.id,
  COMPASSO_KEY: job.key ?? '',
  COMPASSO_LEASE: String(job.lease),
  COMPASSO_META: stringify(job.meta ?? {}),
})

export function ownJob(): Pick<Job, 'channel' | 'n' | 'lease'> & { queue: string } {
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

export function addProgress(program: Command): void {
  program
    .command('progress')
    .description('Report the progress of the running job.')
    .argument('<value>', 'a JSON value')
    .addHelpText('after', PROGRESS_HELP)
    .action(progress)
}

async function progress(typed: string): Promise<void> {
  const { queue, n, lease } = ownJob()
  const value: unknown = JSON.parse(readPayload(typed, 'the value').text)
  await withClient((client) => client.call('queue.extend', { queue, lease, progress: [{ n, value }] }))
}
