/**
 * The health check `GET /healthz`: 200 if requests would succeed now, 503 if not. The body describes the process and
 * its state. It also shows the process's Lamport clock, like a log line does: the check is not a message of the system,
 * so it does not advance the clock. The same port serves `GET /trace` (trace.ts), `/logs` (recent-log.ts), and the
 * metrics: `/metrics` for Prometheus, `/metrics.json` for the console. A server also has `/peer`, where tools learn
 * its peer port while ref is away. A listener has `/amqp` and paths below it, and a node `/rabbitmqctl`.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { readClusterName } from '../../protocol/belonging.ts'
import { LOGIN_STEP } from '../../protocol/rights.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import type { Door } from '../base/door.ts'
import { isSameSecret } from '../keys/tokens.ts'
import type { Trace } from '../logger/trace.ts'
import type { Readings } from '../metrics/measure.ts'
import { toPrometheus } from '../metrics/prometheus.ts'
import { admit, closeOldestSilent } from '../net/descriptors.ts'
import { CLUSTER_HEADER, meet, recentForeignProcesses } from '../net/own-cluster.ts'
import { isOwnHost } from './http-guard.ts'
import { type Instruments, MAIN_INSTRUMENTS } from './instruments.ts'
import { isLoopback } from './open-ports.ts'

/** These paths are for operators. Web pages must not read them by DNS rebinding, so they need an address as Host. */
const PRIVATE = ['/trace', '/logs', '/peer', '/amqp', '/amqp/queues', '/variables']
const METRICS = ['/metrics', '/metrics.json']
/** Readers of the trace stay connected, and must leave connections for the health check. */
const MAX_TRACE_READERS = 16
const MAX_CONNECTIONS = 64

export type Health = { set(ready: boolean, detail?: Record<string, unknown>): void }

/** Reads what `/metrics` shows. */
export type Scrape = (hidesAmqp: boolean) => Promise<Parameters<typeof toPrometheus>[0]>

/** The path at which a health port gives the readings for a scrape. */
export const scrapePath = (hidesAmqp: boolean): string => `/metrics.json?${hidesAmqp ? 'native' : 'scrape'}`

export type HealthAccess = {
  /** Once the door is closed, the private paths need it as a bearer token. */
  token: string
  door: Door
  /** Whether the metrics are private too. */
  hidesMetrics?: boolean
  /** Whether the metrics of AMQP queues need it. */
  hidesAmqp?(): boolean
  /** Gives the id with which the commands on this host find the token (../keys/key-note.ts). Everybody is told it. */
  note?(): string | null
}

export type JsonAnswer = [status: number, body: object]
export type JsonRoute = (request: {
  query: Record<string, string>
  token: string
  /** A route should check the token before it reads this. */
  body: Readable
  isAbandoned(): boolean
}) => JsonAnswer | Promise<JsonAnswer>

/** @param isOperator whether the request could read the private paths */
export type TextRoute = (query: URLSearchParams, isOperator: boolean) => Promise<string>

export type HealthServer = Health & {
  /** The port that it listens on. */
  port: number
  /** Adds the route `/peer`. */
  setWhereabouts(whereabouts: Whereabouts): void
  /** Adds a private route that not even a guest or a token opens from another host. */
  tellThisHost(path: string, answer: object): void
  /** Adds a route for every address. It must tell others than operators only whether a check passes. */
  addText(path: string, route: TextRoute): void
  /** A route for POST must check the token itself. */
  addRoute(method: 'GET' | 'POST', path: string, route: JsonRoute): void
  /** Replaces the role's own metrics. */
  setScrape(scrape: Scrape): void
  close(): Promise<void>
}

/**
 * Starts the health server. It reports "not ready" until `set` is called.
 * @param port 0 for any free port
 * @param clock reads the process's Lamport clock
 * @param access without it, all paths are open
 * @throws any error from listening: EADDRINUSE, EACCES, EADDRNOTAVAIL
 */
