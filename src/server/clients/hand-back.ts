/**
 * Gives requests back to the broker. If more requests are waiting than the next step takes, another server may have
 * time for them. The broker passes them to the next server, and limits how often a request may be handed back.
 */
import type { ClientRequest, RawRequest } from '../../core/types.ts'
import { type Batch, giveBack, type ReplyTo } from './replies.ts'

/**
 * Gives back the requests that do not fit into the next step. A message is given back whole or not at all. If it
 * contains a write, none of its requests may have been taken yet. (Another server can repeat reads and computations.)
 * @param requests the waiting requests, in order
 * @param share how many requests the next step takes
 * @param isWrite whether a service makes events
 * @returns the requests that stay
 */
export function handBack<Request extends ClientRequest | RawRequest>(
  requests: readonly Request[],
  share: number,
  isWrite: (service: string) => boolean,
): Request[] {
  const waiting = new Map<Batch, number>()
  for (const request of requests) {
    const batch = batchOf(request.replyTo)
    waiting.set(batch, (waiting.get(batch) ?? 0) + countOf(request))
  }
  const given = new Set<Batch>()
  let room = share
  for (const [batch, count] of waiting) {
    const isBegun = count < batch.requests.length
    const mustStay = batch.handBack === null || (isBegun && batch.requests.some(({ service }) => isWrite(service)))
    if (mustStay || count <= room) room -= count
    else given.add(batch)
  }
  for (const batch of given) giveBack(batch)
  return requests.filter(({ replyTo }) => !given.has(batchOf(replyTo)))
}

/** How many requests an entry of the queue stands for. */
export const countOf = (request: ClientRequest | RawRequest): number => ('raw' in request ? request.raw.count : 1)

const batchOf = (replyTo: unknown): Batch => (replyTo as ReplyTo).batch
