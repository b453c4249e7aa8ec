/** `compasso status`: shows all servers with their state and position. */

import type { Command } from 'commander'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { describeRules } from '../../../protocol/levels.ts'
import type { RefStatus } from '../../../protocol/status.ts'
import { readInterval } from '../../arguments/numbers.ts'
import type { FoundListener } from '../../cluster/listeners.ts'
import { servicesOfGateway } from '../../cluster/services.ts'
import {
  diagnoseStandstill,
  furthest,
  isHealthySingleNode,
  isServing,
  isStalled,
  type Row,
  readStatus,
  type Status,
  stateOf,
} from '../../cluster/status.ts'
import { print, printJson, tableOf } from '../../terminal/output.ts'
import { watch } from '../../terminal/watch.ts'
import { type AuditCounts, describeAudit, readAudit } from './audit.ts'
import { describeListeners } from './listeners.ts'
import { rulesAmong } from './rules.ts'
import { adviseOnServers, linesOf } from './troubles.ts'

type Options = { watch?: number | true; json?: true }

const HELP = `
For a single node that serves, it shows queues, clients, disk, retention and backups. With LOG_LEVEL=debug, or if the
node does not serve, it shows the table of servers, as for a cluster.

States:
  serving      is healthy: a member that takes requests and orders events (in JSON: installed)
  stalled      is a member, but its order has waited for 5 s (in JSON: stalledMs is not 0)
  frozen       changes to a new view
  learner      copies files, to become a member
  following    with LOG_URL: follows the log and takes requests
  catching-up  with LOG_URL: reads or copies what it has missed
  cut-off      with LOG_URL: does not reach the log
  loading      reads its files after a start
  repairing    replaces damaged files
  unreachable  is known to ref, but does not answer this command
  down         is not running

"behind" is the number of events that the server still has to order to reach the highest position.

Lines below the table report the following (with the field in JSON):
  ref is away       ref is down, so the servers were found at their health ports (refAway)
  rules             the feature level in force, and what an upgrade waits for (rules)
  route             servers that have no direct link, and use the proxy (throughProxy)
  listener          each AMQP listener, except a standby that has died (listeners)
Further lines name troubles with their remedies, and count the RPC workers of each service, and the security events
since each process has started. See docs/operate/upgrades.md and docs/operate/security.md.

States of a listener in JSON:
  active       serves all connections
  standby      forwards its clients to the active listener
  waiting      takes no new clients, or gets no answer from the cluster; "why" has the reason
  unreachable  was active and does not answer, and no other listener has taken over

If neither ref nor a server answers, the exit code is 3; with --watch, the command waits.

Examples:
  ./compasso status
  ./compasso status --watch
  ./compasso status --watch 5 --json
  PORT_OFFSET=100 ./compasso status --json
`

export function addStatus(program: Command): void {
  program
    .command('status')
    .description('Show the state of a single node, or of all servers and how far each is behind.')
    .option('-w, --watch [seconds]', 'refresh until Ctrl-C (default: every second)', readInterval)
    .option('--json', 'print JSON; with --watch, one line per refresh')
    .addHelpText('after', HELP)
    .action(async ({ watch: every, json }: Options) => {
      const config = loadConfig()
      const { refUrl } = config
      if (every !== undefined) return watchStatus(config, every === true ? 1 : every, json === true)
      const seen = await look(config, json === true)
      if (json === true) printJson(asJson(refUrl, seen))
      else print(describeStatus(seen.refUrl ?? refUrl, seen).join('\n'))
    })
}

type Seen = Status & {
  security: AuditCounts | null
  workers?: WorkerCounts
  listeners?: FoundListener[]
  /** The lines that replace the table of servers. */
  singleNode?: string[]
}

async function look(config: Config, isForJson: boolean): Promise<Seen> {
  const [status, security, workers, listeners] = await Promise.all([
    readStatus(config),
    readAudit(config),
    readWorkers(),
    import('../../cluster/listeners.ts').then(({ findListeners }) => findListeners(config)),
  ])
  const seen = { ...status, security, workers, ...(listeners.length > 0 && { listeners }) }
  if (isForJson || config.logLevel === 'debug' || !isHealthySingleNode(config, status)) return seen
  const { describeSingleNode } = await import('./single-node.ts')
  return { ...seen, singleNode: await describeSingleNode(config, status) }
}

