/** rabbitmq-env.conf is a script for a shell, which is not run. */
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { type Pair, search } from './erlang.ts'
import { read } from './files.ts'

const ASSIGNMENT = /^\s*(?:export\s+)?([A-Z_][A-Z\d_]*)=(?:'([^']*)'|"([^"$`\\]*)"|([\w@./:,+-]*))(?:\s+#.*|\s*)$/
/** It runs another script, or takes Erlang's arguments from a command. Either may set anything. */
const UNSEEN = /(?:^|[;&|{(]|\b(?:then|else|do)\s)\s*(?:\.|source|eval)\s|_ARGS=.*(?:\$\(|`)/m

/**
 * Adds its variables to `env`, whose own values win, if it only assigns plain texts. Otherwise it is searched.
 * @param exported gets those that it exports, by their own names
 * @throws {StartError} if it may restrict access
 */
export function takeEnvScript(
  file: string,
  env: Environment,
  exported: Environment,
  note: (text: string) => void,
): Pair[] {
  const code = read(file).replace(/^\s*#.*/gm, '')
  const lines = code.split(/[\r\n]+/).filter((line) => line.trim() !== '')
  const assignments = lines.map((line) => ASSIGNMENT.exec(line))
  if (assignments.includes(null)) {
    if (UNSEEN.test(code))
      throw new StartError(
        `${file} takes settings from a script or a command, which may restrict access; assign plain texts (see CHANGELOG.md#rabbitmqs-files)`,
      )
    note(`${file} has no effect, because it does more than assign plain texts`)
    const inherited = [...code.matchAll(/\$\{?(?!RABBITMQ_SERVER_)(\w+)/g)].map(([, name]) => env[name!] ?? '')
    return search(file, [code, ...inherited].join('\n'))
  }
  for (const parts of assignments) if (/^\s*export\s/.test(parts![0])) exported[parts![1]!] = parts!.slice(2).join('')
  const nameOf = (given: string): string => given.replace(/^(RABBITMQ_)?/, 'RABBITMQ_')
  // As in RabbitMQ, a name with the prefix wins over the same without it.
  const hasPrefix = (parts: RegExpExecArray | null): number => Number(parts![1]!.startsWith('RABBITMQ_'))
  const sorted = assignments.toSorted((a, b) => hasPrefix(a) - hasPrefix(b))
  const values = new Map(sorted.map((parts) => [nameOf(parts![1]!), parts!.slice(2).join('')]))
  for (const [name, value] of values) env[name] ||= value
  return []
}
