/** The command line of `rabbitmqctl` and `rabbitmq-diagnostics`, and what a subcommand gets and returns. */
import { parseArgs } from 'node:util'
import type { Config } from '../../platform/config/config.ts'
import { quote } from '../../protocol/errors.ts'

/** RabbitMQ's exit codes. The script waits on `unavailable`, and fetches the token on `noPermission`. */
export const EXIT = {
  usage: 64,
  badData: 65,
  noUser: 67,
  unavailable: 69,
  failed: 70,
  timedOut: 75,
  noPermission: 77,
} as const

export class CommandError extends Error {
  readonly exitCode: number

  constructor(exitCode: number, message: string) {
    super(message)
    this.exitCode = exitCode
  }
}

export const misuse = (message: string): CommandError => new CommandError(EXIT.usage, message)
export const needsKey = (name: string): CommandError =>
  new CommandError(EXIT.noPermission, `${name} needs the cluster's key; run it as root or as the node's user`)
export const unavailable = (message: string): CommandError => new CommandError(EXIT.unavailable, message)

const OPTIONS = {
  quiet: { type: 'boolean', short: 'q' },
  silent: { type: 'boolean', short: 's' },
  help: { type: 'boolean', short: '?' },
  node: { type: 'string', short: 'n' },
  address: { type: 'string' },
  vhost: { type: 'string', short: 'p' },
  formatter: { type: 'string' },
  'no-table-headers': { type: 'boolean' },
  online: { type: 'boolean' },
  offline: { type: 'boolean' },
  priority: { type: 'string' },
  'apply-to': { type: 'string' },
  description: { type: 'string', short: 'd' },
  tags: { type: 'string' },
  'default-queue-type': { type: 'string' },
  'pre-hashed-password': { type: 'boolean' },
  'if-empty': { type: 'boolean', short: 'e' },
  'if-unused': { type: 'boolean', short: 'u' },
  'hashing-algorithm': { type: 'string' },
  format: { type: 'string' },
  // The script keeps the time, or main.ts.
  timeout: { type: 'string', short: 't' },
  // These have no effect.
  'table-headers': { type: 'boolean' },
  local: { type: 'boolean' },
  longnames: { type: 'boolean', short: 'l' },
  'erlang-cookie': { type: 'string' },
  pid: { type: 'string', short: 'P' },
  unit: { type: 'string' },
  'opt-in': { type: 'boolean' },
  experimental: { type: 'boolean' },
  'vhost-pattern': { type: 'string' },
  'queue-pattern': { type: 'string' },
  force: { type: 'boolean' },
  'skip-if-unchanged': { type: 'boolean' },
} as const

export type Flags = Partial<Record<keyof typeof OPTIONS, string>>

export type Call = {
  config: Config
  /** The monitoring token, if the health ports need one. */
  token: string | undefined
  /** Whether the caller may read the private paths of a health port. */
  isOperator: boolean
  /** As in `rabbit@host`. */
  nodeName: string
  operands: string[]
  /** A switch has the value `true`. */
  flags: Flags
}

/** `--quiet` leaves out the banner. `json` replaces the lines under `--formatter json`. */
export type Result = { banner?: string; lines: string[]; json?: object }

export type Usage = {
  /** The least and the most operands; by default none. */
  operands?: readonly [number, number]
  /** By default only `json`. */
  formatters?: readonly string[]
}

export type Subcommand = Usage & {
  /** It runs only on a node that serves AMQP clients. @throws {CommandError} */
  run(call: Call): Result | Promise<Result>
}

/** A problem is returned, because that of an unknown subcommand matters more than those of its options. */
export function readWords(args: string[]): { positionals: string[]; flags: Flags; problem: string | null } {
  const { positionals, tokens } = parseArgs({ args, options: OPTIONS, strict: false, tokens: true })
  const flags: Flags = {}
  let problem: string | null = null
  for (const token of tokens) {
    if (token.kind !== 'option') continue
    const name = token.name as keyof Flags
    if (!Object.hasOwn(OPTIONS, name)) problem ??= `Compasso does not have the option ${quote(token.rawName)}`
    else if (OPTIONS[name].type === 'string' && token.value === undefined) problem ??= `${token.rawName} needs a value`
    else flags[name] = token.value ?? 'true'
  }
  return { positionals, flags, problem }
}
