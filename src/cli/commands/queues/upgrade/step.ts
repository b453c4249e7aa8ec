/**
 * Names the upgrade step to a script that runs `compasso step`, or `compasso work --strict-steps`. No help lists them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { withClient } from '../../../cluster/session.ts'
import { Failure, misuse } from '../../../failure.ts'
import { say } from '../../../terminal/output.ts'
import { FINAL, ownJob } from '../progress.ts'

/** A worker ends the command of a dead job within seconds. */
const UNTIL_ENDED_MS = 60_000

const describeRemoval = (subject: string): string =>
  `${subject} was removed, because only workflows have steps. In a script, write ` +
  `compasso enqueue QUEUE PAYLOAD --id "NAME-$COMPASSO_ID" --wait. If the queue has open jobs with steps, stop its ` +
  'workers, run "compasso queue convert NAME", and finish them with client.workflow'

export function refuseStrictSteps(): never {
  throw misuse(describeRemoval('--strict-steps'))
}

/** The job is dead at once. The script gets no exit code, which it would take for the failure of a step. */
export async function refuseStep(): Promise<never> {
  const error = describeRemoval('compasso step')
  if (!process.env.COMPASSO_LEASE) throw misuse(error)
  const { queue, n, lease } = ownJob()
  say(error)
  const request = { queue, lease, failed: [{ n, error, final: true }] }
  // A refusal means that the attempt has ended in another way, as by a second step of the script.
  await withClient((client) => client.call('queue.finish', request, { deadlineMs: Number.POSITIVE_INFINITY }), {
    quiet: true,
    anonymous: true,
  }).catch(() => {})
  await sleep(UNTIL_ENDED_MS)
  throw new Failure(error, FINAL)
}
