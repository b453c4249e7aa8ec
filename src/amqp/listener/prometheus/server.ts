/** The port of RabbitMQ's Prometheus plug-in. A connection has one request, and without one the port does no work. */
import { once } from 'node:events'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer, type Socket } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { CONTENT_TYPE, toText } from '../../../platform/metrics/text.ts'
import { admit, closeOldestSilent } from '../../../platform/net/descriptors.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { Admit } from '../access/logins.ts'
import { readPattern } from '../access/patterns.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Listener } from '../listener.ts'
import { matchAll } from '../management/query.ts'
import { nextSlice, noteWork } from '../slices.ts'
import { Refusal } from '../wire/refusal.ts'
import { createGate } from './gate.ts'
import { type Endpoint, familiesOf } from './metrics.ts'
import { readScrape } from './scrape.ts'

export type PrometheusOptions = {
  port: number
  listener: Listener
  /** The listener's name, and the version of RabbitMQ that it follows. */
  name: string
  version: string | undefined
  admit: Admit
  warn: ThrottledWarn
}

type Answer = { status: number; body: Iterable<string> | AsyncIterable<string> }

const STEPS_PER_LINE = 3

export const ENDPOINTS: ReadonlyMap<string, Endpoint> = new Map([
  ['/metrics', 'aggregated'],
  ['/metrics/per-object', 'per-object'],
  ['/metrics/detailed', 'detailed'],
])

/** Metrics are no reason to keep clients waiting, so a port that cannot be opened costs only a warning. */
export async function openPrometheusPort(context: RoleContext, options: PrometheusOptions): Promise<void> {
  const { config, logger, onStop } = context
  const { port, listener, warn } = options
  const { connections, connectionMs, answerMs } = LISTENER_LIMITS.prometheus
  const whyRefused = createGate(context, options.admit)
  const refusal = (status: number, why: string): Answer => {
    if (status !== 404) warn('refused a scrape', { port, why })
    return { status, body: [`${why}\n`] }
  }

  async function answer(request: IncomingMessage): Promise<Answer> {
    const [path = '', ...query] = (request.url ?? '').split('?')
    const asked = ENDPOINTS.get(path.replace(/\/$/, ''))
    if (asked === undefined || !['GET', 'HEAD'].includes(request.method!))
      return refusal(404, `this port answers only GET ${[...ENDPOINTS.keys()].join(', ')}`)
    const endpoint = asked === 'aggregated' && config.prometheus.isPerObject ? 'per-object' : asked
    const { standing } = listener
    const why = await whyRefused(request, endpoint !== 'aggregated' && standing.is !== 'standby')
    if (why !== null) return refusal(401, why)
    // An answer without the queues would end their alerts.
    if (standing.is === 'waiting') return refusal(503, `no listener is active: ${standing.why}`)
    if (standing.is === 'active' && standing.term.isCutOff) return refusal(503, 'the cluster does not answer')
    const filter = new URLSearchParams(query.join('?'))
    const vhosts = endpoint === 'detailed' ? filter.getAll('vhost') : []
    const scrape = await readScrape(options, standing.is === 'active' ? standing.vhosts : null, vhosts)
    const pattern = endpoint === 'detailed' ? filter.get('queue') : null
    try {
      const names = scrape.queues.map(({ queue }) => queue.name)
      const matches = pattern ? await matchAll(names, readPattern(pattern)) : null
      if (matches !== null) scrape.queues = scrape.queues.filter((_, at) => matches[at])
    } catch (error) {
      return refusal(400, `queue: ${error instanceof Refusal ? error.why : 'the regular expression takes too long'}`)
    }
    return { status: 200, body: toText(familiesOf(scrape, endpoint, filter.getAll('family')), pause) }
  }

  /** An answer may still wait for the cluster when its socket has closed. */
  let answers = 0
  async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    answers++
    const made = answer(request)
      .catch(({ message }: Error) => refusal(503, message))
      .finally(() => answers--)
    const isInTime = await isDoneWithin(made, answerMs)
    const { status, body } = isInTime ? await made : refusal(503, 'the cluster does not answer in time')
    response.writeHead(status, {
      'content-type': CONTENT_TYPE,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      connection: 'close',
      ...(status === 401 && { 'www-authenticate': 'Basic realm="Compasso"' }),
    })
    // The client may have gone.
    await pipeline(Readable.from(body, { highWaterMark: 1 }), response).catch(() => {})
  }

  const http = createHttpServer((request, response) => void respond(request, response))
  http.maxRequestsPerSocket = 1
  const sockets = new Set<Socket>()
  const server = createServer(async (socket) => {
    socket.on('error', () => {})
    // Silent connections must not keep Prometheus out.
    if (answers >= connections || (sockets.size >= connections && !closeOldestSilent(sockets))) {
      warn(`refused a connection: the Prometheus port takes at most ${connections}`)
      return void socket.destroy()
    }
    if (!admit(socket, 'clients')) return
    const timer = setTimeout(() => socket.destroy(), connectionMs)
    sockets.add(socket)
    socket.once('close', () => {
      sockets.delete(socket)
      clearTimeout(timer)
    })
    await nextSlice()
    if (!socket.destroyed) http.emit('connection', socket)
  })
  try {
    await once(server.listen({ host: config.bindHost, port }), 'listening')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const cause = code === 'EADDRINUSE' ? 'is in use' : `cannot be opened (${code})`
    return logger.warn(
      `there are no metrics under RabbitMQ's names, because port ${port} ${cause}; set AMQP_PROMETHEUS_PORT`,
    )
  }
  server.on('error', ({ message }) => warn('cannot accept a connection', { why: message }))
  onStop(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
}

function pause(lines: number): Promise<void> | null {
  noteWork(lines * STEPS_PER_LINE)
  return nextSlice()
}
