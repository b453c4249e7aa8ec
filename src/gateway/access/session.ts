/** The routes of `/session`: who is logged in, logging in, and logging out. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { z } from 'zod'
import type { CallError, Client } from '../../client/client.ts'
import { HttpError } from '../http-error.ts'
import { readQuery } from '../query.ts'
import { COOKIE, tokenOf } from './caller.ts'
import type { Identify } from './identify.ts'

/** An escape in JSON can stand for half a character, which MessagePack cannot encode. */
const TEXT = z.string().refine((text) => text.isWellFormed(), 'is not well-formed Unicode')
const LOGIN = z.strictObject({ user: TEXT, password: TEXT, claim: z.boolean().default(false) })
const BODY_BYTES = 4096

type Options = { isClosed: boolean; identify: Identify; clientFor(request: FastifyRequest): Pick<Client, 'call'> }

export function addSessionRoutes(http: FastifyInstance, { isClosed, identify, clientFor }: Options): void {
  http.get('/session', async (request) => ({ user: await identify(tokenOf(request)), required: isClosed }))
  http.post('/session', { bodyLimit: BODY_BYTES }, async (request, reply) => {
    const login = readQuery(LOGIN, request.body)
    const { token, expires } = await clientFor(request).call('login', login).catch(throwAsHttp)
    const { origin, host } = request.headers
    // The console's own page gets the token only where its scripts cannot read it.
    if (origin?.endsWith(`://${host}`) !== true) return { user: login.user, token, expires }
    setCookie(reply, token!, expires!)
    return { user: login.user, expires }
  })
  http.delete('/session', { bodyLimit: BODY_BYTES }, async (_, reply) => {
    setCookie(reply, '', 0)
    return { user: null }
  })
}

function throwAsHttp({ code, reason, description, retriable }: CallError): never {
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
