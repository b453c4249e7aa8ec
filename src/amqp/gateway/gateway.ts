/** Keeps a connection to RabbitMQ, and on it a consumer for each queue and the copying of events. Each is retried by itself. */
import type { ChannelModel } from 'amqplib'
import type { Client } from '../../client/client.ts'
import type { Methods } from '../../http/rpc/methods.ts'
import { endedBy, pause } from '../../platform/base/waiting.ts'
import { withoutPassword } from '../../platform/config/config.ts'
import type { TlsFiles } from '../../platform/config/tls.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { createThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { EVENTS_EXCHANGE } from '../../protocol/forwarding.ts'
import { createHandlers } from '../services/index.ts'
import { RPC_QUEUE } from '../services/rpc-handler.ts'
import { reasonOf, whileOpen } from './channels.ts'
import { connectRabbit } from './connect.ts'
import { consume } from './consumer.ts'
import { declareQueue, demandsDurable } from './declare.ts'
import { copyEvents } from './events.ts'
import { createSendReply } from './replies.ts'

export type AmqpGatewayOptions = {
  url: string
  tls: TlsFiles | undefined
  /** For the ids of requests. It is the same in all AMQP gateways. */
  idSecret: Buffer
  client: Client
  methods: Methods
  logger: Logger
  stopping: AbortSignal
  /** Called with what is wrong with a part of the AMQP gateway, or with null when the part works. */
  setProblem(part: string, problem: string | null): void
}

const LONGEST_PAUSE_MS = 5000
/**
 * The pause for a part that has just worked, and for a closed port: after a restart of RabbitMQ, requests vanish
 * until their queues exist again.
 */
const SHORT_PAUSE_MS = 250

/** Runs until `stopping`, and until the requests in progress are answered. */
export function runAmqpGateway(options: AmqpGatewayOptions): Promise<void> {
  const { idSecret, client, methods, logger, stopping, setProblem } = options
  const warn = createThrottledWarn(logger)
  const handlers = createHandlers(client, methods, warn)
  const sendReply = createSendReply(idSecret)
  const unanswered = new Map<number, number>()
  const url = withoutPassword(options.url)
  // The old programs declare their queues as not durable, and fail if they exist as durable ones.
  let allDurable = false

  const serve = (connection: ChannelModel, ended: AbortSignal): Promise<unknown> => {
    const consumers = [...handlers].map(([queue, handler]) =>
      keepRunning(options, `the queue ${queue}`, ended, async (onReady) => {
        await declareQueue(connection, queue, allDurable || queue === RPC_QUEUE, logger)
        await consume(connection, { queue, idSecret, handler, sendReply, warn, stopping, onReady })
      }),
    )
    const events = keepRunning(options, `the exchange ${EVENTS_EXCHANGE}`, ended, (onReady) =>
      copyEvents(connection, { client, logger, stopping, unanswered, onReady }),
    )
    return Promise.all([...consumers, events])
  }

  const part = `RabbitMQ at ${url}`
  return keepRunning(options, part, stopping, async (onReady) => {
    const connection = await connectRabbit(options.url, options.tls)
    if (connection.connection.serverProperties.product === 'Compasso') {
      await whileOpen(connection, async () => {})
      // Its requests would be stored with their passwords, and each saved position would be another event.
      throw new Error("it is Compasso's own listener, which needs no gateway; remove AMQP_URL")
    }
    logger.tell('info', 'connected to RabbitMQ', { url, version: connection.connection.serverProperties.version })
    connection.on('blocked', (reason) => {
      const problem = `RabbitMQ takes no messages, so replies wait: ${reason}`
      logger.warn(problem)
      setProblem(part, problem)
    })
    connection.on('unblocked', onReady)
    try {
      await whileOpen(connection, (closed) => {
        const served = serve(connection, endedBy(stopping, closed).signal)
        onReady()
        return served
      })
    } catch (error) {
      if (allDurable || !demandsDurable(error)) throw error
      allDurable = true
      logger.info('this RabbitMQ allows only durable queues; declaring them so')
    }
  })
}

/** Runs work again whenever it ends, with growing pauses, until the signal is aborted. A problem that stays is logged once. */
async function keepRunning(
  { logger, setProblem }: AmqpGatewayOptions,
  part: string,
  ended: AbortSignal,
  work: (onReady: () => void) => Promise<void>,
): Promise<void> {
  let pauseMs = SHORT_PAUSE_MS
  let logged: string | null = null
  const onReady = (): void => {
    if (logged !== null) logger.tell('info', `${part} works again`, {})
    logged = null
    pauseMs = SHORT_PAUSE_MS
    setProblem(part, null)
  }
  setProblem(part, `waiting for ${part}`)
  while (!ended.aborted) {
    try {
      await work(onReady)
    } catch (error) {
      if (ended.aborted) return
      const problem = `cannot use ${part}, trying again: ${reasonOf(error)}`
      if (problem !== logged) logger.warn(problem)
      logged = problem
      setProblem(part, problem)
      if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') pauseMs = SHORT_PAUSE_MS
    }
    await pause(pauseMs, ended)
    pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)
  }
}
