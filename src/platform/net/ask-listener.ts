/** Asks the active AMQP listener at its health port, for the console and the commands. */
import { randomUUID } from 'node:crypto'
import { json } from 'node:stream/consumers'
import type { AmqpAbsence, AmqpClient, AmqpOpenChoices, AmqpReport, AmqpScope } from '../../protocol/console/amqp.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { type ApiCall, CALL_MS, createApiSeals, sealCall } from '../keys/api-calls.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import { acceptingToken, closingToken, monitoringToken } from '../keys/tokens.ts'
import { httpGet, httpPost } from './http.ts'
import { healthUrlsOf } from './roster.ts'

const LIMIT_MS = 5000
/** The management API answers every request within less than this. */
const API_LIMIT_MS = 30_000

export const WHY_ABSENT: Readonly<Record<AmqpAbsence['state'], string>> = {
  none: 'no AMQP listener answers — start the cluster with AMQP_PORT, or add its health port to HEALTH_ADDRESSES',
  inactive: 'no active AMQP listener answers — during a takeover, try again in a moment',
}

/** `status` is that of HTTP. */
export class ListenerError extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

type Answer = { url: string; status: number; body: Data }
type Found = { url: string; report: AmqpReport | AmqpAbsence }

/** The status is 0 if there is no answer. */
async function ask(send: typeof httpGet, url: string, path: string, token?: string, ms = LIMIT_MS): Promise<Answer> {
  try {
    const response = await send(url + path, AbortSignal.timeout(ms), token)
    const body = await json(response)
    return { url, status: response.statusCode!, body: isMap(body) ? body : {} }
  } catch {
    return { url, status: 0, body: {} }
  }
}

async function find(urls: readonly string[], query: Record<string, string>, token?: string): Promise<Found> {
  const askAll = (all: readonly string[]): Promise<Answer[]> =>
    Promise.all(all.map((url) => ask(httpGet, url, `/amqp?${new URLSearchParams(query)}`, token)))
  const isActive = ({ body }: Answer): boolean => body.state === 'active'
  const answers = await askAll(urls)
  // A standby says where the active listener is, which may not be among those that were asked.
  const [told] = answers.flatMap(({ body }) => (typeof body.active === 'string' ? body.active : []))
  if (told !== undefined && !answers.some(isActive))
    answers.push(...(await askAll((await healthUrlsOf(told)).filter((url) => !urls.includes(url)))))
  // A listener that is cut off does not know that it is replaced.
  const [active] = answers.filter(isActive).sort((a, b) => Number(b.body.term) - Number(a.body.term))
  if (active !== undefined) return { url: active.url, report: active.body as AmqpReport }
  const refused = answers.find(({ status }) => status >= 400 && status !== 404 && status !== 421)
  if (refused !== undefined) throw new ListenerError(refused.status, String(refused.body.error))
  return { url: '', report: { state: urls.length === 0 ? 'none' : 'inactive' } }
}

/** @param urls the health ports of listeners  @param token the one for monitoring  @throws {ListenerError} */
export async function readAmqp(
  urls: readonly string[],
  query: Record<string, string>,
  token?: string,
): Promise<Found['report']> {
  return (await find(urls, query, token)).report
}

/** @returns a row for each queue of the virtual host  @throws {ListenerError} */
export async function readQueueList(
  urls: readonly string[],
  vhost: string,
  columns: readonly string[],
  token?: string,
): Promise<unknown[][]> {
  const { url, report } = await find(urls, { lists: '' }, token)
  if (report.state !== 'active') throw new ListenerError(503, WHY_ABSENT[report.state])
  const path = `/amqp/queues?${new URLSearchParams({ vhost, columns: columns.join() })}`
  const { status, body } = await ask(httpGet, url, path, token)
  if (status === 0) throw new ListenerError(503, WHY_ABSENT.inactive)
  if (status !== 200) throw new ListenerError(status, String(body.error))
  return body.rows as unknown[][]
}

/** @param by who asks, for the log  @throws {ListenerError} */
export async function closeAmqp(
  urls: readonly string[],
  key: ClusterKey,
  id: string,
  by: string,
): Promise<{ closed: AmqpClient }> {
  const { url, report } = await find(urls, { lists: '' }, monitoringToken(key))
  if (report.state !== 'active') throw new ListenerError(503, WHY_ABSENT[report.state])
  const path = `/amqp/close?${new URLSearchParams({ id, by })}`
  const { status, body } = await ask(httpPost, url, path, closingToken(key, id, by))
  if (status === 0) throw new ListenerError(503, 'the listener has not answered — it is safe to try again')
  if (status !== 200) throw new ListenerError(status, String(body.error))
  return body as { closed: AmqpClient }
}

/** @returns the choices of policy that were open  @throws {ListenerError} */
export async function acceptChoices(
  urls: readonly string[],
  key: ClusterKey,
  scope: AmqpScope,
): Promise<AmqpOpenChoices> {
  const { url, report } = await find(urls, { lists: '', limit: '1' }, monitoringToken(key))
  if (report.state !== 'active') throw new ListenerError(503, WHY_ABSENT[report.state])
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(scope)) if (value !== undefined) query.set(name, value)
  const token = acceptingToken(key, report.term, scope)
  const { status, body } = await ask(httpPost, url, `/amqp/policies/accept?${query}`, token)
  if (status === 0) throw new ListenerError(503, 'the listener has not answered — it is safe to try again')
  if (status !== 200) throw new ListenerError(status, String(body.error))
  return body as AmqpOpenChoices
}

/** Calls the active listener's management API. @returns also its refusals  @throws {ListenerError} */
export async function manageAmqp(
  urls: readonly string[],
  key: ClusterKey,
  call: ApiCall,
): Promise<{ status: number; body: unknown }> {
  const { url, report } = await find(urls, { lists: '', limit: '1' }, monitoringToken(key))
  if (report.state !== 'active') throw new ListenerError(503, WHY_ABSENT[report.state])
  const [seals, id, expires] = [createApiSeals(key), randomUUID(), Date.now() + CALL_MS]
  const send: typeof httpGet = (to, signal, token) => httpPost(to, signal, token, sealCall(seals, id, call, expires))
  const ticket = seals.tickets.close({ id, term: report.term, expires }, expires)
  const { status, body } = await ask(send, url, '/amqp/api', ticket, API_LIMIT_MS)
  if (status !== 0 && status !== 200) throw new ListenerError(503, String(body.error))
  const answer = seals.answers.open(String(body.sealed))
  if (answer?.id !== id)
    throw new ListenerError(503, 'the listener has not answered — the request may still take effect')
  return { status: answer.status, body: JSON.parse(answer.text || 'null') }
}
