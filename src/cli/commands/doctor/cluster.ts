/** The checks of `doctor` that concern the cluster: which processes can be reached, answers, versions, clocks. */

import { type Client, connect } from '../../../client/client.ts'
import { withCredentials } from '../../../client/credentials.ts'
import { CallError } from '../../../client/error.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { version } from '../../../platform/base/version.ts'
import type { Config } from '../../../platform/config/config.ts'
import { AskError } from '../../../platform/net/ask.ts'
import { LISTED_CONSUMERS } from '../../../platform/net/census.ts'
import { getJson } from '../../../platform/net/http.ts'
import type { ClockStatus } from '../../../protocol/clock-status.ts'
import { OF_CLUSTER, OF_PROCESSES, TROUBLE_OF_STATE } from '../../../protocol/display/troubles.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { describeRules } from '../../../protocol/levels.ts'
import { readReason } from '../../../protocol/read-reason.ts'
import { isGated } from '../../../upgrade/gate.ts'
import { readReport } from '../../cluster/amqp.ts'
import { adviceForDocker, type Process, whyDown } from '../../cluster/down.ts'
import { clientCredentials } from '../../cluster/keys.ts'
import { usesLogin } from '../../cluster/login.ts'
import { portOwner } from '../../cluster/port-owner.ts'
import { describeAbsence, gatewayUrl, isLocal, type Presence, probe } from '../../cluster/probe.ts'
import { hasNodes, isSingleNode, starterOf } from '../../cluster/starting.ts'
import {
  diagnoseQuorum,
  diagnoseStandstill,
  lacksMajority,
  type Row,
  readStatus,
  type Status,
  stateOf,
} from '../../cluster/status.ts'
import { Failure, hintFor } from '../../failure.ts'
import { remedyOf } from '../../terminal/diagnosis.ts'
import { rulesAmong } from '../status/rules.ts'
import { judgeCaps } from './caps.ts'
import { checkOwnClock, checkServerClock, offsetOfCluster, type TimedReply } from './clocks.ts'
import { type Finding, findingOf, fine, warning, wrong } from './finding.ts'
import { checkQueues, checkSchedules } from './queues.ts'

const WITHOUT_LOGIN = 'run this without COMPASSO_USER on a host of the cluster'

/** @returns the findings, and which of broker, proxy, ref and gateway can be reached */
export async function probeAll(config: Config): Promise<{ present: ReadonlySet<string>; findings: Finding[] }> {
  const places: [who: string, urls: readonly string[]][] = [['broker', config.brokerUrls]]
  // A login uses no proxy, and asks through the console. A client's key file says nothing about ref and the gateway.
  if (!usesLogin(config)) places.push(['proxy', config.proxyOutUrls])
  if (config.keyFile === null && !usesLogin(config))
    places.push(['ref', [config.refUrl]], ['gateway', gatewayUrls(config)])
  const all = places.flatMap(([who, urls]) => urls.map((url) => ({ who, url })))
  const found = await Promise.all(all.map(({ who, url }) => (who === 'gateway' ? probeHttp(url) : probe(url))))
  if (!found.includes('there') && found[0] === 'refused') {
    const next = (await adviceForDocker(config))?.advice ?? `start it: ${starterOf(config)}`
    return {
      present: new Set(),
      findings: [wrong('cluster', `not running: there is no broker at ${all[0]!.url}`, next)],
    }
  }
  const present = new Set(all.filter((_, index) => found[index] === 'there').map(({ who }) => who))
  const findings = all.map(async ({ who, url }, index) => {
    const down = who === 'gateway' || present.has(who) ? null : await whyDown(who as Process, found[index]!, config)
    return down === null ? presenceFinding(who, url, found[index]!, config) : wrong(who, down.what, down.advice)
  })
  return { present, findings: await Promise.all(findings) }
}

function presenceFinding(who: string, url: string, presence: Presence, config: Config): Finding {
  if (presence === 'there') return fine(who, `answers at ${url}`)
  const { what, advice } = describeAbsence(presence, who, url, config)
  if (presence === 'refused' || presence === 'unknown') return wrong(who, what, advice)
  // The other commands send people here in these cases.
  const owner = isLocal(url) ? portOwner(Number(new URL(url).port)) : null
  const remedy =
    presence === 'silent'
      ? 'if it is paused or stuck, resume or restart it'
      : 'stop it, or move all ports: PORT_OFFSET=100'
  return wrong(who, what, `${owner ?? 'a program'} has this port; ${remedy}`)
}

