/**
 * The route `/session` of the management port. The cookie has the sealed name and password, which are checked at each
 * use. So a session works on every listener, and only until its logout, and while the same login would
 * open an AMQP connection.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { json } from 'node:stream/consumers'
import { z } from 'zod'
import type { Logouts } from '../../../http/rpc/logouts.ts'
import { createSeal, type Seal } from '../../../platform/keys/seal.ts'
import { sessionOf } from '../../../platform/keys/tokens.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import type { Admit, Login } from '../access/logins.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { HttpError, pageError } from './errors.ts'
import { GUEST_ELSEWHERE, isGuestElsewhere } from './other-sites.ts'
import { isManagementUser } from './viewer.ts'

const CREDENTIALS = z.object({ user: z.string().min(1), password: z.string() })
/** Browsers keep a cookie of up to 4096 bytes. */
const BODY_BYTES = 2048

type Credentials = z.output<typeof CREDENTIALS>
export type SessionOptions = Pick<RoleContext, 'clusterKey' | 'audit'> & {
  admit: Admit
  logouts: Logouts
  ownNames: readonly string[]
}

/** Base64 has several spellings of the same bytes, and the seal opens them all. */
export const sessionOfCookie = (cookie: string): string => sessionOf(Buffer.from(cookie, 'base64url').toString('hex'))

export class Sessions {
  readonly #options: SessionOptions
  readonly #seal: Seal<Credentials>
  /** The ports of a host share their cookies, so each cluster has a name of its own. */
  readonly #cookieName: string

  constructor(options: SessionOptions) {
    this.#options = options
    this.#seal = createSeal(options.clusterKey, 'management session')
    this.#cookieName = `compasso_amqp_${options.clusterKey.secretFor('cookie name').toString('hex', 0, 4)}`
  }

  /** It has not been checked. */
  cookieOf({ headers }: IncomingMessage): string | undefined {
    const start = `${this.#cookieName}=`
    return headers.cookie
      ?.split(/; */)
      .find((one) => one.startsWith(start))
      ?.slice(start.length)
  }

  /** @throws {Refusal} if the password cannot be checked now  @throws {HttpError} if the user is in doubt */
  async loginOf(request: IncomingMessage): Promise<Login | null> {
    const cookie = this.cookieOf(request) ?? ''
    const credentials = this.#seal.open(cookie)
    if (credentials === null || (await this.#options.logouts.hasEnded(sessionOfCookie(cookie)))) return null
    const login = await this.#options.admit(credentials.user, credentials.password)
    return login !== null && isManagementUser(login) ? login : null
  }

  /** @throws {HttpError | Refusal} */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<Data> {
    if (request.method === 'POST') return this.#logIn(request, response)
    // A user who is in doubt must get the form, in order to log in as another.
    const unlessInDoubt = (error: unknown): null | Promise<never> =>
      error instanceof HttpError ? null : Promise.reject(error)
    if (request.method === 'DELETE') await this.#logOut(this.cookieOf(request) ?? '', response)
    const login = request.method === 'DELETE' ? null : await this.loginOf(request).catch(unlessInDoubt)
    // A page that goes on sending an old password would use up the user's attempts.
    if (login === null && this.cookieOf(request) !== undefined) this.#setCookie(response, '', 0)
    return { user: login?.user ?? null, required: true, amqp: true }
  }

  /** The status 202 says that the cluster has not stored the logout yet. */
  async #logOut(cookie: string, response: ServerResponse): Promise<void> {
    const [{ logouts }, session] = [this.#options, sessionOfCookie(cookie)]
    if (this.#seal.open(cookie) === null || logouts.hasEndedHere(session)) return
    if (!(await logouts.end(session))) response.statusCode = 202
  }

  async #logIn(request: IncomingMessage, response: ServerResponse): Promise<Data> {
    const { admit, audit, ownNames } = this.#options
    const { user, password } = await readCredentials(request)
    if (isGuestElsewhere(request, password, ownNames)) throw pageError(403, GUEST_ELSEWHERE, 'unknown_host')
    const login = await admit(user, password)
    if (login === null) {
      audit('login_failed', 'refused a login on the management port', { address: request.socket.remoteAddress })
      throw pageError(401, 'wrong name or password', 'wrong_password')
    }
    if (login.owner !== undefined)
      throw pageError(403, 'the token of a key does not open the console; log in as a user', 'no_right')
    if (!isManagementUser(login))
      throw pageError(403, `user ${quote(user)} needs the tag management, monitoring or administrator`, 'no_right')
    const { sessionMs } = LISTENER_LIMITS.management
    const expires = Date.now() + sessionMs
    this.#setCookie(response, this.#seal.close({ user, password }, expires), sessionMs)
    return { user, expires }
  }

  #setCookie(response: ServerResponse, value: string, ms: number): void {
    const secure = response.req.headers.origin?.startsWith('https:') ? '; Secure' : ''
    const attributes = `Max-Age=${ms / 1000}; Path=/; HttpOnly; SameSite=Strict${secure}`
    response.setHeader('set-cookie', `${this.#cookieName}=${value}; ${attributes}`)
  }
}

async function readCredentials(request: IncomingMessage): Promise<Credentials> {
  const isShort = Number(request.headers['content-length']) <= BODY_BYTES
  if (!isShort) throw pageError(413, `a login needs a Content-Length of at most ${BODY_BYTES}`)
  const { data } = CREDENTIALS.safeParse(await json(request).catch(() => null))
  if (data?.user.isWellFormed() && data.password.isWellFormed()) return data
  throw pageError(400, 'send a JSON object with the texts user and password')
}
