/**
 * Reads the state of the cluster: ref reports which servers there are, and each server reports its own state. While ref
 * is away, the servers do both.
 */

import type { Config } from '../../platform/config/config.ts'
import { servers as serversNamed } from '../../platform/logger/phrases.ts'
import type { Authority } from '../../platform/net/ask.ts'
import { type AskError, type AskTarget, askRefStatus, askServerStatus, OTHER_CLUSTER } from '../../platform/net/ask.ts'
import { askRoster } from '../../platform/net/roster.ts'
import type { Diagnosis } from '../../protocol/display/diagnosis.ts'
import { OF_CLUSTER } from '../../protocol/display/troubles.ts'
import type { Data } from '../../protocol/envelope.ts'
import { everyServer, type ListedServer, type RefStatus, type ServerReply } from '../../protocol/status.ts'
import { EXIT, Failure } from '../failure.ts'
import { presenceOf, whyAbsent } from './down.ts'
import { keyOfRef, keyOfServers } from './keys.ts'
import { usesLogin } from './login.ts'
import { inOneLine } from './probe.ts'

/** A server as ref describes it, and its own status; null if it does not answer. */
export type Row = ListedServer & { status: ServerReply | null }

/** With `isRefAway`, `ref` is what the servers say in its place. A login is told `refUrl`. */
export type Status = { ref: RefStatus & Data; rows: Row[]; isRefAway?: boolean; refUrl?: string | undefined }

type Roster = { ref: RefStatus; credentials: Authority; isRefAway: boolean; refUrl?: string }

/**
 * Asks ref, then all servers.
 * @param data goes with each request to a server
 * @throws {Failure | AskError} if neither ref nor a server answers
 */
export async function readStatus(config: Config, data?: Data): Promise<Status & { credentials: Authority }> {
  const { ref, credentials, isRefAway, refUrl } = await readRoster(config)
  const read = async (listed: ListedServer): Promise<Row> => {
    const url = listed.alive ? listed.endpoint?.peer : undefined
    return {
      ...listed,
      status: url === undefined ? null : await askServerStatus({ url, port: 'peers', credentials }, data),
    }
  }
  const rows = await Promise.all(everyServer(ref).map(read))
  return { ...(isRefAway ? asFound(ref, rows) : { ref, rows, isRefAway }), credentials, refUrl }
}

/** Which servers there are, without their own states. @throws like `readStatus` */
export async function readRoster(config: Config): Promise<Roster> {
  if (config.keyFile !== null)
    throw new Failure("this needs the cluster's own key — run it on the cluster's machine, without KEY_FILE")
  if (usesLogin(config)) {
    const { callConsole, relayOf } = await import('./console.ts')
    return { ...(await callConsole<Roster>(config, 'roster')), credentials: relayOf(config) }
  }
  const presence = await presenceOf('ref', config)
  let foreignRefError: unknown
  if (presence === 'there') {
    const { credentials } = await keyOfRef(config)
    try {
      return {
        ref: await askRefStatus({ url: config.refUrl, port: 'ref', credentials }),
        credentials,
        isRefAway: false,
      }
    } catch (error) {
      if ((error as AskError).code !== OTHER_CLUSTER) throw error
      foreignRefError = error
    }
  }
  const found = await (await import('./servers.ts')).findServers(config)
  if (found.length > 0) {
    const { credentials } = keyOfServers(config, found)
    const ref = await askRoster(found, (url) => ({ url, port: 'peers', credentials }))
    if (ref !== null) return { ref, credentials, isRefAway: true }
  }
  if (presence === 'there') throw foreignRefError
  throw new Failure(inOneLine(await whyAbsent('ref', presence, config)), EXIT.unreachable)
}

/** What the servers know of each other may be old. So a server counts as running only if it has answered. */
function asFound(roster: RefStatus, asked: readonly Row[]): Status {
  const rows = asked.map((row): Row => {
    const member = roster.engine === 'log' ? row.status?.state === 'following' : row.member && row.status !== null
    return { ...row, alive: row.status !== null, member }
  })
  const servers = rows.filter(({ alive }) => alive).map(({ status: _, ...listed }) => listed)
  return { ref: { ...roster, servers }, rows, isRefAway: true }
}

/** Says where the order stands still, and for how long; null if it does nowhere. */
export function diagnoseStandstill(rows: readonly Row[]): (Diagnosis & { isEverywhere: boolean }) | null {
  const stalled = rows.filter(isStalled)
  if (stalled.length === 0) return null
  const isEverywhere = !rows.some((row) => !isStalled(row) && isServing(row))
  const seconds = Math.floor(Math.min(...stalled.map(({ status }) => status!.stalledMs!)) / 1000)
  const row = isEverywhere ? OF_CLUSTER.standstill : OF_CLUSTER.partial_standstill
  const followsLog = stalled.some(({ status }) => status!.log !== undefined)
  const values = { seconds, servers: serversNamed(stalled.map(({ rank }) => rank)) }
  return { row: followsLog ? { ...row, remedy: OF_CLUSTER.no_log.remedy } : row, values, isEverywhere }
}

/** Says why the servers are too few for a write; null if they are enough, or follow a log. */
export function diagnoseQuorum(ref: RefStatus): Diagnosis | null {
  const { engine, view, total } = ref
  if (engine === 'log') return null
  if (view === null) return { row: OF_CLUSTER.no_view, values: { total } }
  return lacksMajority(ref) ? { row: OF_CLUSTER.no_majority, values: { quorum: view.quorum, total } } : null
}

export const isStalled = ({ status }: Row): boolean => (status?.stalledMs ?? 0) > 0

/** One of the states that `status --help` explains. */
export const stateOf = ({ status, alive }: Row): string => status?.state ?? (alive ? 'unreachable' : 'down')

export const isServing = (row: Row): boolean => ['installed', 'following'].includes(stateOf(row))

/** Whether a node without peers has told this command its variables, and its one server works. */
export function isHealthySingleNode(config: Config, status: Status): boolean {
  const { rows, isRefAway } = status
  const isOnlyRow = isAlone(config, status) && rows.length === 1
  return isOnlyRow && isRefAway !== true && isServing(rows[0]!) && !isStalled(rows[0]!)
}

/** Whether the cluster is a single node. A login does not have its variables, and goes by the number of servers. */
export const isAlone = (config: Config, { ref }: Status): boolean =>
  (usesLogin(config) ? ref.total : config.peers.length) === 1

/** The peer ports of the servers that have answered. Those that serve come first, and of them the furthest. */
export const peerPortsOf = ({ rows, credentials }: Status & { credentials: Authority }): AskTarget[] =>
  rows
    .filter(({ status }) => status !== null)
    .sort((a, b) => Number(isServing(b)) - Number(isServing(a)) || b.status!.position - a.status!.position)
    .map(({ endpoint }) => ({ url: endpoint!.peer, port: 'peers', credentials }))

/** The peer ports of all servers, with null for each that has not answered. */
export const allPeerPorts = ({ rows, credentials }: Status & { credentials: Authority }): (AskTarget | null)[] =>
  rows.map(({ status, endpoint }) => status && { url: endpoint!.peer, port: 'peers', credentials })

/** The highest position of any server. */
export const furthest = (rows: readonly Row[]): number =>
  Math.max(0, ...rows.map(({ status }) => status?.position ?? 0))

/**
 * Whether too few servers are running for a write. The last view does not show this: without a majority, ref cannot
 * issue a new one.
 */
export const lacksMajority = ({ view, servers }: RefStatus): boolean =>
  servers.filter(({ alive }) => alive).length < (view?.quorum ?? 0)
