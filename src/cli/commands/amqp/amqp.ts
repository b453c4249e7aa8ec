/** `compasso amqp`: lists the active listener's clients and routes, and closes a connection. */

import type { Command } from 'commander'
import { LISTENER_LIMITS } from '../../../amqp/listener/limits.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { wholeBetween } from '../../arguments/numbers.ts'
import { print, printJson } from '../../terminal/output.ts'
import { addCheck } from './check.ts'
import { addPolicies } from './policies.ts'
import { describeClient, type PrintedList, printList } from './tables.ts'

const HELP = `
The lists begin with what needs attention.

Examples:
  ./compasso amqp consumers --filter orders
  ./compasso amqp dropped
  ./compasso amqp check definitions.json
`

const CLOSE_HELP = `
The client gets 320 CONNECTION_FORCED, and may connect again. Its unacked messages are requeued. Its exclusive queues
are deleted, and so are auto-delete ones without another consumer.

Examples:
  ./compasso amqp close 12-3-k9x2
`

const LISTS: [command: string, list: PrintedList, description: string][] = [
  ['connections', 'connections', 'List the connections.'],
  ['consumers', 'consumers', 'List the consumers, with their oldest unacked message.'],
  ['queues', 'queues', "List the queues in the listener's memory."],
  ['exchanges', 'exchanges', 'List the exchanges.'],
  ['bindings', 'bindings', 'List the bindings.'],
  ['dropped', 'unroutable', 'Count the unroutable and dropped messages.'],
]

type Options = { json?: true; limit: number; filter?: string; vhost?: string }

export function addAmqp(program: Command): void {
  const amqp = program
    .command('amqp')
    .description('Inspect AMQP clients, routes and definitions.')
    .addHelpText('after', HELP)
  for (const [name, list, description] of LISTS)
    amqp
      .command(name)
      .description(description)
      .option('--filter <text>', 'only rows with this text in a name, key or address')
      .option('--vhost <name>', 'only rows of this virtual host')
      .option('--limit <n>', 'the most rows', wholeBetween(1, LISTENER_LIMITS.reportRows), 100)
      .option('--json', `print JSON: {"${list}": {"total", "items"}, …}`)
      .addHelpText('after', `\nExamples:\n  ./compasso amqp ${name}\n`)
      .action((options: Options) => show(list, options))
  amqp
    .command('close')
    .description('Close a connection.')
    .argument('<id>', 'as the lists show it')
    .option('--json', 'print JSON: {"closed"}')
    .addHelpText('after', CLOSE_HELP)
    .action(close)
  addCheck(amqp)
  addPolicies(amqp)
}

async function show(list: PrintedList, { json, limit, ...filters }: Options): Promise<void> {
  const report = await (await import('../../cluster/amqp.ts')).readReport(loadConfig(), {
    lists: list,
    limit: String(limit),
    ...filters,
  })
  if (json === true) printJson(report)
  else printList(list, report)
}

async function close(id: string, { json }: { json?: true }): Promise<void> {
  const answer = await (await import('../../cluster/amqp.ts')).closeConnection(loadConfig(), id)
  if (json === true) printJson(answer)
  else print(escapeControls(`closed the connection ${describeClient(answer.closed)}`))
}
