/** Answers a request to the management API, whichever door it has come through (server.ts, sealed-door.ts). */
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { onAbort } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import type { Holder } from '../buffers.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Listener } from '../listener.ts'
import type { Vhosts } from '../vhosts.ts'
import { badRequest, httpErrorOf, IN_DOUBT, unavailable, wrongMethod } from './errors.ts'
import type { Answer, Request } from './request.ts'
import { findRoutes, PROBES, routeFor } from './routes.ts'
import type { Viewer } from './viewer.ts'

export type ApiOptions = Pick<Request, 'ports' | 'tls' | 'members'> & {
  listener: Listener
  consolePort: number
  warn: ThrottledWarn
}

export type Call = {
  method: string
  /** The path and the query. */
  url: string
  contentType?: string | undefined
  reason?: string | undefined
  /** @throws {HttpError | Refusal} */
  logIn(vhosts: Vhosts): Viewer | Promise<Viewer>
  /** It is asked only after the login, and not for a read. @param onBytes gets how many have come so far */
  readBody(onBytes: (bytes: number) => void): Promise<Buffer>
  /** The door aborts it when the answer is over. If the API aborts it, the door must break the answer off. */
  ending: AbortController
}

/** RabbitMQ has pages here that need no login, and probes ask for them. */
const PAGES = /^\/(api\/?|(api\/)?index\.html)?$/

export const isRead = (method: string | undefined): boolean => method === 'GET' || method === 'HEAD'

export class Api {
  /** The requests that are being carried out. One may still wait for the cluster when its client has gone. */
  running = 0
  readonly #options: ApiOptions
  #unreadRows = 0

  constructor(options: ApiOptions) {
    this.#options = options
  }

  /** It never rejects, but the pieces of the body may. */
  async answer(call: Call): Promise<Answer> {
    const { answerMs, writeMs } = LISTENER_LIMITS.management
    this.running++
    const answer = this.#carryOut(call).finally(() => this.running--)
    try {
      if (await isDoneWithin(answer, isRead(call.method) ? answerMs : writeMs)) return await answer
      throw unavailable(`the cluster does not answer in time${isRead(call.method) ? '' : `; ${IN_DOUBT}`}`)
    } catch (thrown) {
      const { status, body, headers, why } = httpErrorOf(thrown)
      if (status !== 404) this.#options.warn('refused a management request', { why })
      return { status, headers, body: [JSON.stringify(body)] }
    }
  }

  async #carryOut({ method, url, contentType = '', reason, logIn, readBody, ending }: Call): Promise<Answer> {
    const { listener, ports, tls, members, consolePort } = this.#options
    const { standing } = listener
    if (standing.is !== 'active') throw unavailable('no listener is active')
    if (standing.term.isCutOff) throw unavailable('the cluster does not answer')
    const [path = '', ...rest] = url.split('?')
    if (PAGES.test(path) && isRead(method)) {
      const message = `Compasso does not have RabbitMQ's management page. Open its console, on port ${consolePort}.`
      return { status: 200, body: [JSON.stringify({ message })] }
    }
    const [{ vhosts }, ended] = [standing, ending.signal]
    const probe = PROBES.get(path.replace(/\/$/, ''))
    if (probe !== undefined) {
      if (!isRead(method)) throw wrongMethod(['GET'])
      return { status: 200, body: await probe({ common: vhosts.common, clients: listener, members }) }
    }
    const { routes, names } = findRoutes(partsOf(path))
    let viewer = await logIn(vhosts)
    const route = routeFor(routes, method)

    const holder: Holder = { evict: () => ending.abort() }
    const holdBytes = (bytes: number): void => vhosts.common.buffers.set(holder, ended.aborted ? 0 : bytes)
    onAbort(ended, () => holdBytes(0))
    let body: Buffer = Buffer.alloc(0)
    if (!isRead(method)) {
      body = await readBody(holdBytes)
      // A slow client must not outlast its user, its key or the term.
      viewer = await logIn(vhosts)
      if (listener.standing !== standing) throw unavailable('no listener is active')
    }
    const request: Request = {
      viewer,
      query: new URLSearchParams(rest.join('?')),
      body,
      contentType,
      reason,
      vhosts,
      common: vhosts.common,
      clients: listener,
      ports,
      tls,
      members,
      ended,
      hold: (rows) => this.#hold(rows, ended),
      holdBytes,
    }
    const result = await route(request, ...names)
    return 'status' in result ? result : { status: 200, body: result }
  }

  #hold(rows: number, ended: AbortSignal): void {
    if (this.#unreadRows >= LISTENER_LIMITS.management.unreadRows)
      throw unavailable('too many long lists are being read; try again')
    this.#unreadRows += rows
    onAbort(ended, () => {
      this.#unreadRows -= rows
    })
  }
}

function partsOf(path: string): string[] {
  try {
    return path.replace(/\/$/, '').split('/').map(decodeURIComponent)
  } catch {
    throw badRequest('the path has a wrong escape; write % as %25')
  }
}
