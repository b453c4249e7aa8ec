/** Measures how long a client of the standby is without its message when the active listener is killed or paused. */
import type { ConsumeMessage } from 'amqplib'
import { aborted } from '../../src/platform/base/waiting.ts'
import { waitFor } from '../../test/support/wait.ts'
import { READY_LIMIT_MS } from '../fault.ts'
import type { Pair } from './listeners.ts'
import { type Link, openLink } from './topology.ts'

const QUEUE = 'takeover'
const AGAIN_MS = 20

/**
 * The client holds a message when the signal is sent. It connects again when its connection closes, and the time ends
 * when it has the message again. The struck listener runs again afterwards.
 * @returns the time, ms
 */
export async function timeTakeover({ active, standby }: Pair, signal: 'SIGKILL' | 'SIGSTOP'): Promise<number> {
  const first = await openLink(standby.url)
  const channel = await first.connection.createConfirmChannel()
  await channel.assertQueue(QUEUE)
  channel.sendToQueue(QUEUE, Buffer.from(signal))
  await receive(first)

  const from = performance.now()
  active.child.kill(signal)
  try {
    await waitFor(() => first.ended.aborted, 'the standby to close its connection', READY_LIMIT_MS, AGAIN_MS)
    const receiveAgain = async (): Promise<{ link: Link; message: ConsumeMessage }> => {
      const link = await openLink(standby.url)
      return { link, message: await receive(link) }
    }
    const what = 'a delivery through the standby'
    const { link, message } = await waitFor(() => receiveAgain().catch(() => null), what, READY_LIMIT_MS, AGAIN_MS)
    const ms = performance.now() - from
    if (!message.fields.redelivered) throw new Error('the message came again without redelivered')
    await (await link.connection.createChannel()).deleteQueue(QUEUE)
    link.drop()
    return ms
  } finally {
    if (signal === 'SIGKILL') await active.stop(signal)
    active.child.kill('SIGCONT')
    active.start()
  }
}

async function receive({ connection, ended }: Link): Promise<ConsumeMessage> {
  const channel = await connection.createChannel()
  return new Promise((resolve, reject) => {
    channel.on('error', reject)
    channel.consume(QUEUE, (message) => message && resolve(message)).catch(reject)
    void aborted(AbortSignal.any([ended, AbortSignal.timeout(READY_LIMIT_MS)])).then(() =>
      reject(new Error('no message')),
    )
  })
}
