/** What a broker does with a delivery that stays unacked beyond `x-consumer-timeout`, which RabbitMQ 3.10 lacks. */
import { once } from 'node:events'
import { connect } from 'amqplib'
import { waitFor } from '../../support/wait.ts'
import { LONG_MS } from './sequences.ts'

const SHORT_MS = 500
const CASES = [
  { name: 'argument', argument: SHORT_MS },
  { name: 'policy', policy: SHORT_MS },
  { name: 'lower-argument', argument: SHORT_MS, policy: LONG_MS },
  { name: 'lower-policy', argument: LONG_MS, policy: SHORT_MS },
]

export const POLICIES_FOR_ACKS = CASES.filter(({ policy }) => policy !== undefined).map(({ name, policy }) => ({
  vhost: '/',
  name: `acks-${name}`,
  pattern: `^acks-${name}-`,
  definition: { 'consumer-timeout': policy },
}))

/** @returns for each case, the code with which the channel closes, and how the message comes again */
export async function tryAckLimits(url: string): Promise<object[]> {
  const connection = await connect(url, { noDelay: true })
  const other = await connection.createChannel()
  const hold = async ({ name, argument }: (typeof CASES)[number], type: string, method: string): Promise<object> => {
    const queue = `acks-${name}-${type}-${method}`
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue(queue, { arguments: { 'x-queue-type': type, 'x-consumer-timeout': argument } })
    channel.sendToQueue(queue, Buffer.of(1))
    await channel.waitForConfirms()
    const closed = once(channel, 'error', { signal: AbortSignal.timeout(60_000) })
    await (method === 'get' ? channel.get(queue) : channel.consume(queue, () => {}))
    const [{ code }] = await closed
    const again = await waitFor(() => other.get(queue, { noAck: true }), `the message of ${queue} to come again`)
    return { queue, code, redelivered: again.fields.redelivered, headers: again.properties.headers }
  }
  const holding = CASES.flatMap((one) =>
    ['classic', 'quorum'].flatMap((type) => ['get', 'consume'].map((method) => hold(one, type, method))),
  )
  return Promise.all(holding).finally(() => connection.close())
}
