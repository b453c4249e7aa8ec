/** The health checks. A failed one has the status 503. */
import type { TlsFiles } from '../../../platform/config/tls.ts'
import { inspectCertificate } from '../../../platform/net/tls-files.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { type Members, whyCritical, whyTooFew } from '../../../protocol/members.ts'
import { mayOpen } from '../access/logins.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { badRequest, notAuthorised, notImplemented, unavailable } from './errors.ts'
import { isLowOnMemory } from './nodes.ts'
import type { Body } from './query.ts'
import type { Request } from './request.ts'

/** What a check gets that needs no login. */
export type Probe = Pick<Request, 'common' | 'clients' | 'members'>

const DAY_MS = 86_400_000
const DAYS_OF_UNIT: ReadonlyMap<string, number> = new Map(Object.entries({ days: 1, weeks: 7, months: 30, years: 365 }))

/** A server gives a fresh answer only while it belongs to a majority. */
export async function checkCluster({ common: { term } }: Probe, fields: Data = {}): Promise<Body> {
  if ((await term.readFresh('listener', {})).term !== term.n) throw unavailable('another listener has taken over')
  return [JSON.stringify({ status: 'ok', ...fields })]
}

export function checkVhost(request: Request, name: string): Promise<Body> {
  if (!mayOpen(request.viewer.login, request.viewer.vhost(name).name)) throw notAuthorised('Access refused.')
  return checkCluster(request)
}

export function checkAlarms(request: Request): Promise<Body> {
  if (request.common.term.disk.isFull) throw unavailable('publishers are blocked: a disk is full')
  if (isLowOnMemory(request.common)) throw unavailable('publishers are blocked: the listener is low on memory')
  return checkCluster(request)
}

export function checkPort(request: Request, port: string): Promise<Body> {
  if (![...request.ports.values()].includes(Number(port))) throw unavailable('No active listener')
  return checkCluster(request, { port: Number(port) })
}

export function checkRoomForClients(probe: Probe): Promise<Body> {
  const isFull = probe.clients.connections.size >= LISTENER_LIMITS.connections
  if (isFull) throw unavailable(`the listener takes at most ${LISTENER_LIMITS.connections} connections`)
  return checkCluster(probe)
}

const protocolNamed = (name: string): string =>
  name
    .toLowerCase()
    .replace(/^amqp0[-._]?9[-._]?1$/, 'amqp')
    .replace(/^amqps$/, 'amqp/ssl')

/** @param names with commas between them */
export function checkProtocols(request: Request, names: string): Promise<Body> {
  const wanted = names.split(',').map(protocolNamed)
  if (!wanted.every((protocol) => request.ports.has(protocol))) throw unavailable('No active listener')
  return checkCluster(request, { protocol: wanted.join() })
}

function membersOf({ members }: Probe, check: string): Members {
  if (members === undefined) throw notImplemented(`the check ${check} in a listener that is no part of a node`)
  return members
}

export function checkSize(probe: Probe): Promise<Body> {
  const why = whyTooFew(membersOf(probe, 'reached-target-cluster-size'))
  if (why !== null) throw unavailable(why)
  return checkCluster(probe)
}

/** The answer is the same for every running node, so it does not matter which one has passed the request on. */
export async function checkQuorum(request: Request): Promise<Body> {
  const members = membersOf(request, 'node-is-quorum-critical')
  if (members.count() === 1) return checkCluster(request, { reason: 'single node cluster' })
  const why = whyCritical(members.count(), await members.countRunning())
  if (why !== null) throw unavailable(why)
  return checkCluster(request)
}

export function checkCertificate(request: Request, count: string, unit: string): Promise<Body> {
  const days = DAYS_OF_UNIT.get(unit.toLowerCase())
  if (days === undefined) throw badRequest(`the unit must be one of ${[...DAYS_OF_UNIT.keys()].join(', ')}`)
  if (!/^\d+$/.test(count)) throw badRequest(`the number of ${unit} must be a whole number`)
  if (request.tls !== undefined) requireValid(request.tls, Date.now() + Number(count) * days * DAY_MS)
  return checkCluster(request)
}

function requireValid(files: TlsFiles, until: number): void {
  const state = inspectCertificate(files)
  if ('problem' in state) throw unavailable(state.problem)
  if (state.until < until) throw unavailable(`the certificate expires at ${new Date(state.until).toISOString()}`)
}
