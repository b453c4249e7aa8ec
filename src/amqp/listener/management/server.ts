/**
 * The management port: RabbitMQ's API, and the console for browsers. A connection has one request, so no answer of the
 * API outlives its term.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { finished } from 'node:stream/promises'
import { onAbort } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { readBasic } from '../../../platform/net/basic.ts'
import type { Admit, Login } from '../access/logins.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Listener } from '../listener.ts'
import { nextSlice } from '../slices.ts'
import { type Api, isRead } from './api.ts'
import { maxBodyBytes, readAtMost, tooLarge } from './bodies.ts'
import type { ConsoleRelay } from './console-relay.ts'
import { forbidden, HttpError } from './errors.ts'
import { GUEST_ELSEWHERE, isFromBrowser, isFromOtherSite, isGuestElsewhere, OTHER_SITE } from './other-sites.ts'
import type { Answer } from './request.ts'
import { Viewer } from './viewer.ts'

export type ManagementOptions = {
  api: Api
  listener: Listener
  /** What a standby sends before the bytes of a client. */
  prefix: Buffer
  consoleRelay: ConsoleRelay
  /** The host names of this machine, besides `localhost`. */
  ownNames: readonly string[]
  open(socket: Socket): Duplex
  admit: Admit
  warn: ThrottledWarn
}

export class Management {
  readonly #options: ManagementOptions
  readonly #http = createServer((request, response) => void this.#respond(request, response))
  #sockets = 0
  /** A request for the console may still wait for the cluster when its socket has closed. */
  #relayed = 0
  readonly #timeLimits = new WeakMap<Duplex, NodeJS.Timeout>()

  constructor(options: ManagementOptions) {
    this.#options = options
    this.#http.maxRequestsPerSocket = 1
  }

  /** @param isPassedOn whether it comes from a standby, and so must not be passed on again */
  accept(socket: Socket, isPassedOn: boolean): void {
    const turn = nextSlice()
    if (turn !== null) return void turn.then(() => socket.destroyed || this.accept(socket, isPassedOn))
    const { api, listener, prefix, open, warn } = this.#options
    const { connections, connectionMs } = LISTENER_LIMITS.management
    if (Math.max(this.#sockets, this.#relayed + api.running) >= connections) {
      warn(`refused a connection: the management API takes at most ${connections}`)
      return void socket.destroy()
    }
    const { standing, relays } = listener
    const isRelayed = standing.is === 'standby' && !isPassedOn
    let written = 0
    const timer = setTimeout(() => {
      // A standby cannot tell the console's streams from other answers. The active listener ends those in time.
      const isFlowing = isRelayed && socket.bytesWritten > written
      written = socket.bytesWritten
      if (isFlowing) timer.refresh()
      else socket.destroy()
    }, connectionMs)
    this.#sockets++
    socket.once('close', () => {
      this.#sockets--
      clearTimeout(timer)
    })
    if (isRelayed) return relays.add(socket, standing.active, prefix)
    const stream = open(socket)
    this.#timeLimits.set(stream, timer)
    this.#http.emit('connection', stream)
    stream.resume()
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { api, consoleRelay } = this.#options
    const { method = '', url = '', socket } = request
    const prolong = (): void => void this.#timeLimits.get(socket)?.refresh()
    if (consoleRelay.takes(request)) {
      this.#relayed++
      return consoleRelay.respond(request, response, prolong).finally(() => this.#relayed--)
    }
    const ending = new AbortController()
    response.once('close', () => ending.abort())
    onAbort(ending.signal, () => response.writableFinished || socket.destroy())
    const answer = await api.answer({
      method,
      url,
      contentType: request.headers['content-type'],
      reason: request.headersDistinct['x-reason']?.[0],
      logIn: async (vhosts) => new Viewer(await this.#logIn(request), vhosts),
      readBody: (onBytes) => readBody(request, onBytes),
      ending,
    })
    // A client that is still sending would get a reset in place of its refusal.
    if (!request.complete && !isTooLong(request)) await finished(request.resume()).catch(() => {})
    // Taking many messages may last longer than a connection otherwise does.
    await send(response, answer, ending.signal, isRead(method) ? undefined : prolong).catch(() => ending.abort())
  }

  /** D50 */
  async #logIn(request: IncomingMessage): Promise<Login> {
    const given = readBasic(request.headers.authorization)
    if (!isRead(request.method) && isFromOtherSite(request)) throw forbidden(OTHER_SITE)
    // Other programs may use any host name.
    if (given !== null && isFromBrowser(request) && isGuestElsewhere(request, given.password, this.#options.ownNames))
      throw forbidden(GUEST_ELSEWHERE)
    const login = given && (await this.#options.admit(given.user, given.password))
    // Only here does RabbitMQ spell it with a z.
    if (!login) throw new HttpError(401, 'Login failed', { error: 'not_authorized' })
    return login
  }
}

const isTooLong = ({ headers }: IncomingMessage): boolean => Number(headers['content-length']) > maxBodyBytes()

async function readBody(request: IncomingMessage, onBytes: (bytes: number) => void): Promise<Buffer> {
  if (isTooLong(request)) throw tooLarge(maxBodyBytes())
  return readAtMost(request, maxBodyBytes(), onBytes)
}

/** D49: it asks for the next piece of the body only when the socket has taken the earlier ones. */
async function send(
  response: ServerResponse,
  { status, headers, body }: Answer,
  ended: AbortSignal,
  onPiece?: () => void,
): Promise<void> {
  const isEmpty = Array.isArray(body) && body.length === 0
  response.sendDate = false
  response.statusCode = status
  const own = {
    ...(!isEmpty && { 'content-type': 'application/json' }),
    'cache-control': 'no-store',
    connection: 'close',
  }
  for (const [name, value] of Object.entries({ ...own, ...headers })) response.setHeader(name, value)
  for await (const piece of body) {
    let forget = (): void => {}
    const error = await new Promise<unknown>((resolve) => {
      forget = onAbort(ended, () => resolve(ended.reason))
      response.write(piece, resolve)
    })
    forget()
    if (error) throw error
    onPiece?.()
  }
  response.end()
}
