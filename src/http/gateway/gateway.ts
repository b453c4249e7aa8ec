/**
 * The HTTP gateway: JSON-RPC, server-sent events, the description of the services, and a health check. All HTTP requests share
 * one client of the cluster, so calls made at the same moment are sent in one batch.
 */

import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import Fastify, { type FastifyError, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import type { Client } from '../../client/client.ts'
import { fitBudget } from '../../platform/base/budgets.ts'
import { PASS_HEADER, type Pass } from '../../platform/keys/pass.ts'
import type { Seal } from '../../platform/keys/seal.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { type GuardOptions, refusalOf } from '../../platform/process/http-guard.ts'
import type { Reason } from '../../protocol/errors.ts'
import { Semaphore } from '../rpc/semaphore.ts'
import { passes } from './access/caller.ts'
import { shareConnections } from './access/shares.ts'
import { addCheck } from './checks.ts'
import { addEventsRoute, askToReconnect, isEventSource, STOPPING } from './events/events-route.ts'
import { addFrontPage, type PageFiles } from './front-page.ts'
import type { HeldPort } from './held-port.ts'
import { endsConnection, errorBody, HttpError } from './http-error.ts'
import { HTTP_LIMITS } from './limits.ts'
import { servedAt } from './openrpc-server.ts'
import { decodeRequests } from './request-text.ts'
import { isSendingLarge } from './rpc-body.ts'
import { addRpcRoute, type RpcRouteOptions } from './rpc-route.ts'
import { closeSilent, ifStillSilent } from './silence.ts'
import { createWaits } from './waits.ts'

export type GatewayOptions = {
  /** It must keep `large` in its replies and subscriptions. */
  client: Client
  openRpc(): object | Promise<object>
  logger: Logger
  guard: GuardOptions
  /** Without it, all requests from a management port are refused. */
  passSeal?: Seal<Pass>
  /** The address of the reverse proxy whose X-Forwarded-For is believed. */
  trustedProxy?: string
  /** The answer to `/healthz`. `ready`: whether the cluster answers requests. */
  health(): { ready: boolean } & Record<string, unknown>
  invokeFor: RpcRouteOptions['invokeFor']
  /** What a browser gets at `/`. */
  page?: () => PageFiles
  routes?: ((app: FastifyInstance) => void)[]
}

export type Gateway = {
  /** @returns the port that was bound @throws the error of the operating system, such as EADDRINUSE or EACCES */
  listen(host: string, port: number): Promise<number>
  /** Serves a port that is bound already, in place of `listen`. */
  takeOver(held: HeldPort): Promise<void>
  /** The number of calls so far, and of open event streams. */
  counts(): { calls: number; streams: number }
  /** Accepts no more requests and ends the streams. Resolves when all answers have been sent. */
  close(): Promise<void>
  /** Closes all remaining connections at once. */
  cut(): void
}

export function createGateway(options: GatewayOptions): Gateway {
  const { client, openRpc, logger, guard, health, invokeFor } = options
  const app = createApp(logger, options.trustedProxy)
  let calls = 0
  let isStopping = false
  addGuard(app, guard, options.passSeal)
  addCheck(app, () => {
    if (isStopping) throw new HttpError(503, STOPPING)
  })
  decodeRequests(app)
  const waits = createWaits()
  const largeMemory = new Semaphore(fitBudget('httpLarge'))
  addRpcRoute(app, {
    largeMemory,
    invokeFor,
    waits,
    onCalls: (count) => {
      calls += count
    },
  })
  const events = addEventsRoute(app, client, logger, largeMemory)
  for (const add of options.routes ?? []) add(app)
  const read = (url: string, handler: (request: FastifyRequest, reply: FastifyReply) => unknown): void => {
    app.route({ method: ['GET', 'HEAD'], url, handler: async (request, reply) => handler(request, reply) })
  }
  addFrontPage(app, options.page)
  read('/openrpc.json', async (request) => servedAt(await openRpc(), request))
  read('/healthz', (_, reply) => {
    const state = health()
    reply.code(state.ready ? 200 : 503)
    return state
  })
  return {
    async listen(host, port) {
      await app.listen({ host, port })
      const address = app.server.address()
      return typeof address === 'object' && address !== null ? address.port : port
    },
    async takeOver(held) {
      await app.ready()
      held.handTo(app.server)
    },
    counts: () => ({ calls, streams: events.streams }),
    close: async () => {
      isStopping = true
      events.close()
      waits.close()
      await app.close()
    },
    cut: () => app.server.closeAllConnections(),
  }
}

const ROUTES: Readonly<Record<string, string>> = {
  '/rpc': 'POST',
  '/session': 'GET, POST, DELETE',
  '/events': 'GET',
  '/live': 'GET',
  '/line': 'GET',
  '/metrics': 'GET',
  '/summary': 'GET',
  '/audit': 'GET',
  '/logs': 'GET',
  '/queues': 'GET',
  '/queues/of': 'GET',
  '/amqp': 'GET',
  '/amqp/close': 'POST',
  '/command': 'POST',
  '/past': 'GET',
  '/storage': 'GET',
  '/': 'GET, HEAD',
  '/openrpc.json': 'GET, HEAD',
  '/healthz': 'GET, HEAD',
}

const STREAMS = ['/events', '/live']
/** The statuses of faults that will pass. */
const PASSING = [429, 503]

function noSchemas(): never {
  throw new Error("routes cannot have Fastify's schemas")
}

function createApp(logger: Logger, trustedProxy: string | undefined): FastifyInstance {
  const { headersMs, requestMs, silenceMs, idleMs, announcedIdleMs, connections } = HTTP_LIMITS
  const app = Fastify({
    logger: false,
    trustProxy: trustedProxy ?? false,
    exposeHeadRoutes: false,
    // Fastify's own refusal would bypass the error handler, and so stop an EventSource for good.
    return503OnClosing: false,
    connectionTimeout: silenceMs,
    requestTimeout: requestMs,
    keepAliveTimeout: idleMs,
    http: { headersTimeout: headersMs, connectionsCheckingInterval: 1000 },
    // Routes check their input with zod. Fastify's own compilers would take a tenth of the console's start.
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
    clientErrorHandler: handleClientError,
    frameworkErrors: (error, _, reply) => sendError(reply, 400, error.message),
  })
  shareConnections(app.server, connections)
  closeSilent(app.server)
  const keepAlive = `timeout=${announcedIdleMs / 1000}`
  app.server.prependListener('request', (_, response) => response.setHeader('keep-alive', keepAlive))
  app.setErrorHandler((error: FastifyError, request, reply) => {
    // A client that closes the connection in the middle of a request causes an error too. That is not a fault of the gateway.
    const isGone = request.raw.destroyed && error.code === 'ECONNRESET'
    const status = isGone ? 400 : (error.statusCode ?? 500)
    if (status >= 500 && !(error instanceof HttpError))
      logger.error({ err: error, url: request.url }, 'a request failed')
    if (PASSING.includes(status) && STREAMS.includes(request.routeOptions.url ?? '') && isEventSource(request))
      return askToReconnect(reply, error.message)
    if (error instanceof HttpError) return sendError(reply, status, error.message, error.reason)
    return sendError(reply, status, status < 500 ? error.message : 'an error in the gateway; its log output says more')
  })
  app.setNotFoundHandler((request, reply) => {
    const path = request.url.split('?')[0]!
    const allowed = Object.hasOwn(ROUTES, path) ? ROUTES[path]! : null
    if (allowed === null) return sendError(reply, 404, `there is no ${path.slice(0, 100)}; GET / lists all paths`)
    return sendError(reply.header('allow', allowed), 405, `${path} takes ${allowed}`)
  })
  return app
}

/** Checks whether a request is allowed (see http-guard.ts), before anything else in it is processed. */
function addGuard(app: FastifyInstance, guard: GuardOptions, passSeal: Seal<Pass> | undefined): void {
  addCheck(app, (request, reply) => {
    reply.headers({
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'content-security-policy': "default-src 'none'; connect-src 'self'; frame-ancestors 'none'",
    })
    // A pipelined response has no socket yet, and may never emit the `close` on which routes give back their resources.
    if (reply.raw.socket === null)
      throw new HttpError(429, 'pipelining is not supported; wait for each response, or send a batch')
    const sealed = text(request.headers[PASS_HEADER])
    if (sealed !== undefined) {
      const pass = passSeal?.open(sealed)
      if (pass == null) throw new HttpError(403, "the listener's pass has expired, or is of another cluster")
      // The listener has refused the pages of other sites.
      return void passes.set(request, pass)
    }
    const { host, origin, 'sec-fetch-site': site, 'sec-fetch-mode': mode } = request.headers
    const asked = { host, origin, site: text(site), mode: text(mode) }
    const refusal = refusalOf(asked, guard)
    if (refusal !== null) throw new HttpError(403, refusal.description, refusal.reason)
    if (guard.corsOrigin === null) return
    reply.header('vary', 'Origin')
    if (origin !== guard.corsOrigin) return
    reply.header('access-control-allow-origin', origin)
    if (request.method !== 'OPTIONS') return
    void reply
      .code(204)
      .headers({
        'access-control-allow-methods': 'GET, HEAD, POST',
        'access-control-allow-headers': 'authorization, content-type, idempotency-key, last-event-id, prefer',
        'access-control-max-age': '600',
      })
      .send()
  })
}

const text = (header: string | string[] | undefined): string | undefined =>
  header === undefined ? undefined : String(header)

function sendError(reply: FastifyReply, status: number, message: string, reason?: Reason): FastifyReply {
  if (endsConnection(status)) reply.header('connection', 'close')
  if (status === 401) reply.header('www-authenticate', 'Bearer')
  if (PASSING.includes(status)) reply.header('retry-after', '1')
  return reply.code(status).type('application/json; charset=utf-8').send(errorBody(message, reason))
}

/** Answers requests that are not valid HTTP or arrive too slowly. Fastify has no response object for them, only the socket. */
function handleClientError(error: Error & { code?: string }, socket: Socket): void {
  if (error.code !== 'ERR_HTTP_REQUEST_TIMEOUT') refuseConnection(error, socket)
  // The request may have waited unread while this process stalled. Its first byte starts Node's time limits again.
  else if (socket.bytesRead === 0) ifStillSilent(socket, () => refuseConnection(error, socket))
  else if (!isSendingLarge(socket)) refuseConnection(error, socket)
}

function refuseConnection(error: Error & { code?: string }, socket: Socket): void {
  if (!socket.writable || error.code === 'ECONNRESET') {
    socket.destroy()
    return
  }
  const [status, why] = REFUSALS[error.code ?? ''] ?? [400, 'the request is not valid HTTP']
  const body = errorBody(why)
  const head = [`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, 'content-type: application/json; charset=utf-8']
  socket.end([...head, `content-length: ${Buffer.byteLength(body)}`, 'connection: close', '', body].join('\r\n'))
}

const REFUSALS: Readonly<Record<string, [status: number, why: string]>> = {
  ERR_HTTP_REQUEST_TIMEOUT: [408, 'the request arrived too slowly'],
  HPE_HEADER_OVERFLOW: [431, 'the headers are too large'],
  // curl sends the bytes of `?channel=baião` as they are.
  HPE_INVALID_URL: [400, 'the URL has a character that needs an escape; write ã as %C3%A3'],
}
