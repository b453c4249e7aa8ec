/** `GET /amqp`, `POST /amqp/close` and `POST /amqp/api`, which the active listener answers. */
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { z } from 'zod'
import { addressOf, passes, tokenOf } from '../../http/gateway/access/caller.ts'
import { visitors } from '../../http/gateway/access/visitor.ts'
import { busy, HttpError } from '../../http/gateway/http-error.ts'
import { readQuery } from '../../http/gateway/query.ts'
import { readToken } from '../../platform/keys/tokens.ts'
import { closeAmqp, ListenerError, manageAmqp, readAmqp } from '../../platform/net/ask-listener.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import { mayAnswer, type Processes } from '../watch/processes.ts'

const CLOSING = z.strictObject({ id: z.string().max(100) })
const CALL = z.strictObject({ method: z.string(), path: z.string().max(4000), body: z.unknown().optional() })
/** The console may be open to everybody, so through the management API it reads no messages, users or policies. */
const PAGE_CALLS = [
  /^GET (vhosts|(exchanges|queues|bindings)(\/[^/?]+)?)(\?.*)?$/,
  /^(GET|PUT|DELETE) (exchanges|queues)(\/[^/?]+){2}(\?if-empty=true)?$/,
  /^(POST|DELETE) bindings\/[^/?]+\/e\/[^/?]+\/[eq](\/[^/?]+){1,2}$/,
]
/** A listener's health port takes few connections, and must have some left for its health check. */
const MOST_AT_ONCE = 16

export async function withListeners<Result>(
  processes: Processes,
  ask: (urls: string[]) => Promise<Result>,
): Promise<Result> {
  const known = (await processes.list()).filter(({ role }) => role === 'listener')
  const awake = known.filter(({ state }) => mayAnswer(state))
  return ask((awake.length > 0 ? awake : known).map(({ url }) => url)).catch((error: unknown) => {
    if (!(error instanceof ListenerError)) throw error
    // If a listener refuses the console's key, the caller's login is not to blame.
    throw new HttpError([400, 404].includes(error.status) ? error.status : 503, error.message)
  })
}

export function addAmqpRoutes(app: FastifyInstance, processes: Processes, { door, clusterKey }: RoleContext): void {
  let asking = 0
  const withFewAtOnce = async <Result>(ask: (urls: string[]) => Promise<Result>): Promise<Result> => {
    if (asking >= MOST_AT_ONCE) throw busy('reports on AMQP')
    asking++
    return withListeners(processes, ask).finally(() => asking--)
  }
  const userOf = (request: FastifyRequest): string => {
    // An open console checks no token, so the name in one could be a lie.
    return (
      passes.get(request)?.user?.name ?? (door.isClosed ? readToken(tokenOf(request))?.user : undefined) ?? 'console'
    )
  }
  app.get<{ Querystring: Record<string, string> }>('/amqp', ({ query }) =>
    withFewAtOnce((urls) => readAmqp(urls, query, processes.token)),
  )
  app.post('/amqp/close', async (request) => {
    const { id } = readQuery(CLOSING, request.body)
    return withListeners(processes, (urls) =>
      closeAmqp(urls, clusterKey, id, `${userOf(request)} at ${addressOf(request)}`),
    )
  })
  app.post('/amqp/api', async (request) => {
    const [call, visitor] = [readQuery(CALL, request.body), visitors.get(request)]
    if (!PAGE_CALLS.some((allowed) => allowed.test(`${call.method} ${call.path}`)))
      throw new HttpError(
        400,
        'the console only lists, adds and removes queues, exchanges and bindings; use the management port',
      )
    // A caller who is no visitor has all rights.
    const as = { user: visitor?.name ?? userOf(request), isDefined: visitor !== undefined }
    const answer = await withFewAtOnce((urls) => manageAmqp(urls, clusterKey, { ...call, as }))
    if (answer.status < 400) return answer
    const { detail, reason } = answer.body as Record<string, string>
    // With 401, the page would ask for a login again.
    if (answer.status === 401) throw new HttpError(403, detail ?? reason!, 'no_right')
    throw new HttpError(answer.status, reason!)
  })
}
