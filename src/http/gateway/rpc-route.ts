/** The route `POST /rpc`. It limits how many requests, calls and bytes are in progress, for all clients together. */

import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CallError } from '../../client/client.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { type ErrorCode, isRetriable, type Reason } from '../../protocol/errors.ts'
import { checkId } from '../../protocol/names.ts'
import { type BeginWait, refusal } from '../rpc/calls.ts'
import { answer, type Invoke, type RpcError } from '../rpc/json-rpc.ts'
import { ABOVE_LARGE, LONGEST_BODY_BYTES, readAnyMessage } from '../rpc/large/body.ts'
import { NO_MEMORY } from '../rpc/large/memory.ts'
import type { Reserve } from '../rpc/large/replies.ts'
import type { Semaphore } from '../rpc/semaphore.ts'
import { confirmations } from './access/caller.ts'
import { busy, HttpError } from './http-error.ts'
import { HTTP_LIMITS } from './limits.ts'
import { slicesOf, watchPace } from './pace.ts'
import { readBody } from './rpc-body.ts'
import { noAmounts, Ticket } from './ticket.ts'
import type { Waits } from './waits.ts'

/** While the servers are in trouble, a long poll gets its answer without a confirmation of its login. */
const CONFIRM_MS = 2000

export type RpcRouteOptions = {
  /**
   * Creates the function that carries out the calls of one HTTP request.
   * @param key its idempotency key, or null
   * @param noRoom returns an error if there is no room for another large result, otherwise null
   * @param reserve undefined if the caller wants no large values
   */
  invokeFor(
    key: string | null,
    noRoom: () => CallError | null,
    request: FastifyRequest,
    beginWait: BeginWait,
    reserve: Reserve | undefined,
  ): Invoke
  /** Limits the bytes of the large values of all requests. */
  largeMemory: Semaphore
  waits: Waits
  /** Called with the number of calls in each request. */
  onCalls(count: number): void
}

export function addRpcRoute(app: FastifyInstance, { invokeFor, largeMemory, waits, onCalls }: RpcRouteOptions): void {
  const used = noAmounts()
  const tickets = new WeakMap<FastifyRequest, Ticket>()

  const admit = (request: FastifyRequest, reply: FastifyReply, next: () => void): void => {
    checkBodyHeaders(request)
    const ticket = new Ticket(used, largeMemory)
    if (!ticket.take('requests', 1)) throw busy('requests')
    tickets.set(request, ticket)
    reply.raw.once('close', () => ticket.release())
    next()
  }
  const read = (request: FastifyRequest): Promise<Buffer> => readBody(request.raw, tickets.get(request)!)

  const handle = async (request: FastifyRequest, reply: FastifyReply): Promise<unknown> => {
    const ticket = tickets.get(request)!
    const key = readKey(request.headers['idempotency-key'])
    const body = (request.body as Buffer | undefined) ?? Buffer.alloc(0)
    const message = readAnyMessage(body, (values) => ticket.take('values', values))
    if (message === null) throw busy('values')
    if (typeof message === 'string') throw new HttpError(413, message)
    const count = message.entries.length
    if (!ticket.take('calls', count)) throw busy('calls')
    ticket.holders++
    onCalls(count)
    const reserve: Reserve = async (bytes) => {
      reply.raw.socket?.setTimeout(HTTP_LIMITS.large.silenceMs)
      await ticket.reserve(bytes)
      if (request.socket.destroyed) throw NO_MEMORY
    }
    const wantsWhole = !request.headers.prefer?.includes('large=preview')
    let confirm: (() => Promise<boolean>) | undefined
    const beginWait: BeginWait = (waitMs) => {
      confirm = confirmations.get(request)
      return waits.beginWait(reply.raw, waitMs)
    }
    const invoke = invokeFor(key, () => ticket.noRoom, request, beginWait, wantsWhole ? reserve : undefined)
    const { response, done } = answer(message, invoke, (bytes) => admitResult(ticket, bytes))
    void done.then(() => ticket.release())
    const text = await response
    // The login may have ended on another console during the wait. That closes the response.
    if (confirm !== undefined) await isDoneWithin(confirm(), CONFIRM_MS)
    if (text === null) return reply.code(204).send()
    reply.type('application/json; charset=utf-8')
    if (ticket.taken.largeRequests === 0 || request.socket.destroyed) return reply.send(`${text}\n`)
    const bytes = Buffer.from(`${text}\n`)
    reply.raw.once('close', watchPace(request.socket))
    return reply.header('content-length', bytes.length).send(Readable.from(slicesOf(bytes)))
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
  if (Number(headers['content-length'] ?? 0) > LONGEST_BODY_BYTES) throw new HttpError(413, ABOVE_LARGE)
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
