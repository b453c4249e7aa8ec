/**
 * Gives browsers the console on the management port. Without a login, only requests for the page's files are relayed.
 * Every relayed request has a pass and none of the client's own credentials, so it has exactly the login's rights.
 */
import { request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http'
import { pipeline } from 'node:stream/promises'
import { createPassSeal, PASS_HEADER, type Pass } from '../../../platform/keys/pass.ts'
import type { Seal } from '../../../platform/keys/seal.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { mayConnect } from '../../../platform/net/descriptors.ts'
import { sharedLookup } from '../../../platform/net/names.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Login } from '../access/logins.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { isRead } from './api.ts'
import { HttpError, pageError } from './errors.ts'
import { isFromOtherSite, OTHER_SITE } from './other-sites.ts'
import { type SessionOptions, Sessions, sessionOfCookie } from './sessions.ts'

const RELAYED_HEADERS = ['accept', 'content-type', 'idempotency-key', 'last-event-id', 'prefer']
/** Without its pass, the console refuses this host name. With `via`, no request counts as one from its own machine. */
const OWN_HEADERS = { host: 'management.invalid', via: '1.1 compasso' }
/** It allows for clocks that differ between hosts. */
const PASS_MS = 600_000
const RECHECK_MS = 5000

export type RelayOptions = SessionOptions & { host: string; port: number; warn: ThrottledWarn }

const pathOf = ({ url = '' }: IncomingMessage): string => url.split('?')[0]!

function isForFile(request: IncomingMessage): boolean {
  const path = pathOf(request)
  const isForPage = path === '/' && request.headers.accept?.includes('text/html') === true
  return isRead(request.method) && (isForPage || path.startsWith('/page/'))
}

function sendJson(response: ServerResponse, status: number, body: Data): void {
  response.writeHead(status, { 'content-type': 'application/json', 'cache-control': 'no-store', connection: 'close' })
  response.end(JSON.stringify(body))
}

export class ConsoleRelay {
  readonly #options: RelayOptions
  readonly #sessions: Sessions
  readonly #passes: Seal<Pass>
  #requests = 0

  constructor(options: RelayOptions) {
    this.#options = options
    this.#sessions = new Sessions(options)
    this.#passes = createPassSeal(options.clusterKey)
  }

  /** All other requests are left to the management API. */
  takes(request: IncomingMessage): boolean {
    const path = pathOf(request)
    if (isForFile(request) || path === '/session') return true
    const isOutsideApi = /^\/(?!api(\/|$))./.test(path)
    return (
      isOutsideApi &&
      (isRead(request.method) || request.method === 'POST') &&
      this.#sessions.cookieOf(request) !== undefined
    )
  }

  /** It never rejects. @param prolong restarts the time limit of the connection */
  async respond(request: IncomingMessage, response: ServerResponse, prolong: () => void): Promise<void> {
    try {
      if (isForFile(request)) return await this.#relay(request, response, null)
      if (isFromOtherSite(request)) throw pageError(403, OTHER_SITE)
      if (pathOf(request) !== '/session') return await this.#relayForUser(request, response, prolong)
      const body = await this.#sessions.answer(request, response)
      sendJson(response, response.statusCode, body)
    } catch (thrown) {
      const { status, body } = thrown instanceof HttpError ? thrown : pageError(503, (thrown as Error).message)
      if (response.headersSent) response.destroy()
      // Health checks ask for `/`, some as browsers do, and a listener is healthy without a console.
      else if (pathOf(request) === '/') sendJson(response, 200, { message: body.error })
      else sendJson(response, status, body)
    }
  }

  async #relayForUser(request: IncomingMessage, response: ServerResponse, prolong: () => void): Promise<void> {
    const login = await this.#sessions.loginOf(request)
    if (login === null) throw pageError(401, 'the session has ended; log in again')
    if (this.#requests >= LISTENER_LIMITS.management.consoleRequests)
      throw pageError(503, 'too many pages are open on the management port; try again', 'overloaded')
    // A stream ends with its session, or when its user is in doubt, but not as soon as the servers are in trouble.
    const afterError = (error: unknown): Login | null => (error instanceof HttpError ? null : login)
    const recheck = setInterval(async () => {
      if ((await this.#sessions.loginOf(request).catch(afterError)) === null) response.destroy()
      else prolong()
    }, RECHECK_MS)
    const session = sessionOfCookie(this.#sessions.cookieOf(request)!)
    this.#options.logouts.closeAtLogout(session, response)
    this.#requests++
    try {
      await this.#relay(request, response, {
        name: login.user,
        isUnlimited: login.defined?.isUnlimited ?? true,
        session,
      })
    } finally {
      this.#requests--
      clearInterval(recheck)
    }
  }

  async #relay(request: IncomingMessage, response: ServerResponse, user: Pass['user']): Promise<void> {
    const { host, port, warn } = this.#options
    const { method, url: path, socket } = request
    if (socket.destroyed) return
    if (!mayConnect('clients')) throw pageError(503, 'this node has too many connections; try again', 'overloaded')
    // The body of a GET would go out without a length, and the console would take it for a second request.
    const hasBody = method === 'POST'
    const isRelayed = (name: string): boolean =>
      RELAYED_HEADERS.includes(name) || (hasBody && name === 'content-length')
    const headers = {
      ...Object.fromEntries(Object.entries(request.headers).filter(([name]) => isRelayed(name))),
      ...OWN_HEADERS,
      [PASS_HEADER]: this.#passes.close({ address: socket.remoteAddress ?? '', user }, Date.now() + PASS_MS),
    }
    const upstream = httpRequest({ host, port, method, path, headers, agent: false, lookup: sharedLookup })
    socket.once('close', () => upstream.destroy())
    if (hasBody) request.pipe(upstream)
    else upstream.end()
    const answer = await new Promise<IncomingMessage | Error>((resolve) =>
      upstream.on('response', resolve).on('error', resolve),
    )
    if (socket.destroyed) return
    const isRefusedFile = !(answer instanceof Error) && user === null && answer.statusCode === 403
    if (answer instanceof Error || isRefusedFile) {
      const problem = `no console of this cluster and release answers at ${host}:${port}; check the listener's CONSOLE_HOST and HTTP_PORT`
      warn(problem)
      throw pageError(503, problem)
    }
    const { 'transfer-encoding': _, 'keep-alive': __, ...kept } = answer.headers
    response.writeHead(answer.statusCode!, { ...kept, connection: 'close' }).flushHeaders()
    await pipeline(answer, response)
  }
}
