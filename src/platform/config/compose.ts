/** What a container knows about the machine on which Docker Compose runs it. Only docker-compose.yml sets these variables. */
import type { Environment } from './config.ts'

export type Compose = {
  /** The published ports. One is null if Docker chooses it, from a range or from all. */
  httpPort: number | null
  brokerPort: number | null
  proxyOutPort: number | null
  /** That of the first listener, if there is one. */
  amqpPort: number | null
  /** The data folder, as the user wrote it. */
  dataDir: string
  /** The number of this container among those of its service. */
  number: number
}

/** @returns null if Compose does not run this process */
export function readCompose(env: Environment = process.env): Compose | null {
  if (!env.COMPOSE_DATA_DIR) return null
  const port = (text = ''): number | null => (/^[1-9]\d*$/.test(text) ? Number(text) : null)
  return {
    httpPort: port(env.COMPOSE_HTTP_PORT),
    brokerPort: port(env.COMPOSE_BROKER_PORT),
    proxyOutPort: port(env.COMPOSE_PROXY_OUT_PORT),
    amqpPort: port(env.COMPOSE_AMQP_PORT),
    dataDir: env.COMPOSE_DATA_DIR,
    number: Number(env.COMPOSE_NUMBER || 1),
  }
}