/** Continues whatever happens to the cluster: an error is shown in place of the table until the next refresh. */
const watchStatus = (config: Config, seconds: number, json: boolean): Promise<never> =>
  watch<Seen>(seconds, json, {
    read: () => look(config, json),
    lines: (seen) => describeStatus(seen.refUrl ?? config.refUrl, seen),
    json: (seen) => ('error' in seen ? { ref: config.refUrl, ...seen } : asJson(config.refUrl, seen)),
  })

function asJson(refUrl: string, seen: Seen): Record<string, unknown> {
  const { ref, rows, isRefAway = false, security, workers, listeners } = seen
  const most = furthest(rows)
  const servers = rows.map(({ status, ...listed }) => ({
    ...listed,
    ...(status !== null && { ...status, view: status.view?.number ?? null }),
    state: stateOf({ ...listed, status }),
    behind: status === null ? null : most - status.position,
  }))
  const stalled = diagnoseStandstill(rows)?.isEverywhere ?? false
  return {
    ref: seen.refUrl ?? refUrl,
    refAway: isRefAway,
    stalled,
    view: ref.view,
    total: ref.total,
    rules: rulesAmong(rows),
    servers,
    security,
    workers,
    listeners,
  }
}

/** Enough digits to see whether two digests differ. --json has all. */
const DIGEST_SHOWN = 8
function inPlainWords(row: Row): string {
  const state = stateOf(row)
  if (isStalled(row) && isServing(row)) return 'stalled'
  return state === 'installed' ? 'serving' : state
}

const HEAD = ['rank', 'name', 'origin', 'view', 'state', 'position', 'behind', 'clock', 'digest']

export const describeStatus = (refUrl: string, seen: Seen): string[] => [
  ...(seen.singleNode ?? describeServers(refUrl, seen)),
  ...describeListeners(seen.listeners),
  ...describeWorkers(seen.workers),
  ...describeAudit(seen.security),
]

function describeServers(refUrl: string, seen: Status): string[] {
  const { ref, rows, isRefAway } = seen
  const most = furthest(rows)
  const cells = rows.map((row) => {
    const { status } = row
    const known = [status?.position ?? '-', status === null ? '-' : most - status.position]
    const marks = [status?.clock ?? '-', status?.digest?.slice(0, DIGEST_SHOWN) ?? '-']
    const view = String(status?.view?.number ?? '-')
    return [row.rank, row.name, status?.origin ?? '-', view, inPlainWords(row), ...known, ...marks]
  })
  const rules = rulesAmong(rows)
  const head = `ref ${refUrl}${isRefAway ? ' is away; the servers say' : ''}: ${summary(ref)}`
  return [
    head,
    ...tableOf(HEAD, cells),
    ...adviseOnServers(seen).flatMap(linesOf),
    ...(rules === null ? [] : [`rules: ${describeRules(rules)}`]),
    ...describeRoutes(rows),
  ]
}

function summary({ view, total, engine, servers }: RefStatus): string {
  const of = `of ${total} servers`
  if (engine === 'log') return `${servers.filter(({ member }) => member).length} ${of} follow the log`
  if (view === null) return 'no view yet'
  const members = view.members.map(({ rank }) => rank).sort((a, b) => a - b)
  return `view ${view.number}, members ${members.join(', ')} ${of}, quorum ${view.quorum}`
}

/** Says which servers exchange their messages through the proxy. There is no line if all talk directly. */
function describeRoutes(rows: readonly Row[]): string[] {
  const pairs = new Set<string>()
  for (const { rank, status } of rows)
    for (const other of status?.throughProxy ?? []) pairs.add(`${Math.min(rank, other)} and ${Math.max(rank, other)}`)
  if (pairs.size === 0) return []
  const isAll = rows.length > 2 && pairs.size === (rows.length * (rows.length - 1)) / 2
  return [`route: through the proxy between ${isAll ? 'all servers' : `servers ${[...pairs].join(', ')}`}`]
}

/** Name → the number of its workers at the console's broker; null if the console does not say. */
type WorkerCounts = Record<string, number> | null

/** The console knows the RPC workers, and needs no key for that. */
async function readWorkers(): Promise<WorkerCounts> {
  const counts = (await servicesOfGateway())?.flatMap(({ name, workers }) =>
    workers === undefined ? [] : [[name, workers]],
  )
  return counts === undefined ? null : Object.fromEntries(counts)
}

/** One line, or none if no name is recorded. */
function describeWorkers(counts: WorkerCounts = null): string[] {
  const parts = Object.entries(counts ?? {}).map(([name, workers]) => `${name} ${workers === 0 ? 'none' : workers}`)
  return parts.length === 0 ? [] : [`workers by name: ${parts.join(', ')}`]
}
