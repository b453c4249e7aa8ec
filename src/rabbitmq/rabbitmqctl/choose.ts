/** Finds the subcommand of a command line, and checks its usage. */
import { quote } from '../../protocol/errors.ts'
import { type Flags, misuse, readWords, type Usage } from './call.ts'
import { describeUsage } from './help.ts'

/** What to use for RabbitMQ's other subcommands. The first match counts. */
const INSTEAD: readonly [RegExp, string][] = [
  [
    /^((en|de)(code|crypt_conf_value)|list_(ciphers|hashes))$/,
    'it reads no encrypted setting, so put a secret into a file',
  ],
  [/^close_/, 'use compasso amqp close'],
  [/parameter/, 'it has no shovels, no federation and no other parameters'],
  [/limit/, 'its limits follow from the memory and the disk, and compasso doctor shows those that are near'],
  [/^(stop|start)/, 'stop or start the container'],
  [/reset$/, 'use compasso reset'],
  [/cluster/, 'nodes form a cluster by PEERS, and compasso status shows it'],
  [/^(grow|shrink|(add|delete)_member|quorum_status)$/, 'every node has every replicated queue'],
  [/queue/, 'use compasso queues'],
  [/version/, 'use compasso version'],
  [/log/, 'use compasso logs, and LOG_LEVEL'],
  [/memory|observer/, 'use compasso top'],
  [/^/, 'use compasso doctor or compasso status, or see rabbitmqctl help'],
]

/** @throws {CommandError} */
export function choose<Chosen extends Usage>(
  words: string[],
  table: ReadonlyMap<string, Chosen>,
): { chosen: Chosen; operands: string[]; flags: Flags } {
  const { positionals, flags, problem } = readWords(words)
  const [name, ...operands] = positionals
  if (name === undefined) throw misuse('name a subcommand; rabbitmqctl help lists them')
  const chosen = table.get(name)
  if (chosen === undefined)
    throw misuse(`Compasso does not have ${quote(name)}; ${INSTEAD.find(([names]) => names.test(name))![1]}`)
  if (problem !== null) throw misuse(problem)
  const { operands: [least, most] = [0, 0], formatters = ['json'] } = chosen
  if (operands.length < least)
    throw misuse(`${name} needs ${least === 1 ? 'an argument' : `${least} arguments`}. ${describeUsage(name)[0]}`)
  if (operands.length > most) throw misuse(`${name} does not take the argument ${quote(operands[most]!)}`)
  if (flags.formatter !== undefined && !formatters.includes(flags.formatter))
    throw misuse(`${name} has no formatter ${quote(flags.formatter)}, only ${formatters.join(', ')}`)
  return { chosen, operands, flags }
}

/** Such output has no banner. */
export const isForPrograms = ({ quiet, silent, formatter }: Flags): boolean =>
  Boolean(quiet || silent) || formatter === 'json' || formatter === 'csv'
