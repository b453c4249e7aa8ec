/** `compasso serve`: makes a command a service of the cluster. */
import { type Command, InvalidArgumentError } from 'commander'
import type { CallError } from '../../client/error.ts'
import { commandName } from '../../platform/base/installation.ts'
import { isMap, parseJson } from '../../protocol/envelope.ts'
import { isServedName, SERVED_LIMITS, SERVED_NAME_FORM } from '../../protocol/served.ts'
import { firstLine } from '../../protocol/service.ts'
import { wholeBetween } from '../arguments/numbers.ts'
import { Runner } from '../child/runner.ts'
import { withClient } from '../cluster/session.ts'
import { Failure } from '../failure.ts'
import { say } from '../terminal/output.ts'

type Options = { summary?: string; schema?: object; concurrency: number }

const HELP = `
The command runs once for each call, with the request as one line of JSON on its standard input, and the caller's id in
COMPASSO_ID. A JSON object on its standard output is the reply; any other output becomes the reply's field "result".
If its exit code is not 0, the caller gets an error with the last lines of its standard error.
A call should end within 10 s. Its command is ended when no caller waits any more, and when the worker dies.
After Ctrl-C, running calls are finished; a second Ctrl-C ends them.

The command runs without a shell. "call" learns the fields and their types from --schema. The worker survives restarts
of the cluster. Several workers share the load. See docs/guide/rpc.md and docs/reference/workers.md.

Examples:
  ./compasso serve echo -- cat
  ./compasso serve resize --summary 'Makes a thumbnail.' --concurrency 4 -- ./resize.sh
  ./compasso serve greet --schema '{"properties": {"name": {"type": "string"}}}' -- jq '"hello " + .name'
`

export function addServe(program: Command): void {
  program
    .command('serve')
    .description('Run a command as an RPC service: serve echo -- cat.')
    .argument('<name>', "the service's name", readName)
    .argument('<command...>', 'the program and its arguments, after --')
    .option('--summary <text>', 'one sentence that says what the service does')
    .option('--schema <json>', 'the JSON Schema of its requests', readSchema)
    .option(
      '-c, --concurrency <number>',
      'how many calls run at the same time',
      wholeBetween(1, SERVED_LIMITS.callsOfWorker),
      1,
    )
    .addHelpText('after', HELP)
    .action(serve)
}

async function serve(name: string, command: string[], options: Options): Promise<void> {
  const runner = new Runner(command, 'call')
  await withClient(
    async (client) => {
      const serving = client.serve(name, options, (_, { id, json, signal }) =>
        runner.run(json, { env: { COMPASSO_ID: id ?? '' }, signal, warn: say }).catch((error) => {
          // The library reports the other failures. The error's class would mean nothing to a caller.
          if (signal.aborted) say(`a call was broken off: ${firstLine(error)}`)
          throw new Error(firstLine(error))
        }),
      )
      const announced = serving.ready.then(
        () => say(`serving ${name}; try ${commandName()} call ${name}`),
        (error: CallError) => {
          // The usual advice for this code is to log in.
          throw error.code === 'unauthorised' ? new Failure(error.message) : error
        },
      )
      await Promise.all([announced, runner.attend(serving)])
    },
    { quiet: true, anonymous: true },
  )
}

function readName(text: string): string {
  if (isServedName(text)) return text
  throw new InvalidArgumentError(`a name has ${SERVED_NAME_FORM}`)
}

function readSchema(text: string): object {
  const schema = parseJson(text)
  if (isMap(schema)) return schema
  throw new InvalidArgumentError('it must be a JSON object, such as {"properties": {"width": {"type": "integer"}}}.')
}
