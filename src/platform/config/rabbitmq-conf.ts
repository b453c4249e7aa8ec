/** What the listener takes from RabbitMQ's settings besides its own variables. */
import type { Data } from '../../protocol/envelope.ts'

/** It has JSON. Only a container's entry point sets it (rabbitmq/settings). */
export const RABBITMQ_CONF = 'COMPASSO_RABBITMQ_CONF'

export type RabbitConf = {
  /** Whether quorum is the default type of the virtual hosts that name none. */
  prefersQuorum?: boolean
  /** RabbitMQ would admit `guest` only from loopback, so a user who gets that name later cannot log in. */
  refusesGuest?: boolean
  /** Whether they enable the plug-in `rabbitmq_message_deduplication`, without which RabbitMQ ignores its arguments. */
  enablesDeduplication?: boolean
  heartbeatSeconds?: number
  /** The size of the largest body that a client may publish. */
  bodyBytes?: number
  /** It opens these besides AMQP_PORT and AMQP_MANAGEMENT_PORT. */
  ports?: [scheme: 'amqp' | 'http', port: number][]
  /** Those of the default user. A permission that is missing is `.*`. */
  tags?: string[]
  permissions?: { configure?: string; write?: string; read?: string }
  /** They count as entries of the definitions file. */
  entries?: Record<'users' | 'permissions' | 'parameters', Data[]>
}