export async function startHealth(
  role: string,
  host: string,
  port: number,
  clock: () => number,
  access?: HealthAccess,
  { readMetrics, recentLog, trace }: Instruments = MAIN_INSTRUMENTS,
): Promise<HealthServer> {
  let ready = false
  let detail: Record<string, unknown> = {}
  const hasToken = ({ headers }: IncomingMessage): boolean =>
    access !== undefined && isSameSecret(headers.authorization ?? '', `Bearer ${access.token}`)
  const isOperator = (request: IncomingMessage): boolean => access?.door.isClosed !== true || hasToken(request)
  const hidesAmqp = (request: IncomingMessage): boolean =>
    request.url === scrapePath(true) || (!hasToken(request) && access?.hidesAmqp?.() === true)
  const readings = (isScrape: boolean, request: IncomingMessage): Readings => ({
    uptime_seconds: process.uptime(),
    ...readMetrics(isScrape, isScrape && hidesAmqp(request)),
    ready: Number(ready),
    lamport_time: clock(),
  })
  const routes = new Map<string, (response: ServerResponse) => Promise<void> | void>([
    [
      '/healthz',
      (response) => sendJson(response, ready ? 200 : 503, { role, ready, ...detail, ...foreign(), clock: clock() }),
    ],
    ['/trace', (response) => sendTrace(response, trace)],
    ['/logs', (response) => sendJson(response, 200, recentLog.read())],
    ['/metrics', (response) => sendMetrics(response, [{ labels: {}, readings: readings(true, response.req) }])],
    [
      '/metrics.json',
      (response) => sendJson(response, 200, readings(/\?(scrape|native)$/.test(response.req.url!), response.req)),
    ],
  ])
  const posts: typeof routes = new Map()
  const server = createServer(async (request, response) => {
    response.setHeader('cache-control', 'no-store').setHeader('x-content-type-options', 'nosniff')
    const path = request.url?.split('?')[0] ?? ''
    const route = (request.method === 'POST' ? posts : routes).get(path)
    if (route === undefined || !['GET', 'HEAD', 'POST'].includes(request.method!))
      return sendJson(response, 404, { error: `this port answers only GET ${[...routes.keys()].join(', ')}` })
    // A node's own port answers a foreign node too, so that it can compare the clusters.
    const cluster = role === 'node' ? '' : readClusterName(request.headers[CLUSTER_HEADER])
    const refusal = meet({ cluster, port: 'health', address: `a process on ${request.socket.remoteAddress}` })
    if (refusal !== null) return sendJson(response, 421, { error: refusal })
    if (PRIVATE.includes(path) && !isOwnHost(request.headers.host ?? host, []))
      return sendJson(response, 403, { error: `ask for ${path} with an IP address or localhost` })
    const isPrivate = PRIVATE.includes(path) || (METRICS.includes(path) && access?.hidesMetrics === true)
    if (isPrivate && !isOperator(request)) {
      const step = METRICS.includes(path) ? `; ${LOGIN_STEP}` : ''
      const error = `${path} needs the bearer token that compasso monitoring-token prints${step}`
      return sendJson(response, 401, { error, note: access?.note?.() })
    }
    if (isPrivate && access !== undefined && !hasToken(request))
      response.once(
        'close',
        access.door.onClose(() => response.destroy()),
      )
    try {
      await route(response)
    } catch (error) {
      if (response.headersSent) response.destroy()
      else sendJson(response, 500, { error: (error as Error).message })
    }
  })
  limit(server)
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, resolve)
  })
  const address = server.address()
  return {
    port: typeof address === 'object' && address !== null ? address.port : port,
    set(nowReady, nowDetail = {}) {
      ready = nowReady
      detail = nowDetail
    },
    setWhereabouts: (whereabouts) => void routes.set('/peer', (response) => sendJson(response, 200, whereabouts)),
    setScrape: (scrape) =>
      void routes.set('/metrics', async (response) => sendMetrics(response, await scrape(hidesAmqp(response.req)))),
    addRoute: (method, path, route) =>
      void (method === 'POST' ? posts : routes).set(path, (response) => sendAnswer(response, route)),
    tellThisHost: (path, answer) =>
      void routes.set(path, (response) => {
        const { remoteAddress = '', localAddress } = response.req.socket
        if (isLoopback(remoteAddress) || remoteAddress === localAddress) return sendJson(response, 200, answer)
        return sendJson(response, 403, { error: `ask for ${path} on this host` })
      }),
    addText: (path, route) =>
      void routes.set(path, async (response) => {
        const { req: request } = response
        if (!isOwnHost(request.headers.host ?? host, []))
          return sendJson(response, 403, { error: `ask for ${path} with an IP address or localhost` })
        const text = await route(new URL(request.url!, 'http://localhost').searchParams, isOperator(request))
        if (!isOperator(request)) response.setHeader('compasso-note', access?.note?.() ?? '')
        response.writeHead(200, { 'content-type': 'text/plain; charset=utf-8' }).end(text)
      }),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

/** The field `strangers` describes the processes of other clusters that this process has refused lately. */
function foreign(): { strangers?: string[] } {
  const found = recentForeignProcesses()
  return found.length === 0 ? {} : { strangers: found }
}

function sendJson(response: ServerResponse, status: number, answer: unknown): void {
  const body = Buffer.from(`${JSON.stringify(answer)}\n`)
  response.writeHead(status, { 'content-type': 'application/json; charset=utf-8', 'content-length': body.length })
  response.end(body)
}

async function sendAnswer(response: ServerResponse, route: JsonRoute): Promise<void> {
  const { url, headers, socket } = response.req
  const query = Object.fromEntries(new URL(url!, 'http://localhost').searchParams)
  const token = headers.authorization?.replace(/^Bearer /, '') ?? ''
  sendJson(response, ...(await route({ query, token, body: response.req, isAbandoned: () => socket.destroyed })))
}

async function sendMetrics(response: ServerResponse, processes: Parameters<typeof toPrometheus>[0]): Promise<void> {
  const { type, text } = await toPrometheus(processes)
  response.writeHead(200, { 'content-type': type }).end(text)
}

function sendTrace(response: ServerResponse, trace: Trace): void {
  if (trace.readers >= MAX_TRACE_READERS)
    return sendJson(response, 503, { error: `the trace already has ${MAX_TRACE_READERS} readers` })
  response.writeHead(200, { 'content-type': 'application/x-ndjson' })
  if (response.req.method === 'HEAD') response.end()
  else trace.addReader(response)
}

// All requests are small, so a connection that is idle or sends slowly is closed.
function limit(server: Server): void {
  server.requestTimeout = 5000
  server.headersTimeout = 5000
  server.keepAliveTimeout = 5000
  const open = new Set<Socket>()
  server.prependListener('connection', (socket: Socket) => {
    // Silent connections must not keep a health check out.
    if (open.size >= MAX_CONNECTIONS && !closeOldestSilent(open)) socket.destroy()
    else if (admit(socket, 'cluster')) open.add(socket.once('close', () => open.delete(socket)))
  })
}
