/**
 * The list of the AMQP queues whose requests Compasso answers itself, for the listener and for the gateway to RabbitMQ.
 * These are `compasso.rpc`, which takes JSON-RPC, and the queues that the course's older RabbitMQ projects call.
 */
import type { Client } from '../../client/client.ts'
import type { Methods } from '../../http/rpc/methods.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { createDialectHandlers } from './course/handlers.ts'
import { DIALECTS } from './course/table.ts'
import type { Handler } from './request.ts'
import { createRpcHandler, RPC_QUEUE } from './rpc-handler.ts'

export const SERVICE_QUEUES: readonly string[] = [
  RPC_QUEUE,
  ...DIALECTS.flatMap(({ rows }) => rows.map(([queue]) => queue)),
]

/** Returns a handler for each of `SERVICE_QUEUES`. The handlers call the cluster through `client`. */
export const createHandlers = (client: Client, methods: Methods, warn: ThrottledWarn): Map<string, Handler> =>
  createDialectHandlers(client, warn).set(RPC_QUEUE, createRpcHandler(client, methods, warn))
