/** `compasso queue convert`: turns a plain queue into a queue of workflows. */
import type { Command } from 'commander'
import { escapeControls } from '../../../platform/text/controls.ts'
import { withClient } from '../../cluster/session.ts'
import { JSON_OPTION, print, printJson, say } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { examples } from './examples.ts'

const HELP = `
Stop the queue's workers first. Its open jobs keep their steps, waits and signals, and a job's dedupe name becomes its
id. Afterwards, only the workers of client.workflow get its jobs. This cannot be undone.
See docs/reference/converting.md.
`

export function addConvert(queue: Command): void {
  queue
    .command('convert')
    .description('Turn a plain queue into a queue of workflows, with all its open jobs.')
    .argument('<queue>')
    .option(...JSON_OPTION)
    .addHelpText('after', HELP + examples('convert orders'))
    .action((name: string, { json }: { json?: true }) =>
      withClient(async (client) => {
        const reply = await client.call('queue:convert', { queue: name })
        if (json === true) return printJson(reply)
        const subject = `queue ${escapeControls(shownName(name))}`
        if (reply.existed) return print(`${subject} has workflows already`)
        print(`${subject} now has workflows`)
        say('start its workers with client.workflow in place of client.queue')
      }),
    )
}
