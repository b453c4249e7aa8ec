/** `compasso amqp check`: says what the listener would do with a definitions file. */
import type { Command } from 'commander'
import type { Definitions } from '../../../amqp/listener/definitions/definitions.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { Failure, misuse } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'

const HELP = `
It needs no cluster. A problem keeps the listener from starting, and makes the exit code 1. A note names a part that has
no effect and does no harm, such as RabbitMQ's settings for mirroring.

Examples:
  rabbitmqctl export_definitions definitions.json
  ./compasso amqp check definitions.json
`

export function addCheck(amqp: Command): void {
  amqp
    .command('check')
    .description('Say which parts of a definitions file would not be honoured.')
    .argument('<file>', 'the file for AMQP_DEFINITIONS')
    .option('--json', 'print JSON: {"honoured", "problems", "notes"}')
    .addHelpText('after', HELP)
    .action(async (path: string, { json }: { json?: true }) => {
      const definitions = await read(path)
      const [{ problems, notes }, honoured] = [definitions, countsOf(definitions)]
      if (json === true) printJson({ honoured, problems, notes })
      else {
        for (const note of notes) print(`note     ${escapeControls(note)}`)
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
    return parseDefinitions(file, loadConfig().amqpDefaults)
  } catch (error) {
    throw error instanceof DefinitionsError ? misuse(error.message) : error
  }
}

function countsOf({ users, vhosts }: Definitions): Record<string, number> {
  const counts: Record<string, number> = { users: users.size, vhosts: vhosts.size }
  for (const kind of ['exchanges', 'queues', 'bindings', 'policies'] as const)
    counts[kind] = [...vhosts.values()].reduce((sum, host) => sum + [...host[kind]].length, 0)
  return counts
}
