/**
 * The route `GET /events`: server-sent events (https://html.spec.whatwg.org/multipage/server-sent-events.html).
 *
 * A browser's `EventSource` stops reconnecting after any status other than 200. So a request with
 * `Accept: text/event-stream` gets an empty stream with `retry: 1000` in place of 429 and 503.
 */
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CallError, type Client, type Data, type OfUser } from '../../../client/client.ts'
import { HISTORY_DEADLINE_MS, read } from '../../../client/subscriptions/ordered.ts'
import { type Page, toPublished, topicOf } from '../../../client/subscriptions/pages.ts'
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { aborted, endedBy, pause } from '../../../platform/base/waiting.ts'
import type { Logger } from '../../../platform/logger/logger.ts'
import { createThrottledWarn, type ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { valueToJson } from '../../../protocol/json.ts'
import { checkName } from '../../../protocol/names.ts'
import { Semaphore } from '../../rpc/semaphore.ts'
import { callerOf, confirmations, tokenOf } from '../access/caller.ts'
import { shareStreams } from '../access/shares.ts'
import { visitors } from '../access/visitor.ts'
import { HttpError } from '../http-error.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { drained, type Sink, type Source, streamEvents } from './event-stream.ts'
import { createFeeds, type FeedOptions } from './feeds.ts'
import { createSendLarge, type SendLarge } from './large-events.ts'
import { shareReads } from './shared-reads.ts'

/** The interval of keep-alive comments. Without them, HTTP proxies and clients close a quiet connection. */
const KEEP_ALIVE_MS = 15_000
/** After this time, a client should reconnect. */
const RETRY_MS = 1000
/** A new stream waits up to this long before it responds, so that an unknown channel can be answered with status 404. */
const FIRST_BYTE_MS = 5000
export const STOPPING = 'the gateway is stopping'
const STREAM_TYPE = 'text/event-stream; charset=utf-8'
/** The id of the last event of a stream whose position has expired. It stops an EventSource from reconnecting. */
const EXPIRED = 'expired'

type Of = string | OfUser

export type EventsRoute = {
  readonly streams: number
  /** Ends all streams. Each ends after a complete event. */
  close(): void
}

export function addEventsRoute(app: FastifyInstance, own: Client, logger: Logger, largeMemory: Semaphore): EventsRoute {
  const feeds = createFeeds()
  const semaphore = new Semaphore(HTTP_LIMITS.streamPages)
  const warn = createThrottledWarn(logger)
  const largeSenders = new WeakMap<Client, SendLarge>()
  const share = shareReads<Page>()
  const stopping = new AbortController()
  const findRoom = shareStreams(HTTP_LIMITS.streams)
  let streams = 0
  app.get('/events', async (request, reply) => {
    const { of, from } = readQuestion(request)
    const visitor = visitors.get(request)
    const client = visitor?.client ?? own
    const readPage = createPages(client, warn)
    const sendLarge = largeSenders.get(client) ?? createSendLarge(client.call, largeMemory)
    largeSenders.set(client, sendLarge)
    if (!findRoom(reply.raw, callerOf(request)))
      throw new HttpError(503, `there are already ${HTTP_LIMITS.streams} event streams, try again later`)
    if (stopping.signal.aborted) throw new HttpError(503, STOPPING)
    streams++
    const left = new AbortController()
    reply.raw.once('close', () => left.abort())
    const { signal } = endedBy(left.signal, stopping.signal)
    // Readers of direct messages share nothing, so the servers check the token of each.
    const key = typeof of === 'string' ? JSON.stringify([of, visitor?.name]) : request.id
    const feed = feeds.join(key, feedOptions(client, of, logger, reply.raw))
    try {
      const askedAt = performance.now()
      const begun = Promise.all([feed.begun, findStart(client, of, from, signal)]).then(([, start]) => start)
      // If it fails later, `stream` below reports that.
      begun.catch(() => {})
      await isDoneWithin(begun, FIRST_BYTE_MS)
      signal.throwIfAborted()
      const source: Source = {
        feed,
        semaphore,
        confirm: confirmations.get(request),
        read: (after, signal) => share(`${key} ${after}`, (shared) => readPage(of, after, shared), signal, askedAt),
      }
      await stream(begun, source, from, startEventStream(reply), sendLarge, signal)
    } catch (error) {
      // If the client has closed the connection, there is nobody to answer.
      if (left.signal.aborted) reply.hijack()
      else if (error instanceof CallError && error.code === 'expired' && (reply.sent || isEventSource(request)))
        tellExpired(reply.sent ? reply.raw : startEventStream(reply), error)
      else if (!reply.sent) throw stopping.signal.aborted ? new HttpError(503, STOPPING) : refusalOf(error)
      else logger.debug({ of: topicOf(of), error: String(error) }, 'an event stream ended')
    } finally {
      streams--
      feeds.leave(key)
      if (reply.sent) reply.raw.end()
    }
    return reply
  })
  return {
    get streams() {
      return streams
    },
    close: () => stopping.abort(),
  }
}

const feedOptions = (client: Client, of: Of, logger: Logger, response: ServerResponse): FeedOptions => ({
  open: (from) => client.subscribe(of, { from }),
  newest: (signal) => newest(client, of, signal),
  onFailure(error) {
    if (error instanceof CallError && error.code === 'unauthorised') response.destroy()
    else logger.warn({ of: topicOf(of), error: String(error) }, 'a feed ended, trying again')
  },
})

/** Reads pages of the history, with the same fields as the items of a subscription. */
const createPages =
  (client: Client, warn: ThrottledWarn) =>
  async (of: Of, after: number, signal: AbortSignal): Promise<Page> => {
    const ask = (data: Data) => client.call<string>('history', data, { signal, deadlineMs: HISTORY_DEADLINE_MS })
    const page = await read({ ask, warn }, of, after, signal)
    return { ...page, items: page.items.map((item) => toPublished(of, item)).filter((item) => item !== null) }
  }

async function stream(
  begun: Promise<Start>,
  source: Source,
  from: number | null,
  response: ServerResponse,
  sendLarge: SendLarge,
  signal: AbortSignal,
): Promise<void> {
  const keepAlive = setInterval(() => {
    // Only if there is room, so that nothing piles up for a reader that does not read.
    if (!response.writableNeedDrain) response.write(':\n\n')
  }, KEEP_ALIVE_MS)
  try {
    response.write(`retry: ${RETRY_MS}\n${from === null ? '' : `id: ${from}\n`}\n`)
    const start = await Promise.race([begun, aborted(signal)])
    if (start === null) return
    const { position, cameAt } = start
    // An id without data fires no event, but lets the client resume from here if it is disconnected before the first event.
    if (from === null) response.write(`id: ${position}\n\n`)
    await streamEvents({ ...source, cameAt }, position, sinkOf(response, sendLarge), signal)
  } finally {
    clearInterval(keepAlive)
  }
}

/** An EventSource cannot read the status or the body of a refusal, so it gets an event. */
function tellExpired(response: ServerResponse, { code, description }: CallError): void {
  response.write(`event: ${EXPIRED}\nid: ${EXPIRED}\ndata: ${valueToJson({ code, description })}\n\n`)
}

/**
 * Whether the request is that of an EventSource. It gives up for good at any status but 200, so it gets `askToReconnect`
 * for a fault that will pass.
 */
export const isEventSource = ({ method, headers }: FastifyRequest): boolean =>
  method === 'GET' && headers.accept?.toLowerCase().includes('text/event-stream') === true

/** Answers with a stream that ends at once. Its comment has the reason. It has no id, so the reader keeps its position. */
export const askToReconnect = (reply: FastifyReply, reason: string): FastifyReply =>
  reply
    .code(200)
    .header('connection', 'close')
    .type(STREAM_TYPE)
    .send(`: ${reason.replace(/[\r\n]/g, ' ')}\nretry: ${RETRY_MS}\n\n`)

/** Sends the response's headers. From then on, the caller writes the response, not Fastify. */
export function startEventStream(reply: FastifyReply): ServerResponse {
  reply.hijack()
  const { raw } = reply
  for (const [name, value] of Object.entries(reply.getHeaders())) if (value !== undefined) raw.setHeader(name, value)
  // The header x-accel-buffering tells HTTP proxies such as nginx to pass on each event at once.
  raw.writeHead(200, { 'content-type': STREAM_TYPE, 'x-accel-buffering': 'no' })
  raw.on('error', () => {})
  return raw
}

const sinkOf = (response: ServerResponse, sendLarge: SendLarge): Sink => ({
  write: (text) => response.write(text),
  writeLarge: (map, signal) => sendLarge(map, response, signal),
  drained: (signal) => drained(response, signal),
})

function readQuestion(request: FastifyRequest): { of: Of; from: number | null } {
  const { query, headers } = request
  const { channel, user, from, ...more } = query as Record<string, string | string[] | undefined>
  const [unknown] = Object.keys(more)
  if (unknown !== undefined || (channel === undefined) === (user === undefined))
    throw new HttpError(400, 'give channel=NAME or user=NAME, and optionally from=POSITION or from=last')
  const refusal = channel === undefined ? checkName(user, 'user') : checkName(channel, 'channel')
  if (refusal !== null) throw new HttpError(400, refusal.description)
  const of = channel === undefined ? { user: user as string, token: tokenOf(request) } : (channel as string)
  // A browser that reconnects sends the same URL again, with its last position in this header. So the header takes precedence.
  const header = headers['last-event-id']
  if (header === EXPIRED) throw new HttpError(410, 'the position of this stream has expired; open a new one')
  if (header !== undefined && header !== '') return { of, from: readPosition(String(header), 'Last-Event-ID') }
  return { of, from: from === undefined || from === 'last' ? null : readPosition(String(from), 'from') }
}

export function readPosition(text: string, what: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new HttpError(400, `${what} must be a position: a whole number, 0 or more`)
}

/** The position after which a stream begins, and the cluster's position at that time. */
type Start = { position: number; cameAt: number }

/** @throws {CallError} `expired` if messages after `from` have expired */
async function findStart(client: Client, of: Of, from: number | null, signal: AbortSignal): Promise<Start> {
  if (from === null) return { position: await newest(client, of, signal), cameAt: 0 }
  const question = { ...(typeof of === 'string' ? { channel: of } : of), after: from, limit: 1 }
  const reply = await client.call('history', question, { deadlineMs: Number.POSITIVE_INFINITY, signal })
  return { position: from, cameAt: reply.position ?? 0 }
}

/** Asks for the newest position. Repeats the request if the answer is `stale`, because it may lack the newest events. */
async function newest(client: Client, of: Of, signal: AbortSignal): Promise<number> {
  const question = { ...(typeof of === 'string' ? { channel: of } : of), limit: 1 }
  for (;;) {
    const reply = await client.call('history', question, { deadlineMs: Number.POSITIVE_INFINITY, signal })
    if (reply.stale !== true) return Number(reply.position)
    await pause(RETRY_MS, signal)
  }
}

function refusalOf(error: unknown): unknown {
  if (!(error instanceof CallError)) return error
  if (error.code === 'unauthorised') return new HttpError(401, error.description)
  if (error.code === 'expired') return new HttpError(410, error.description)
  const isMissing = error.code === 'unknown_channel' || error.code === 'unknown_user'
  return new HttpError(isMissing ? 404 : error.retriable ? 503 : 400, error.description, error.reason)
}
