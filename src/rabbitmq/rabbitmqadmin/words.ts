/**
 * The command line of `rabbitmqadmin`. Version 1 has `declare queue name=mail`, and version 2 has
 * `declare queue --name mail` and `queues declare --name mail`. All three give the same command.
 */
import { quote } from '../../protocol/errors.ts'

/** `isUsage` says that the command line is wrong. */
export class AdminError extends Error {
  readonly isUsage: boolean

  constructor(message: string, isUsage = false) {
    super(message)
    this.isUsage = isUsage
  }
}

export const misuse = (message: string): AdminError => new AdminError(message, true)

export type Values = Partial<Record<string, string>>

export type Command = {
  version: 1 | 2
  /** Such as `declare queue`, `list queues` or `import`. */
  action: string
  /** The columns of a list, or a file. */
  operands: string[]
  /** Their names have underscores. */
  fields: Values
  /** Those for all commands, by their names in a configuration file. */
  options: Values
}

const names = (table: Record<string, string>): Map<string, string> =>
  new Map(Object.entries(table).flatMap(([name, spelt]) => spelt.split(' ').map((one) => [one, name] as const)))

const OPTIONS = names({
  hostname: '-H --host --hostname',
  port: '-P --port',
  base_uri: '-U --base-uri',
  path_prefix: '--path-prefix',
  vhost: '-V --vhost',
  username: '-u --username --user',
  password: '-p --password',
  config: '-c --config',
  node: '-N --node',
  format: '-f --format',
  sort: '-S --sort',
  depth: '-d --depth',
  timeout: '-t --request-timeout --timeout',
  ssl_ca_cert_file: '--ssl-ca-cert-file --tls-ca-cert-file',
  table_style: '--table-style',
})
const SWITCHES = names({
  quiet: '-q --quiet',
  ssl: '-s --ssl --use-tls',
  ssl_insecure: '-k --ssl-insecure --insecure',
  sort_reverse: '-R --sort-reverse',
  non_interactive: '--non-interactive',
  idempotently: '--idempotently',
  stdin: '--stdin',
  stdout: '--stdout',
  help: '-h --help',
  version: '--version',
})
/** After these commands of version 2, such options are fields, and not those for all commands. */
const OWN_OPTIONS: Readonly<Record<string, ReadonlyMap<string, string>>> = {
  'declare user': names({ password: '--password' }),
  'declare permission': names({ user: '--user --username' }),
  'delete permission': names({ user: '--user --username' }),
  publish: names({ routing_key: '-k', exchange: '-e', payload: '-m', properties: '-p' }),
  get: names({ queue: '-q', count: '-c', ackmode: '-a --ack-mode' }),
}
const GROUPS = /^(queues|exchanges|bindings|vhosts|users|permissions|(operator_)?policies|definitions)$/
const ALIASES: Readonly<Record<string, string>> = {
  'bind exchange': 'declare binding',
  'unbind exchange': 'delete binding',
  'publish message': 'publish',
  'get message': 'get',
  'import definition': 'import',
  'export definition': 'export',
  'import_into_vhost definition': 'import_into_vhost',
  'export_from_vhost definition': 'export_from_vhost',
}

function actionOf([first = '', second = '']: readonly string[]): { action: string; length: number } {
  const [verb, kind] = GROUPS.test(first) ? [second, first] : [first, second]
  if (verb === 'list' || verb === 'show') return { action: `${verb} ${kind}`, length: 2 }
  const action = `${verb} ${kind.replace(/ies$/, 'y').replace(/s$/, '')}`
  if (Object.hasOwn(ALIASES, action)) return { action: ALIASES[action]!, length: 2 }
  return /^(import|export|publish|get)$/.test(verb) ? { action: verb, length: 1 } : { action, length: 2 }
}

/** @throws {AdminError} */
export function readCommand(words: readonly string[]): Command {
  // Only the whole line shows its version, which decides whose option `--password` is.
  const plain = read(words, false)
  return plain.hasPairs ? plain : read(words, true)
}

function read(words: readonly string[], hasOwnOptions: boolean): Command & { hasPairs: boolean } {
  const [positionals, fields, options]: [string[], Values, Values] = [[], {}, {}]
  let hasPairs = false
  for (const rest = [...words]; rest.length > 0;) {
    const word = rest.shift()!
    const [, name, joined] = /^(--[^=]+|-\w|[\w-]+(?==))(?:=?(.+)|=)?$/s.exec(word) ?? []
    if (name === undefined || (!word.startsWith('-') && /^(import|export)$/.test(positionals[0] ?? ''))) {
      positionals.push(word)
    } else if (!word.startsWith('-')) {
      fields[name.replaceAll('-', '_')] = joined ?? ''
      hasPairs = true
    } else {
      const own = hasOwnOptions ? OWN_OPTIONS[actionOf(positionals).action]?.get(name) : undefined
      const isSwitch = own === undefined && SWITCHES.has(name)
      const value = isSwitch ? 'true' : word === name ? rest.shift() : (joined ?? '')
      if (value === undefined) throw misuse(`${quote(name)} needs a value`)
      const option = own === undefined ? (SWITCHES.get(name) ?? OPTIONS.get(name)) : undefined
      if (option !== undefined) options[option] = value
      else fields[own ?? name.replace(/^-+/, '').replaceAll('-', '_')] = value
    }
  }
  const { action, length } = actionOf(positionals)
  const hasFlags = !hasPairs && (Object.keys(fields).length > 0 || options.non_interactive !== undefined)
  const version = hasFlags || GROUPS.test(positionals[0] ?? '') || positionals[1] === 'definitions' ? 2 : 1
  return { version, action: action.trim(), operands: positionals.slice(length), fields, options, hasPairs }
}
