/**
 * Answers `rabbitmqctl` and RabbitMQ's tools like it. The image's script of those names only passes its words on, so a
 * health check starts no Node. No subcommand here changes anything, because everybody may ask, as for /healthz; main.ts
 * has those that do. None succeeds unless this node serves AMQP clients.
 */
import { hostname } from 'node:os'
import type { Config } from '../../platform/config/config.ts'
import type { TextRoute } from '../../platform/process/health.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { quote } from '../../protocol/errors.ts'
import { type Call, CommandError, misuse, needsKey, readWords, type Subcommand } from './call.ts'
import { CHECKS } from './checks.ts'
import { choose, isForPrograms } from './choose.ts'
import { CLUSTER, requireServingOrWaiting } from './cluster.ts'
import { LIST_QUEUES } from './list-queues.ts'
import { MAINTENANCE } from './maintenance.ts'

export const SUBCOMMANDS: ReadonlyMap<string, Subcommand> = new Map(
  Object.entries({ ...CHECKS, ...CLUSTER, ...MAINTENANCE, list_queues: LIST_QUEUES }),
)

/** These tell more than that a check has passed. In a closed cluster, they need the cluster's key. */
const REPORTS: readonly string[] = ['status', 'cluster_status', 'alarms', 'listeners', 'join_cluster']

/**
 * The query has a `word` for each argument. The answer's first line is the exit code, and the rest is the output.
 * @param givenName the value of RABBITMQ_NODENAME
 */
export function createRabbitmqctl(config: Config, token: string | undefined, givenName: string | undefined): TextRoute {
  const nodeName = givenName?.includes('@') ? givenName : `${givenName || 'rabbit'}@${hostname()}`
  return async (query, isOperator) => {
    try {
      const lines = await run(query.getAll('word'), { config, token, isOperator, nodeName })
      return ['0', ...lines, ''].join('\n')
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      return `${error.exitCode}\nError: ${escapeControls(error.message)}\n`
    }
  }
}

async function run(words: string[], context: Omit<Call, 'operands' | 'flags'>): Promise<string[]> {
  const { positionals, flags } = readWords(words)
  const { chosen: subcommand, operands } = choose(words, SUBCOMMANDS)
  const call = { ...context, operands, flags }
  requireOwnNode(call)
  const waiting = await requireServingOrWaiting(positionals[0]!, call.config)
  if (waiting === null && REPORTS.includes(positionals[0]!) && !call.isOperator) throw needsKey(positionals[0]!)
  const { banner, lines, json } = waiting ?? (await subcommand.run(call))
  if (flags.formatter === 'json' && json) return [JSON.stringify({ result: 'ok', node: call.nodeName, ...json })]
  return banner === undefined || isForPrograms(flags) ? lines : [banner, ...lines]
}

/** A question about another node must not get this one's answer. */
function requireOwnNode({ config, nodeName, flags }: Call): void {
  const own = ['localhost', '127.0.0.1', hostname(), nodeName.split('@')[1], config.advertiseHost, config.bindHost]
  for (const host of [flags.node?.split('@')[1], flags.address]) {
    const isOwn = host === undefined || own.includes(host) || host.split('.')[0] === hostname().split('.')[0]
    if (!isOwn) throw misuse(`this is ${nodeName}; run the command in the container of ${quote(host)}`)
  }
}
