/** `compasso amqp check`: says what the listener would do with a definitions file. */
import type { Command } from 'commander'
import type { Definitions } from '../../../amqp/listener/definitions/definitions.ts'
import type { Preview, QueuePreview } from '../../../amqp/listener/definitions/preview.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { Failure, misuse } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { describeArguments, describePolicy } from './policies.ts'

const HELP = `
It needs no cluster. A problem keeps the listener from starting, and makes the exit code 1. A note names a part that has
no effect and does no harm, such as RabbitMQ's settings for mirroring. Each queue of the file is listed with its
policy, and with the arguments that result. A line "older" says what differs for a queue whose choice of policy is open.

Examples:
  rabbitmqctl export_definitions definitions.json
  ./compasso amqp check definitions.json
`

export function addCheck(amqp: Command): void {
  amqp
    .command('check')
    .description('Say which parts of a definitions file would not be honoured.')
    .argument('<file>', 'the file for AMQP_DEFINITIONS')
    .option('--json', 'print JSON: {"honoured", "problems", "notes", "rules", "queues", "skipped"}')
    .addHelpText('after', HELP)
    .action(async (path: string, { json }: { json?: true }) => {
      const definitions = await read(path)
      const [{ problems, notes }, honoured] = [definitions, countsOf(definitions)]
      const { preview } = await import('../../../amqp/listener/definitions/preview.ts')
      const { rules, queues, skipped } = preview(definitions, loadConfig().consumerTimeoutMs)
      if (json === true) printJson({ honoured, problems, notes, rules, queues, skipped })
      else {
        print(`rules    new quorum queues follow ${rules}`)
        for (const queue of queues) print(`queue    ${escapeControls(describeQueue(queue))}`)
        for (const note of notes) print(`note     ${escapeControls(note)}`)
        for (const line of describeOlder(queues, skipped)) print(`older    ${escapeControls(line)}`)
        for (const problem of problems) print(`problem  ${escapeControls(problem)}`)
        const counts = Object.entries(honoured).map((pair) => pair.join(' '))
        if (problems.length === 0) print(`the listener accepts this file: ${counts.join(', ')}`)
      }
      if (problems.length > 0)
        throw new Failure(`the listener would not start with ${path}; correct or remove each problem`)
    })
}

async function read(path: string): Promise<Definitions> {
  const { DefinitionsError, readDefinitionsFile } = await import('../../../amqp/listener/definitions/file.ts')
  try {
    const file = readDefinitionsFile(path)
    const { parseDefinitions } = await import('../../../amqp/listener/definitions/parse.ts')
    const { noteDefaultUser } = await import('../../../amqp/listener/definitions/default-user.ts')
    const config = loadConfig()
    const definitions = parseDefinitions(file, config.amqpDefaults)
    return { ...definitions, notes: [...noteDefaultUser(file, config), ...definitions.notes] }
  } catch (error) {
    throw error instanceof DefinitionsError ? misuse(error.message) : error
  }
}

function describeQueue({ vhost, name, type, policy, operator_policy, ties, arguments: all }: QueuePreview): string {
  const parts = [describePolicy(policy)]
  if (operator_policy !== null) parts.push(`operator policy "${operator_policy}"`)
  for (const other of ties) parts.push(`tied with "${other}"`)
  const values = Object.keys(all).length === 0 ? '' : `; ${describeArguments(all)}`
  return `"${name}" in "${vhost}" (${type}): ${parts.join(', ')}${values}`
}

function describeOlder(queues: readonly QueuePreview[], skipped: Preview['skipped']): string[] {
  const lines = queues.flatMap(({ vhost, name, if_older: older }) =>
    older === undefined
      ? []
      : `"${name}" in "${vhost}" may have had ${describePolicy(older.policy)}; if its choice is open, it has ${describeArguments(older.arguments)} until you accept the change`,
  )
  if (skipped.length === 0) return lines
  const names = skipped.map(({ vhost, policy }) => `"${policy}" in "${vhost}"`).join(', ')
  return [
    ...lines,
    `a queue whose choice is open may have had ${names}; ${commandName()} amqp policies lists such queues`,
  ]
}

function countsOf({ users, vhosts }: Definitions): Record<string, number> {
  const counts: Record<string, number> = { users: users.size, vhosts: vhosts.size }
  for (const kind of ['exchanges', 'queues', 'bindings', 'policies'] as const)
    counts[kind] = [...vhosts.values()].reduce((sum, host) => sum + [...host[kind]].length, 0)
  return counts
}
