/** `compasso queue …`: manages one queue and its open jobs. */

import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { withClient } from '../../cluster/session.ts'
import { misuse } from '../../failure.ts'
import { JSON_OPTION, print, printJson } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'
import { quotedName, shownName } from '../../terminal/queue-names.ts'
import { addCancel } from './cancel.ts'
import { addConvert } from './convert.ts'
import { addDead } from './dead.ts'
import { countOpen, dropAll } from './empty.ts'
import { examples } from './examples.ts'
import { addJobs } from './jobs.ts'
import { addRetryAndDrop } from './retry-drop.ts'
import { addSearch } from './search.ts'
import { addSet } from './set.ts'
import { addSignal } from './signal.ts'

export function addQueue(program: Command): void {
  const queue = program
    .command('queue')
    .description(
      'Create, change, convert, empty, purge or delete a queue; list, search, signal, retry, drop or cancel its jobs.',
    )
    .addHelpText('after', examples('set emails', 'jobs emails --state dead', 'retry emails --dead', 'delete emails'))
  addSet(queue)
  addJobs(queue)
  addSearch(queue)
  addDead(queue)
  addSignal(queue)
  addRetryAndDrop(queue)
  addCancel(queue)
  addConvert(queue)
  addEmpty(queue)
  addPurge(queue)
  addDelete(queue)
}

function addEmpty(queue: Command): void {
  queue
    .command('empty')
    .description('Drop all open jobs of a queue, also the running ones. The queue stays.')
    .argument('<queue>')
    .option('-y, --yes', 'do not ask; required without a terminal')
    .option('--json', 'print JSON: {"dropped": …}')
    .addHelpText('after', examples('empty emails', 'empty emails --yes'))
    .action((name: string, { yes, json }: { yes?: true; json?: true }) =>
      withClient(async (client) => {
        if (yes !== true) await confirmIfOpen(client, name, 'Empty it?', 'dropped')
        const dropped = await dropAll(client, name)
        if (json === true) printJson({ dropped })
        else print(`${dropped} job${dropped === 1 ? '' : 's'} will not run`)
      }),
    )
}

function addPurge(queue: Command): void {
  queue
    .command('purge')
    .description('Drop all jobs of a queue that are not running, in one step.')
    .argument('<queue>')
    .option('-y, --yes', 'do not ask; required without a terminal')
    .option(...JSON_OPTION)
    .addHelpText('after', examples('purge emails', 'purge emails --yes'))
    .action((name: string, { yes, json }: { yes?: true; json?: true }) =>
      withClient(async (client) => {
        if (yes !== true) await confirmIfOpen(client, name, 'Drop those that are not running?', 'dropped')
        const reply = await client.call('queue.purge', { queue: name })
        if (json === true) printJson(reply)
        else print(`queue ${escapeControls(shownName(name))} has been purged`)
      }),
    )
}

const AGAIN = `
A new queue with this name gets only later messages. To remove only the open jobs, use "queue empty".
`

function addDelete(queue: Command): void {
  queue
    .command('delete')
    .description('Delete a queue with its jobs.')
    .argument('<queue>')
    .option('-y, --yes', 'do not ask if it has open jobs; required for that without a terminal')
    .addHelpText('after', AGAIN + examples('delete emails', 'delete emails --yes'))
    .action((name: string, { yes }: { yes?: true }) =>
      withClient(async (client) => {
        if (yes !== true) await confirmIfOpen(client, name, 'Delete it?', 'deleted')
        await client.call('queue.delete', { queue: name })
        print(`queue ${escapeControls(shownName(name))} has been deleted`)
      }),
    )
}

/** Asks only if the queue has open jobs. */
async function confirmIfOpen(
  client: Client,
  name: string,
  question: string,
  verb: 'deleted' | 'dropped',
): Promise<void> {
  const { open, isCounted } = await countOpen(client, name)
  if (open === 0 && (isCounted || verb === 'deleted')) return
  const fact = `queue ${quotedName(name)} has ${isCounted ? '' : 'at least '}${open} open job${open === 1 ? '' : 's'}`
  if (!process.stdin.isTTY) throw misuse(`${fact}, so nothing was ${verb} — add --yes`)
  await confirm(`The ${fact}. ${question}`, `nothing was ${verb}`)
}
