/**
 * The routes of `/session`: who is logged in, logging in, and logging out.
 *
 * `GET` gives the token's `user` or null, and whether a login is `required`. `POST` takes `user`, `password` and
 * `claim`, and gives `user`, `token` and `expires`, or 401. `DELETE` ends the session and deletes the cookie. It
 * gives 202 if the cluster has not stored that yet.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { z } from 'zod'
import type { CallError } from '../../../client/client.ts'
import { sessionOf } from '../../../platform/keys/tokens.ts'
import type { Logouts } from '../../rpc/logouts.ts'
import { HttpError } from '../http-error.ts'
import { readQuery } from '../query.ts'
import { COOKIE, tokenOf } from './caller.ts'
import type { Identify } from './identify.ts'

/** An escape in JSON can stand for half a character, which MessagePack cannot encode. */
const TEXT = z.string().refine((text) => text.isWellFormed(), 'is not well-formed Unicode')
const LOGIN = z.strictObject({ user: TEXT, password: TEXT, claim: z.boolean().default(false) })
const BODY_BYTES = 4096

export type Credentials = z.output<typeof LOGIN>

type Options = {
  isRequired(request: FastifyRequest): boolean
  identify: Identify
  logouts: Logouts
  /** @throws {CallError} */
  logIn(request: FastifyRequest, credentials: Credentials): Promise<{ token?: string; expires?: number }>
}

export function addSessionRoutes(http: FastifyInstance, { isRequired, identify, logIn, logouts }: Options): void {
  http.get('/session', async (request) => ({ user: await identify(tokenOf(request)), required: isRequired(request) }))
  http.post('/session', { bodyLimit: BODY_BYTES }, async (request, reply) => {
    const login = readQuery(LOGIN, request.body)
    const { token, expires } = await logIn(request, login).catch(throwAsHttp)
    const { origin, host } = request.headers
    // The console's own page gets the token only where its scripts cannot read it.
    if (origin?.endsWith(`://${host}`) !== true) return { user: login.user, token, expires }
    setCookie(reply, token!, expires!)
    return { user: login.user, expires }
  })
  http.delete('/session', { bodyLimit: BODY_BYTES }, async (request, reply) => {
    const token = tokenOf(request)
    // Only those who have logged in may add to what the cluster remembers.
    if ((await identify(token)) !== null && !(await logouts.end(sessionOf(token!)))) reply.code(202)
    setCookie(reply, '', 0)
    return { user: null }
  })
}

export function throwAsHttp({ code, reason, description, retriable }: CallError): never {
  if (retriable) throw new HttpError(reason === 'rate_limited' ? 429 : 503, description, reason)
  throw new HttpError(code === 'unauthorised' ? 401 : 400, description, reason)
}

function setCookie(reply: FastifyReply, token: string, expires: number): void {
  const secure = reply.request.headers.origin?.startsWith('https:') ? '; Secure' : ''
  reply.header(
    'set-cookie',
    `${COOKIE}=${token}; Expires=${new Date(expires).toUTCString()}; Path=/; HttpOnly; SameSite=Strict${secure}`,
  )
}
