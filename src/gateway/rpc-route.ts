/** The route `POST /rpc`. It limits how many requests, calls and bytes are in progress, for all clients together. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CallError } from '../client/client.ts'
import { type ErrorCode, isRetriable, type Reason } from '../protocol/errors.ts'
import { LIMITS } from '../protocol/limits.ts'
import { checkId } from '../protocol/names.ts'
import { type BeginWait, refusal } from '../rpc/calls.ts'
import { answer, type Invoke, type RpcError, readMessage } from '../rpc/json-rpc.ts'
import { HttpError } from './http-error.ts'
import { HTTP_LIMITS } from './limits.ts'
import { noAmounts, Ticket } from './ticket.ts'
import type { Waits } from './waits.ts'

export type RpcRouteOptions = {
  /**
   * Creates the function that carries out the calls of one HTTP request.
   * @param key its idempotency key, or null
   * @param noRoom returns an error if there is no room for another large result, otherwise null
   */
  invokeFor(key: string | null, noRoom: () => CallError | null, request: FastifyRequest, beginWait: BeginWait): Invoke
  waits: Waits
  /** Called with the number of calls in each request. */
  onCalls(count: number): void
}

export function addRpcRoute(app: FastifyInstance, { invokeFor, waits, onCalls }: RpcRouteOptions): void {
  const used = noAmounts()
  const tickets = new WeakMap<FastifyRequest, Ticket>()

  const admit = async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
    checkBodyHeaders(request)
    const ticket = new Ticket(used)
    if (!ticket.take('requests', 1)) throw busy('requests')
    tickets.set(request, ticket)
    reply.raw.once('close', () => ticket.release())
  }
  const read = (request: FastifyRequest, payload: AsyncIterable<Buffer>): Promise<Buffer> =>
    readBody(payload, tickets.get(request)!)

  const handle = async (request: FastifyRequest, reply: FastifyReply): Promise<unknown> => {
    const ticket = tickets.get(request)!
    const key = readKey(request.headers['idempotency-key'])
    const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
    const message = readMessage(body, (values) => ticket.take('values', values))
    if (message === null) throw busy('values')
    const count = message.entries.length
    if (!ticket.take('calls', count)) throw busy('calls')
    ticket.holders++
    onCalls(count)
    const invoke = invokeFor(key, () => ticket.noRoom, request, waits.of(reply.raw))
    const { response, done } = answer(message, invoke, (bytes) => admitResult(ticket, bytes))
    void done.then(() => ticket.release())
    const text = await response
    if (text === null) return reply.code(204).send()
    return reply.type('application/json; charset=utf-8').send(`${text}\n`)
  }

  // In a scope of its own, because it reads its body in its own way.
  void app.register(async (scope) => {
    scope.removeAllContentTypeParsers()
    scope.addContentTypeParser('application/json', read)
    scope.post('/rpc', { onRequest: admit }, handle)
  })
}

/** Refuses bodies that are not JSON. A page of another site can post a form without CORS, but not this content type. */
function checkBodyHeaders({ headers }: FastifyRequest): void {
  const type = headers['content-type'] ?? ''
  const charset = /;\s*charset\s*=([^;]*)/i.exec(type)?.[1] ?? 'utf-8'
  if (!/^application\/json\s*(;|$)/i.test(type) || !/^\s*["']?(utf[-_]?8|(us-)?ascii)["']?\s*$/i.test(charset))
    throw new HttpError(415, 'the content type must be application/json, in UTF-8')
  if ((headers['content-encoding'] || 'identity').toLowerCase() !== 'identity')
    throw new HttpError(415, 'the body must not be compressed')
  if (Number(headers['content-length'] ?? 0) > LIMITS.frameBytes) throw tooLarge()
}

/** Reads a body. Its bytes count from their arrival, so that a request cannot reserve memory by announcing a large body. */
async function readBody(payload: AsyncIterable<Buffer>, ticket: Ticket): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of payload) {
    if (ticket.taken.bodyBytes + chunk.length > LIMITS.frameBytes) throw tooLarge()
    if (!ticket.take('bodyBytes', chunk.length)) throw busy('bodies')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** Reads the header Idempotency-Key. In the IETF's draft it is a string in quotes; without quotes it is accepted too. */
function readKey(header: string | string[] | undefined): string | null {
  if (header === undefined) return null
  const text = String(header)
  const key = /^"(.*)"$/.exec(text)?.[1] ?? text
  if (key.length <= HTTP_LIMITS.keyLength && checkId(key) === null) return key
  throw new HttpError(400, `Idempotency-Key must have 1 to ${HTTP_LIMITS.keyLength} printable characters`)
}

/**
 * Decides whether there is room for a result. Small results are always sent, so that clients learn the outcome of their writes.
 * The limit on calls also limits the memory for them.
 */
function admitResult(ticket: Ticket, bytes: number): RpcError | null {
  const isSmall = bytes <= HTTP_LIMITS.smallReply
  if (!isSmall && ticket.taken.replies + bytes > HTTP_LIMITS.batchReplies)
    return refuseResult(ticket, 'too_large', 'the results of this batch are too large together; send smaller batches')
  if (ticket.take('replies', bytes) || isSmall) return null
  return refuseResult(ticket, 'unavailable', 'too many results are waiting to be sent; try again', 'overloaded')
}

function refuseResult(ticket: Ticket, code: ErrorCode, why: string, reason?: Reason): RpcError {
  ticket.noRoom = new CallError(code, why, isRetriable(code), reason)
  return refusal(code, `the call was carried out, but ${why}`, reason)
}

const tooLarge = (): HttpError => new HttpError(413, `the body must have at most ${LIMITS.frameBytes} bytes`)
const busy = (what: string): HttpError =>
  new HttpError(503, `too many ${what} are in progress, try again`, 'overloaded')
