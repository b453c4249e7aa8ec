/**
 * Recognises the AMQP queues in which messages wait for their TTL to end, and then move on as dead letters. Such a
 * *delay queue* has no consumers on purpose, so the watch for troubles must not report it. The queue's AMQP arguments
 * are in the routes.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { Queue, RouteState } from '../../../services/queues/types.ts'

/** A change of the routes may leave their size as it was. */
const REREAD_MS = 30_000

/** @param metaOf reads the `meta` of a job */
export function findDelayQueues(
  state: RouteState,
  now: () => number,
  metaOf: (n: number) => Promise<Data | undefined>,
): (queue: Queue) => boolean {
  /** For each channel whose queue has a dead-letter exchange, whether it has a TTL too. */
  const channels = new Map<string | undefined, boolean>()
  const heads = new WeakMap<Queue, { n: number; expires: boolean }>()
  let read = { routeBytes: 0, at: 0 }
  return (queue) => {
    if (read.routeBytes !== state.routeBytes || Math.abs(now() - read.at) > REREAD_MS) {
      read = { routeBytes: state.routeBytes, at: now() }
      channels.clear()
      for (const { json, channel } of state.routes.values())
        if (json.includes('"x-dead-letter-exchange":')) channels.set(channel, json.includes('"x-message-ttl":'))
    }
    const hasTtl = channels.get(queue.channel.name)
    const n = queue.ready.first?.n
    if (hasTtl !== false || n === undefined) return hasTtl === true
    // The answer for the previous first job applies until this job has been read.
    const head = heads.get(queue) ?? { n: 0, expires: false }
    if (head.n !== n)
      metaOf(n).then(
        (meta) => Object.assign(head, { expires: meta?.expiration !== undefined }),
        () => Object.assign(head, { n: 0 }),
      )
    heads.set(queue, Object.assign(head, { n }))
    return head.expires
  }
}
