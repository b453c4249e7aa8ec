/**
 * The queues that Compasso answers itself, with the AMQP gateway's handlers: `compasso.rpc`, and those of the older
 * systems while nobody has declared them. Their requests are never stored, because they may contain passwords.
 */

import type { Client } from '../../../client/client.ts'
import type { Methods } from '../../../http/rpc/methods.ts'
import { Semaphore } from '../../../http/rpc/semaphore.ts'
import { fitBudget } from '../../../platform/base/budgets.ts'
import { endedBy } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { createHandlers, SERVICE_QUEUES } from '../../services/index.ts'
import { type Handler, keyOf, type Reply } from '../../services/request.ts'
import { RPC_QUEUE } from '../../services/rpc-handler.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'
import type { Queue } from '../queues/queue.ts'
import type { Stored } from '../queues/store.ts'
import { writeProperties } from '../wire/properties.ts'
import { refuse } from '../wire/refusal.ts'
import type { OwnHost } from './host.ts'

/** The requests of one queue that are carried out at a time. */
const AT_ONCE = 32
const MOST = LISTENER_LIMITS.requests

export const OWN_QUEUES: ReadonlySet<string> = new Set(SERVICE_QUEUES)

export type Answers = {
  /** It has all rights, and gives payloads as they are stored. */
  client: Client
  /** For the ids of requests. It is the same in all listeners and AMQP gateways. */
  idSecret: Buffer
  /** @param client that of the user who has sent the request */
  handlerOf(client: Client, queue: string): Handler
}

export function createAnswers(own: Client, methods: Methods, idSecret: Buffer, warn: ThrottledWarn): Answers {
  const handlers = new WeakMap<Client, Map<string, Handler>>()
  return {
    client: own,
    idSecret,
    handlerOf(client, queue) {
      if (!handlers.has(client)) handlers.set(client, createHandlers(client, methods, warn))
      return handlers.get(client)!.get(queue)!
    },
  }
}

export class OwnRequests {
  readonly #vhost: OwnHost
  readonly #answers: Answers
  readonly #ended: AbortSignal
  readonly #semaphores = new Map([...OWN_QUEUES].map((queue): [string, Semaphore] => [queue, new Semaphore(AT_ONCE)]))
  /** Of the requests that are not done. They are not in the budget for messages, because they wait for room in that. */
  #bytes = 0

  constructor(vhost: OwnHost, answers: Answers, ended: AbortSignal) {
    this.#vhost = vhost
    this.#answers = answers
    this.#ended = ended
  }

  /** @throws {Refusal} */
  check(queue: string, request: Message): void {
    const most = fitBudget('amqpRequests', MOST.bytes)
    if (this.#bytes > most)
      refuse('PRECONDITION_FAILED', `more than ${most} bytes of requests wait for Compasso's own queues`)
    this.#replyQueueOf(queue, request)
  }

  /** Calls `then` when the request is done, and its reply is in its queue. */
  put(queue: string, request: Message, client: Client, then: Stored): void {
    const [size, limit] = [sizeOf(request), endedBy(this.#ended)]
    const timer = setTimeout(() => limit.abort(new Error(`it was not done within ${MOST.ms / 1000} s`)), MOST.ms)
    this.#bytes += size
    void this.#semaphores
      .get(queue)!
      .take(() => this.#answer(queue, request, client, limit.signal), limit.signal)
      .then(
        () => null,
        ({ message: why }: Error) => {
          if (!this.#ended.aborted) this.#vhost.warn('rejected a request that cannot be answered', { queue, why })
          return why
        },
      )
      .then((failure) => {
        clearTimeout(timer)
        limit.abort()
        this.#bytes -= size
        then(failure)
      })
  }

  /** A reply of `compasso.rpc` may have a token or a direct message, and the lines of a replicated queue are public. */
  #replyQueueOf(queue: string, { properties }: Message): Queue | undefined {
    const target = this.#vhost.queues.get(properties.reply_to?.toString() ?? '')
    if (queue === RPC_QUEUE && target?.store.isShared)
      refuse('PRECONDITION_FAILED', `reply_to: ${queue} does not reply to a replicated queue; use an exclusive one`)
    return target
  }

  async #answer(queue: string, request: Message, client: Client, signal: AbortSignal): Promise<void> {
    const [{ idSecret, handlerOf }, { properties, body }] = [this.#answers, request]
    const [wantsReply, contentType] = [Boolean(properties.reply_to?.length), properties.content_type?.toString()]
    const key = keyOf(idSecret, properties.correlation_id?.toString() || properties.message_id?.toString(), queue, body)
    const { memory } = this.#vhost
    if (wantsReply)
      await memory.untilRoom(signal, () => memory.hasShare([this.#replyQueueOf(queue, request) ?? []].flat()))
    const reply = await handlerOf(client, queue)({ body, contentType, wantsReply, key, signal })
    signal.throwIfAborted()
    const target = this.#replyQueueOf(queue, request)
    if (reply === null || target === undefined) return
    const message = messageOf(reply, target.name, properties.correlation_id)
    const failure = await new Promise<string | null>((resolve) => target.put(message, resolve))
    if (failure !== null) throw new Error(`the reply queue has refused the reply: ${failure}`)
  }
}

function messageOf({ text, contentType }: Reply, routingKey: string, correlationId: Buffer | undefined): Message {
  const type = contentType === undefined ? undefined : Buffer.from(contentType)
  const properties = { content_type: type, correlation_id: correlationId }
  return { exchange: '', routingKey, properties, raw: writeProperties(properties), body: Buffer.from(text) }
}
