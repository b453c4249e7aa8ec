/** `compasso amqp policies`: lists the queues whose policy awaits the operator's decision, and accepts it. */
import { type Command, Option } from 'commander'
import { LISTENER_LIMITS } from '../../../amqp/listener/limits.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import type { AmqpOpenChoice } from '../../../protocol/console/amqp.ts'
import { shellOption } from '../../../protocol/display/shell.ts'
import { print, printJson } from '../../terminal/output.ts'

const HELP = `
A queue skips a policy that has a key for another type of queue. One that may have run under such a policy before an
upgrade keeps its dead-letter settings, and has only the limits of both choices, until you accept the current one.
Accepting takes effect at once, may delete stored messages, and cannot be undone.

Examples:
  ./compasso amqp policies
  ./compasso amqp policies --accept orders
`

type Options = { accept?: string; acceptAll?: true; vhost?: string; json?: true }

export function addPolicies(amqp: Command): void {
  amqp
    .command('policies')
    .description('List the queues whose policy an upgrade has changed, or accept the change.')
    .option('--accept <queue>', 'give this queue its current policy')
    .addOption(new Option('--accept-all', 'give all listed queues their current policies').conflicts('accept'))
    .option('--vhost <name>', 'only this virtual host; with --accept, / by default')
    .option('--json', 'print JSON: {"total", "items"}')
    .addHelpText('after', HELP)
    .action(run)
}

async function run({ accept, acceptAll, vhost, json }: Options): Promise<void> {
  const { acceptPolicies, readReport } = await import('../../cluster/amqp.ts')
  const accepts = accept !== undefined || acceptAll === true
  const scope = accept === undefined ? { vhost } : { vhost: vhost ?? '/', queue: accept }
  const query = { lists: '', limit: String(LISTENER_LIMITS.reportRows), ...(vhost !== undefined && { vhost }) }
  const list = accepts
    ? await acceptPolicies(loadConfig(), scope)
    : ((await readReport(loadConfig(), query)).open_choices ?? { total: 0, items: [] })
  if (json === true) return printJson(list)
  for (const line of list.items.flatMap(accepts ? describeAccepted : describeOpen)) print(escapeControls(line))
  if (list.total > list.items.length) print(`and ${list.total - list.items.length} more`)
  if (list.total === 0) print(accepts ? 'there was nothing to accept' : 'no queue awaits a decision on its policy')
}

export const describePolicy = (name: string | null): string => (name === null ? 'no policy' : `policy "${name}"`)

export const describeArguments = (all: object): string =>
  Object.entries(all)
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    .join(' ') || 'no arguments'

export const acceptCommandOf = ({ vhost, queue }: AmqpOpenChoice): string =>
  `${commandName()} amqp policies ${shellOption('--accept', queue)}${vhost === '/' ? '' : ` ${shellOption('--vhost', vhost)}`}`

const describeOpen = (choice: AmqpOpenChoice): string[] => [
  `"${choice.queue}" in "${choice.vhost}" skips ${describePolicy(choice.earlier_policy)}, and gets ${describePolicy(choice.policy)}`,
  `  earlier      ${describeArguments(choice.earlier_arguments)}`,
  `  in force     ${describeArguments(choice.arguments)}`,
  `  if accepted  ${describeArguments(choice.arguments_if_accepted)}`,
  `  to accept    ${acceptCommandOf(choice)}`,
]

const describeAccepted = ({ queue, vhost, policy, arguments_if_accepted: all }: AmqpOpenChoice): string[] => [
  `"${queue}" in "${vhost}" now has ${describePolicy(policy)}: ${describeArguments(all)}`,
]
