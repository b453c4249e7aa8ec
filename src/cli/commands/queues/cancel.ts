/** `compasso queue cancel`: asks a workflow to clean up and end. */
import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { withClient } from '../../cluster/session.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { timeOf } from '../../terminal/reply.ts'
import { examples } from './examples.ts'
import { commandFor, describeJob, type NamedJob, NUMBER_OPTION, withNamedJobs } from './ids.ts'

const HELP = `
Its runs are signalled, its steps are dropped, and then its catch and finally blocks run. "queue drop" cleans nothing up.
A workflow that is dead or has diverged cleans up only when it runs again. A handler is cancelled only once, so drop a
workflow that has caught its cancellation and goes on.
`

export function addCancel(queue: Command): void {
  queue
    .command('cancel')
    .description('Ask a workflow to clean up and end.')
    .argument('<queue>')
    .argument('<workflow>', 'its id')
    .option(...NUMBER_OPTION)
    .option('--json', 'print JSON: {"state": …}, with "diverged" or "cancelled" if it is so')
    .addHelpText('after', HELP + examples("cancel orders 'order 17'"))
    .action((name: string, word: string, { number, json }: { number?: true; json?: true }) =>
      withClient((client) =>
        withNamedJobs(client, { queue: name, words: [word], number }, ([job]) => cancel(client, name, job!, json)),
      ),
    )
}

async function cancel(client: Client, queue: string, target: NamedJob, json: true | undefined): Promise<void> {
  await client.call('workflow:cancel', { queue, ...target })
  // A key may have the right to cancel a workflow, but not to read it.
  const job = await client.call('queue.job', { queue, n: target.n, dedupe: target.id }).catch(() => null)
  const { state, diverged, cancelled, due } = job ?? {}
  if (json === true) printJson({ state, diverged, cancelled })
  else print(`${describeJob(target)} is ${cancelled === true ? 'cancelled' : 'asked to clean up and end'}`)
  const retry = commandFor('retry', queue, target)
  if (state === 'dead') {
    say(`it is dead, so it cleans up only after a retry — ${retry}`)
    say(`if it has cleaned up already, drop it instead — ${commandFor('drop', queue, target)}`)
  } else if (diverged === true) {
    const when = due === undefined ? 'after a retry' : `which is tried at ${timeOf(due)}, or after a retry`
    say(`it has diverged, so it cleans up only with code that follows its record, ${when} — ${retry}`)
  }
}
