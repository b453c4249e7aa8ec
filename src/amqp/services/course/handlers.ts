/** Answers the queues of table.ts. */
import { CallError, type Client, type Data } from '../../../client/client.ts'
import { pause } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { decodeBody } from '../../../protocol/body-text.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { type Handler, MAX_LOGGED, type Request } from '../request.ts'
import { type Context, Refused } from './action.ts'
import { dumps, loads } from './python.ts'
import { DIALECTS, type Dialect } from './table.ts'

const STALE_PAUSE_MS = 100

/** @returns queue → its handler */
export function createDialectHandlers(client: Client, warn: ThrottledWarn): Map<string, Handler> {
  const inOrder = createOrder()
  const handlerOf =
    (queue: string, { rows, error }: Dialect): Handler =>
    async (request) => {
      const value = loads(request.body)
      const body = isMap(value) ? value : {}
      const [, , action, contentType] = rows.find(([name, when]) => name === queue && when(body, request.contentType))!
      const reply = (answer: unknown) => ({ text: dumps(answer), ...(contentType !== undefined && { contentType }) })
      try {
        if (request.body.length > LIMITS.frameBytes)
          throw new Refused(`payload deve ter no máximo ${LIMITS.frameBytes} bytes`)
        if (value === undefined) throw new Refused(whyNotJson(request.body))
        if (!isMap(value)) throw new Refused('payload deve ser um objeto JSON')
        return reply(await inOrder(body.user_id, () => action(body, contextOf(client, request))))
      } catch (failure) {
        if (!(failure instanceof Refused || failure instanceof CallError)) throw failure
        const why = failure instanceof CallError ? failure.description : failure.message
        if (!request.wantsReply) warn('refused a request without reply_to', { queue, why: why.slice(0, MAX_LOGGED) })
        return reply(error(why))
      }
    }
  return new Map(DIALECTS.flatMap((dialect) => dialect.rows.map(([queue]) => [queue, handlerOf(queue, dialect)])))
}

/** The old clients print errors to people who read Portuguese. */
function whyNotJson(body: Buffer): string {
  const text = decodeBody(body)
  if (typeof text === 'string') return 'JSON inválido'
  if (text.cause === 'utf-16') return 'JSON inválido: o payload está em UTF-16; envie-o em UTF-8'
  return `JSON inválido: a linha ${text.line} do payload não está em UTF-8`
}

/** The old clients never ask again and rarely look at errors. So a call waits for an answer that is final and up to date. */
function contextOf(client: Client, { key, wantsReply, signal }: Request): Context {
  const call = async (service: string, data: Data, step = 0): Promise<Data> => {
    for (; ; await pause(STALE_PAUSE_MS, signal)) {
      const reply = await client.call(service, data, { id: `${key}.${step}`, deadlineMs: Infinity, signal })
      if (reply.stale !== true) return reply
    }
  }
  return { call: call as Context['call'], key, wantsReply }
}

/** The old services took one request at a time. This keeps that order for each user, and lets users run in parallel. */
function createOrder() {
  const lastOf = new Map<unknown, Promise<unknown>>()
  return async (user: unknown, work: () => unknown): Promise<unknown> => {
    if (user === undefined) return work()
    const result = (lastOf.get(user) ?? Promise.resolve()).then(work, work)
    lastOf.set(user, result)
    try {
      return await result
    } finally {
      if (lastOf.get(user) === result) lastOf.delete(user)
    }
  }
}
