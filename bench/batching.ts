/** Batches the calls to a peer by the rules of Compasso's client (src/client/calls/batches.ts). */

/** A batch has a third of the calls in flight, so that each of three workers gets one, within these limits. */
const SHARE = 3
const LEAST = 100
const MOST = 1000

type Waiting<Request, Reply> = { request: Request; resolve(reply: Reply): void; reject(reason: unknown): void }

/**
 * @param send sends requests as one message, and resolves with their replies in the same order
 * @returns makes one call; the calls of one turn of the event loop are sent together
 */
export function inBatches<Request, Reply>(
  send: (requests: Request[]) => Promise<Reply[]>,
): (request: Request) => Promise<Reply> {
  let waiting: Waiting<Request, Reply>[] = []
  let inFlight = 0
  const sendBatch = async (batch: readonly Waiting<Request, Reply>[]): Promise<void> => {
    try {
      const replies = await send(batch.map(({ request }) => request))
      if (replies.length !== batch.length) throw new Error(`${replies.length} replies to ${batch.length} requests`)
      for (let i = 0; i < batch.length; i++) batch[i]!.resolve(replies[i]!)
    } catch (error) {
      for (const { reject } of batch) reject(error)
    }
    inFlight -= batch.length
  }
  const flush = (): void => {
    const calls = waiting
    waiting = []
    inFlight += calls.length
    const size = Math.min(Math.max(Math.ceil(inFlight / SHARE), LEAST), MOST)
    for (let i = 0; i < calls.length; i += size) void sendBatch(calls.slice(i, i + size))
  }
  return (request) =>
    new Promise((resolve, reject) => {
      if (waiting.push({ request, resolve, reject }) === 1) setImmediate(flush)
    })
}
