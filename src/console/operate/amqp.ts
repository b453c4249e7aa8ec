/** `GET /amqp` and `POST /amqp/close`, which the active listener answers. */
import type { FastifyInstance } from 'fastify'
import { z } from 'zod'
import { addressOf, isFromThisMachine, passes, tokenOf } from '../../gateway/access/caller.ts'
import { busy, HttpError } from '../../gateway/http-error.ts'
import { readQuery } from '../../gateway/query.ts'
import { readToken } from '../../platform/keys/tokens.ts'
import { closeAmqp, ListenerError, readAmqp } from '../../platform/net/ask-listener.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import { mayAnswer, type Processes } from '../watch/processes.ts'

const CLOSING = z.strictObject({ id: z.string().max(100) })
/** A listener's health port takes few connections, and must have some left for its health check. */
const MOST_AT_ONCE = 16

export function addAmqpRoutes(app: FastifyInstance, processes: Processes, { config, clusterKey }: RoleContext): void {
  const withListeners = async <Result>(ask: (urls: string[]) => Promise<Result>): Promise<Result> => {
    const known = (await processes.list()).filter(({ role }) => role === 'listener')
    const awake = known.filter(({ state }) => mayAnswer(state))
    return ask((awake.length > 0 ? awake : known).map(({ url }) => url)).catch((error: unknown) => {
      if (!(error instanceof ListenerError)) throw error
      // If a listener refuses the console's key, the caller's login is not to blame.
      throw new HttpError([400, 404].includes(error.status) ? error.status : 503, error.message)
    })
  }
  let reading = 0
  app.get<{ Querystring: Record<string, string> }>('/amqp', async ({ query }) => {
    if (reading >= MOST_AT_ONCE) throw busy('reports on AMQP')
    reading++
    return withListeners((urls) => readAmqp(urls, query, processes.token)).finally(() => reading--)
  })
  app.post('/amqp/close', async (request) => {
    const { id } = readQuery(CLOSING, request.body)
    // An open console checks no token, so the name in one could be a lie.
    const isChecked = config.access === 'keys' || (config.access === 'passwords' && !isFromThisMachine(request))
    const user = passes.get(request)?.user?.name ?? (isChecked ? readToken(tokenOf(request))?.user : undefined)
    return withListeners((urls) => closeAmqp(urls, clusterKey, id, `${user ?? 'console'} at ${addressOf(request)}`))
  })
}