/** Empty if the broker is on another machine or in another container: no variable says where the gateway is then. */
const gatewayUrls = (config: Config): string[] => (isLocal(config.brokerUrls[0]!) ? [gatewayUrl(config)] : [])

/** A node loads its gateway at the first connection, which takes seconds on a slow or busy machine. */
const GATEWAY_LIMIT_MS = 15_000

async function probeHttp(url: string): Promise<Presence> {
  try {
    const document = await getJson(`${url}/openrpc.json`, GATEWAY_LIMIT_MS)
    if (!isMap(document)) return 'other'
    const reason = readReason({ code: 'http_403', description: document.error, reason: document.reason })
    return 'openrpc' in document || reason === 'unknown_host' ? 'there' : 'other'
  } catch (error) {
    const { name, code } = error as NodeJS.ErrnoException
    if (name === 'AbortError') return 'silent'
    return code === 'ECONNREFUSED' ? 'refused' : 'other'
  }
}

/** @param present the processes that can be reached; the others have been reported and are not asked */
export async function checkCluster(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  const { servers, clocks } = config.keyFile === null ? await askServers(config, present) : { servers: [], clocks: [] }
  if (!present.has('broker')) return servers
  const client = connect({ broker: config.brokerUrls, ...withCredentials(clientCredentials(config)) })
  try {
    const answers = await checkAnswers(client, clocks)
    const isSilent = answers.every(({ state }) => state === 'wrong')
    if (isSilent) return [...servers, ...answers]
    // Other checks report a listener that does not answer.
    const report = await readReport(config, { lists: '', limit: String(LISTED_CONSUMERS) }).catch(() => null)
    return [...servers, ...answers, ...(await checkQueues(client, report)), ...(await checkSchedules(client))]
  } finally {
    await client.close(0)
  }
}

async function askServers(
  config: Config,
  present: ReadonlySet<string>,
): Promise<{ servers: Finding[]; clocks: ClockStatus[] }> {
  try {
    const status = await readStatus(config, { caps: true })
    const caps = judgeCaps(status.rows.flatMap((row) => row.status?.caps ?? []))
    const clocks = status.rows.flatMap((row) => row.status?.time ?? [])
    return {
      servers: [...checkServers(status, config), ...checkRules(status.rows, isSingleNode(config)), ...caps],
      clocks,
    }
  } catch (error) {
    if (usesLogin(config) && error instanceof AskError) {
      const usual = error.code === 'unauthorised' ? 'run this as an administrator' : WITHOUT_LOGIN
      const [why, next = usual] = error.message.split(' — ')
      return { servers: [warning('servers', `not checked: ${why}`, next)], clocks: [] }
    }
    if (error instanceof Failure && !present.has('ref')) {
      const next = isSingleNode(config)
        ? "the node's log says what it waits for"
        : 'start ref; if servers are running, set HEALTH_ADDRESSES to their health ports'
      const finding = warning('servers', 'not checked: none was found without ref', next)
      return { servers: present.size === 0 ? [] : [finding], clocks: [] }
    }
    if (!(error instanceof StartError)) throw error
    const finding = warning('servers', `not checked: ${error.message}`, 'run this as the user who runs the cluster')
    return { servers: [finding], clocks: [] }
  }
}

export function checkServers(status: Status, config?: Config): Finding[] {
  const findings = judgeServers(status, config)
  if (!isSingleNode(config) || status.ref.total > 1 || status.ref.engine === 'log') return findings
  const next = remedyOf({ row: OF_CLUSTER.only_server })
  return findings.map((one) => (one.state !== 'ok' && /^(servers|order)$/.test(one.check) ? { ...one, next } : one))
}

