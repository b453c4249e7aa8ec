/**
 * Gives requests back to the broker. If more requests are waiting than the next step takes, another server may have
 * time for them. The broker passes them to the next server, and limits how often a request may be handed back.
 */
import type { ClientRequest } from '../../core/types.ts'
import { type Batch, giveBack, type ReplyTo } from './replies.ts'

/**
 * Gives back the requests that do not fit into the next step. A message is given back whole or not at all. If it
 * contains a write, none of its requests may have been taken yet. (Another server can repeat reads and computations.)
 * @param requests the waiting requests, in order
 * @param share how many requests the next step takes
 * @param isWrite whether a service makes events
 * @returns the requests that stay
 */
export function handBack(
  requests: readonly ClientRequest[],
  share: number,
  isWrite: (service: string) => boolean,
): ClientRequest[] {
  const waiting = new Map<Batch, number>()
  for (const request of requests) {
    const batch = batchOf(request.replyTo)
    waiting.set(batch, (waiting.get(batch) ?? 0) + 1)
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

const batchOf = (replyTo: unknown): Batch => (replyTo as ReplyTo).batch
