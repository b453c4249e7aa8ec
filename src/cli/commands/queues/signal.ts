/** `compasso queue signal`: sends the value that a handler awaits with `job.waitFor`. */
import type { Command } from 'commander'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { withClient } from '../../cluster/session.ts'
import { print, printJson } from '../../terminal/output.ts'
import { onlyPayloadOfInput, readPayload } from '../../terminal/payloads.ts'
import { readJobNumber } from './job.ts'
import { explainOlderServer } from './search.ts'

const HELP = `
The value is JSON of up to ${LIMITS.waits.valueBytes / 1024} KiB, so a text needs its own quotes.
An early signal is kept. Only the first value of a name counts, so the command is safe to repeat.
See docs/guide/waiting.md.

Examples:
  ./compasso queue signal orders 813 paid
  ./compasso queue signal orders 813 approval '{"by": "ana"}'
  ./compasso queue signal orders 813 approval - < decision.json
`

export function addSignal(queue: Command): void {
  queue
    .command('signal')
    .description('Send a signal to an open job, whose handler awaits it with job.waitFor.')
    .argument('<queue>')
    .argument('<job>', 'its number', readJobNumber)
    .argument('<name>', "the signal's name")
    .argument('[value]', 'a JSON value, or - for the one on standard input (default: null)')
    .option('--json', 'print JSON: {"duplicate": …}')
    .addHelpText('after', HELP)
    .action(signal)
}

async function signal(
  queue: string,
  n: number,
  name: string,
  typed: string | undefined,
  { json }: { json?: true },
): Promise<void> {
  const value = typed === '-' ? await onlyPayloadOfInput() : readPayload(typed ?? 'null', 'the value')
  const { duplicate } = await withClient((client) =>
    client.call('queue:signal', { queue, n, name, value }).catch(explainOlderServer),
  )
  const named = `signal ${escapeControls(quote(name))}`
  if (json === true) printJson({ duplicate })
  else if (duplicate) print(`job ${n} had ${named} already, and keeps its first value`)
  else print(`job ${n} has ${named}${typed === undefined ? ', without a value' : ''}`)
}
