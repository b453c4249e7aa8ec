/** `compasso queue search`: finds jobs by a text. It prints each as it is found, so Ctrl-C loses none. */
import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import type { FoundJob, FoundPage } from '../../../services/queues/view.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { withClient } from '../../cluster/session.ts'
import { print, printJsonLine, say, untilPrinted } from '../../terminal/output.ts'
import { createProgress } from '../../terminal/progress.ts'
import { quotedName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { describeJob } from './ids.ts'

const LARGE = 'of a payload above 256 KiB, only the first 200 characters are searched'

const HELP = `
The search covers open and finished jobs, and ignores case, accents and JSON escapes. Ctrl-C stops it. Of a payload
above 256 KiB, only the first 200 characters are searched.

Examples:
  ./compasso queue search emails ana@example.com
  ./compasso queue search emails "timed out" --json
`

type Options = { limit: number; json?: true }

export function addSearch(queue: Command): void {
  queue
    .command('search')
    .description('Find jobs by a text in their payload, key, dedupe, meta or errors, newest first.')
    .argument('<queue>')
    .argument('<text>')
    .option('-n, --limit <number>', 'the maximum number of jobs', wholeBetween(1, 1_000_000), 50)
    .option('--json', 'print one line of JSON for each job')
    .addHelpText('after', HELP)
    .action((name: string, text: string, options: Options) => withClient((client) => run(client, name, text, options)))
}

async function run(client: Client, queue: string, text: string, { limit, json }: Options): Promise<void> {
  const progress = createProgress('searching', 1)
  const printed = new Set<number>()
  let page: FoundPage = { jobs: [], next: null, searched: 0 }
  let isCut = false
  try {
    do {
      const { next: before, searched } = page
      page = await client.call('queue:search', { queue, text, before })
      const jobs = page.jobs.filter(({ n }) => !printed.has(n))
      isCut = printed.size + jobs.length > limit
      for (const job of jobs.slice(0, limit - printed.size)) {
        progress.end()
        printed.add(job.n)
        if (json === true) printJsonLine(job)
        else printJob(job)
      }
      progress.add(page.searched - searched)
      await untilPrinted()
    } while (page.next !== null && printed.size < limit)
  } finally {
    progress.end()
  }
  if (isCut || page.next !== null) say('there may be more — raise --limit')
  else if (printed.size === 0) say(`no job of queue ${quotedName(queue)} has ${quote(text)} — ${LARGE}`)
}

function printJob({ n, id, state, timestamp, preview, error }: FoundJob): void {
  const job = describeJob(id === undefined ? { n } : { id })
  print(`${job}  ${state.padEnd('waiting'.length)}  ${timeOf(timestamp)}  ${escapeControls(preview)}`)
  if (error !== undefined) print(`  error: ${escapeControls(error)}`)
}