function judgeServers({ ref, rows, isRefAway }: Status, config?: Config): Finding[] {
  const followsLog = ref.engine === 'log'
  // Without a majority, the last view still has the servers that are gone.
  const view = lacksMajority(ref) ? null : ref.view
  const members = view?.members.length ?? rows.filter(({ member }) => member).length
  const counted = followsLog
    ? `${members} of ${ref.total} servers follow the log`
    : `${members} of ${ref.total} servers are members, ${ref.view?.quorum ?? 'a majority'} needed`
  const replace = hasNodes(config)
    ? 'start an empty node in its place'
    : `${isRefAway ? 'start ref and ' : ''}remove it: ${commandName()} forget RANK`
  // Only a majority is sure to have every confirmed write.
  const remedy =
    followsLog || 2 * members > ref.total
      ? `if a server is gone for good, ${replace}`
      : remedyOf({ row: OF_CLUSTER.no_majority })
  const findings = [
    members === ref.total
      ? fine('servers', counted)
      : warning('servers', counted, `see ${commandName()} status; ${remedy}`),
  ]
  if (followsLog && members === 0) findings.push(findingOf('wrong', 'servers', { row: OF_CLUSTER.no_log }))
  const lack = diagnoseQuorum(ref)
  if (lack !== null) findings.push(findingOf('wrong', 'servers', lack))
  const uncompacted = rows.map(({ status }) => status?.log?.uncompacted).find(Boolean)
  if (uncompacted !== undefined)
    findings.push(wrong('log', 'it is not compacted, so it keeps erased lines and grows to its quota', uncompacted))
  const standstill = diagnoseStandstill(rows)
  if (standstill !== null) findings.push(findingOf(standstill.isEverywhere ? 'wrong' : 'warning', 'order', standstill))
  for (const row of rows) {
    if (row.status?.refAway === true && isRefAway !== true)
      findings.push(warning(`server ${row.rank}`, 'gets no answer from ref', 'check its REF_URL and its network'))
    const trouble = TROUBLE_OF_STATE[stateOf(row)]
    if (trouble !== undefined) findings.push(findingOf('warning', `server ${row.rank}`, { row: OF_PROCESSES[trouble] }))
    findings.push(...checkServerClock(row.rank, row.status?.time ?? null))
  }
  return findings
}

const ANSWER_LIMIT_MS = 3000
/** Enough requests to reach every server of a usual cluster. */
const QUESTIONS = 12

/** Sends a few requests, to check how fast the servers answer, which versions they run and what time they have. */
async function checkAnswers(client: Client, clocks: readonly ClockStatus[]): Promise<Finding[]> {
  const versions = new Map<string, Set<string>>()
  const replies: TimedReply[] = []
  try {
    for (let i = 0; i < QUESTIONS; i++) {
      const [from, sentAt] = [performance.now(), Date.now()]
      const reply = await client.call('info', {}, { deadlineMs: ANSWER_LIMIT_MS })
      const tripMs = performance.now() - from
      replies.push({ server: String(reply.server), tripMs, offsetMs: Number(reply.timestamp) - (sentAt + tripMs / 2) })
      const servers = versions.get(String(reply.version)) ?? new Set()
      versions.set(String(reply.version), servers.add(String(reply.server)))
    }
  } catch (error) {
    const isRefused = error instanceof CallError && ['unauthorised', 'key_refused'].includes(error.code)
    const next = (isRefused && hintFor(error)) || `see ${commandName()} status; the servers' log may say more`
    return [wrong('answers', (error as Error).message, next)]
  }
  return [
    fine('answers', `in ${Math.min(...replies.map(({ tripMs }) => tripMs)).toFixed(1)} ms`),
    versionFinding(versions),
    checkOwnClock(offsetOfCluster(replies), clocks),
  ]
}

function versionFinding(versions: ReadonlyMap<string, ReadonlySet<string>>): Finding {
  const own = version()
  const described = [...versions].map(([one, servers]) => `${one} on ${[...servers].sort().join(', ')}`).join('; ')
  if (versions.size === 1 && versions.has(own)) return fine('versions', `${described}; this tool is ${own}`)
  return warning('versions', `${described}; this tool is ${own}`, 'run the same version everywhere')
}

/** Says whether an upgrade is finished. */
function checkRules(rows: readonly Row[], isSingleNode: boolean): Finding[] {
  const rules = rulesAmong(rows)
  if (rules === null) return []
  if (rules.level >= rules.knows) return [fine('rules', describeRules(rules))]
  if (isGated(rules, rules.level)) return [wrong('rules', 'clients are refused', describeRules(rules))]
  const how = isSingleNode ? 'restart the node' : 'run ref and every server in the new version'
  const next = `to finish the upgrade, ${how} without HOLD_RULES; there is no way back then`
  return [warning('rules', describeRules(rules), next)]
}
