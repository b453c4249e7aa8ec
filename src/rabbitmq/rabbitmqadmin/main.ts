/** The image's `rabbitmqadmin`: a client of the management API, with a user's name and password. */
import { buffer } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { DefinitionsError, readDefinitionsInput } from '../../amqp/listener/definitions/file.ts'
import { version } from '../../platform/base/version.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { TextError } from '../../platform/text/decode.ts'
import { findGarbled, NOT_UTF8 } from '../../platform/text/replaced.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { writeSecretFile } from '../secret-file.ts'
import { completeOptions, connectWith, type Request } from './connection.ts'
import { checkFormat, isJson, LISTS, showList } from './lists.ts'
import { ACTIONS, requestOf } from './requests.ts'
import { AdminError, type Command, misuse, readCommand } from './words.ts'

const TRANSFERS = ['import', 'export', 'import_into_vhost', 'export_from_vhost']
/** Version 1 ends with 1 after every error. */
const EXIT_OF_2 = { usage: 2, failed: 65 }

const words = process.argv.slice(2)
let syntax: Command['version'] = 1
// A reader such as `head` may end first.
process.stdout.on('error', () => {})
try {
  if (findGarbled(words) !== -1) throw misuse(`argument ${findGarbled(words) + 1} ${NOT_UTF8}`)
  const command = readCommand(words)
  syntax = command.version
  const lines = await run({ ...command, options: completeOptions(command.options, process.env) })
  process.stdout.write(lines.map((line) => `${line}\n`).join(''))
} catch (error) {
  const isExpected = [AdminError, DefinitionsError, TextError].some((kind) => error instanceof kind)
  if (!isExpected && (error as NodeJS.ErrnoException).syscall === undefined) throw error
  const { message, isUsage } = error as AdminError
  process.stderr.write(`${isUsage ? 'ERROR:' : '***'} ${escapeControls(message)}\n`)
  process.exitCode = syntax === 1 ? 1 : EXIT_OF_2[isUsage ? 'usage' : 'failed']
}

async function run(command: Command): Promise<string[]> {
  const { action, options } = command
  if (options.version) return [`rabbitmqadmin of Compasso ${version()}`]
  if (options.help || /^help\b/.test(action))
    return ['Compasso has these commands:', ...ACTIONS.keys(), ...LISTS.keys(), ...TRANSFERS]
  checkFormat(options)
  const request = connectWith(options)
  if (LISTS.has(action)) return list(command, request)
  if (TRANSFERS.includes(action)) return transfer(command, request)
  if (ACTIONS.has(action)) return act(command, request)
  throw misuse(`Compasso does not have ${quote(action)}; rabbitmqadmin help lists the commands`)
}

function notFound(path: string): never {
  throw new AdminError(`Not found: /api/${path}`)
}

/** Only version 1 reports a success. */
function report({ version, options }: Command, line: string): string[] {
  return version === 2 || options.quiet ? [] : [escapeControls(line)]
}

async function list({ action, operands, fields, options }: Command, request: Request): Promise<string[]> {
  const [unknown] = Object.keys(fields)
  if (unknown !== undefined) throw misuse(`Argument ${quote(unknown)} is not recognised`)
  const kind = action.split(' ')[1]!.replace('_', '-')
  const hasVhost = options.vhost !== undefined && /^(queues|exchanges|bindings|consumers)$/.test(kind)
  const columns = operands.length > 0 || isJson(options) || options.depth ? operands : LISTS.get(action)!
  const query = { columns: columns.join(), sort: options.sort, sort_reverse: options.sort_reverse }
  const search = new URLSearchParams(Object.entries(query).filter((pair): pair is [string, string] => Boolean(pair[1])))
  const path = hasVhost ? `${kind}/${encodeURIComponent(options.vhost!)}` : kind
  const { found } = (await request('GET', `${path}?${search}`)) ?? notFound(path)
  return showList([found].flat() as Data[], columns, options)
}

async function transfer(command: Command, request: Request): Promise<string[]> {
  const { action, operands, fields, options } = command
  const { file = operands[0] ?? (command.version === 2 ? '-' : undefined), ...others } = fields
  if (file === undefined || operands.length > 1) throw misuse('Exactly one argument required')
  if (Object.keys(others).length > 0) throw misuse(`Argument ${quote(Object.keys(others)[0]!)} is not recognised`)
  // Version 2 has commands of their own for one virtual host.
  const vhost = action.endsWith('vhost') ? (options.vhost ?? '/') : command.version === 1 ? options.vhost : undefined
  const path = vhost === undefined ? 'definitions' : `definitions/${encodeURIComponent(vhost)}`
  const host = options.hostname ?? 'localhost'
  if (action.startsWith('import')) {
    const definitions = JSON.stringify(await readDefinitionsInput(file))
    if ((await request('POST', path, definitions)) === null) notFound(path)
    return report(command, `Uploaded definitions from "${file}" to ${host}.`)
  }
  const json = JSON.stringify(((await request('GET', path)) ?? notFound(path)).found)
  if (file === '-') return [json]
  writeSecretFile(file, json)
  return report(command, `Exported definitions for ${host} to "${file}"`)
}

async function act(command: Command, request: Request): Promise<string[]> {
  const { action, options } = command
  const { method, path: start, body } = requestOf(command)
  if (action === 'publish' && body.payload === undefined)
    Object.assign(body, { payload: (await buffer(process.stdin)).toString('base64'), payload_encoding: 'base64' })
  const path = action === 'delete binding' ? await findBinding(start, body, request) : start
  const answer = path && (await request(method, path, method === 'DELETE' ? undefined : JSON.stringify(body)))
  if (!answer) return method === 'DELETE' && options.idempotently ? [] : notFound(start)
  if (action === 'get') return showList(answer.found as Data[], [], options)
  if (action === 'publish')
    return options.quiet ? [] : [`Message published${(answer.found as Data).routed ? '' : ' but NOT routed'}`]
  const [verb, kind] = action.split(' ')
  return report(command, `${kind} ${verb}d`)
}

/** Version 1 names a binding by its `properties_key`, and version 2 by its routing key and arguments. */
async function findBinding(path: string, wanted: Data, request: Request): Promise<string | undefined> {
  const { properties_key: id, routing_key: key = '', arguments: given = {} } = wanted
  const isWanted = (one: Data): boolean => one.routing_key === key && isDeepStrictEqual(one.arguments, given)
  const found = id ?? (((await request('GET', path))?.found ?? []) as Data[]).find(isWanted)?.properties_key
  return found === undefined ? undefined : `${path}/${encodeURIComponent(String(found))}`
}
