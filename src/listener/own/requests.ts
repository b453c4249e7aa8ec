/**
 * The queues that Compasso answers itself, with the AMQP gateway's handlers: `compasso.rpc`, and those of the older
 * systems while nobody has declared them. Their requests are never stored, because they may contain passwords.
 */
import { createDialectHandlers } from '../../amqp/dialects/handlers.ts'
import { DIALECTS } from '../../amqp/dialects/table.ts'
import { type Handler, keyOf, type Reply } from '../../amqp/request.ts'
import { createRpcHandler, RPC_QUEUE } from '../../amqp/rpc-handler.ts'
import type { Client } from '../../client/client.ts'
import type { Complain } from '../../platform/logger/complaints.ts'
import type { Methods } from '../../rpc/methods.ts'
import { createTurns, type Turns } from '../../rpc/turns.ts'
import { Budget } from '../budget.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { type Message, sizeOf } from '../message.ts'
import type { Stored } from '../queues/store.ts'
import type { Vhost } from '../vhost.ts'
import { writeProperties } from '../wire/properties.ts'

/** The requests of one queue that are carried out at a time. */
const AT_ONCE = 32

export const OWN_QUEUES: ReadonlySet<string> = new Set([
  RPC_QUEUE,
  ...DIALECTS.flatMap(({ rows }) => rows.map(([queue]) => queue)),
])

export type Answers = {
  /** It has all rights, and gives payloads as they are stored. */
  client: Client
  /** For the ids of requests. It is the same in all listeners and AMQP gateways. */
  idSecret: Buffer
  /** @param client that of the user who has sent the request */
  handlerOf(client: Client, queue: string): Handler
}

export function createAnswers(own: Client, methods: Methods, idSecret: Buffer, complain: Complain): Answers {
  const handlers = new WeakMap<Client, Map<string, Handler>>()
  return {
    client: own,
    idSecret,
    handlerOf(client, queue) {
      if (!handlers.has(client)) {
        const dialects = createDialectHandlers(client, complain)
        handlers.set(client, dialects.set(RPC_QUEUE, createRpcHandler(client, methods, complain)))
      }
      return handlers.get(client)!.get(queue)!
    },
  }
}

export class OwnRequests {
  /** For the requests that wait. They are not in the budget for messages, because they wait for room in that. */
  readonly waiting = new Budget(LISTENER_LIMITS.requestBytes)
  readonly #vhost: Vhost
  readonly #answers: Answers
  readonly #ended: AbortSignal
  readonly #turns = new Map([...OWN_QUEUES].map((queue): [string, Turns] => [queue, createTurns(AT_ONCE)]))

  constructor(vhost: Vhost, answers: Answers, ended: AbortSignal) {
    this.#vhost = vhost
    this.#answers = answers
    this.#ended = ended
  }

  /** Calls `then` when the request is done, and its reply is in its queue. */
  put(queue: string, request: Message, client: Client, then: Stored): void {
    const size = sizeOf(request)
    this.waiting.add(size)
    void this.#turns
      .get(queue)!
      .take(() => this.#answer(queue, request, client), this.#ended)
      .then(
        () => null,
        ({ message: why }: Error) => {
          if (!this.#ended.aborted) this.#vhost.complain('rejected a request that cannot be answered', { queue, why })
          return why
        },
      )
      .then((failure) => {
        this.waiting.add(-size)
        then(failure)
      })
  }

  async #answer(queue: string, { properties, body }: Message, client: Client): Promise<void> {
    const { idSecret, handlerOf } = this.#answers
    const [replyTo = '', contentType] = [properties.reply_to?.toString(), properties.content_type?.toString()]
    const key = keyOf(idSecret, properties.correlation_id?.toString() || properties.message_id?.toString(), queue, body)
    await this.#vhost.memory.room
    const request = { body, contentType, wantsReply: replyTo !== '', key, signal: this.#ended }
    const reply = await handlerOf(client, queue)(request)
    const target = this.#vhost.queues.get(replyTo)
    if (reply === null || target === undefined) return
    const message = messageOf(reply, replyTo, properties.correlation_id)
    const failure = await new Promise<string | null>((resolve) => target.put(message, resolve))
    if (failure !== null) throw new Error(`the reply queue has refused the reply: ${failure}`)
  }
}

function messageOf({ text, contentType }: Reply, routingKey: string, correlationId: Buffer | undefined): Message {
  const type = contentType === undefined ? undefined : Buffer.from(contentType)
  const properties = { content_type: type, correlation_id: correlationId }
  return { exchange: '', routingKey, properties, raw: writeProperties(properties), body: Buffer.from(text) }
}
