/** Sends a single request to a process of the cluster. */
import { createClock } from '../../core/lamport.ts'
import type { Destination } from '../../platform/net/zmtp/exchange.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { EXIT, Failure } from './failure.ts'

const LIMIT_MS = 2000
/** This command's Lamport clock: a command sends and receives messages, so it keeps one like every other process. */
export const ownClock = createClock()

/** No answer came in time, or the answer was an error. */
export class AskError extends Failure {}

/**
 * Sends `{service, data}` and waits for the reply's data.
 * @throws {AskError} if no reply comes within 2 s, or its status is `erro`
 */
export async function ask(to: Destination, service: string, data: Data = {}): Promise<Data> {
  const { url } = to
  const { exchange } = await import('../../platform/net/zmtp/exchange.ts')
  const { decode, encode } = await import('../../protocol/codec.ts')
  const request = encode({ service, data: { ...data, timestamp: Date.now(), clock: ownClock.tick() } })
  try {
    const reply = await exchange(to, request, LIMIT_MS)
    if (reply === null) throw new AskError(`no answer from ${url} within 2 s`, EXIT.unreachable)
    return readReply(url, decode(reply))
  } catch (error) {
    throw error instanceof AskError ? error : new AskError(`${url}: ${(error as Error).message}`)
  }
}

function readReply(url: string, reply: unknown): Data {
  if (!isMap(reply) || !isMap(reply.data)) throw new AskError(`${url} sent a reply that is not an envelope`)
  ownClock.merge(reply.data.clock)
  if (reply.data.status === 'erro') throw new AskError(`${url} refused: ${String(reply.data.description)}`)
  return reply.data
}
