/**
 * Keeps track of *raw batches* whose events are not ordered yet. A raw batch is a message with many publications, which
 * the server handles as bytes, with one *waiter* (the record of whom to answer) for all of them. A retry of one of its
 * requests must find that waiter, so that it makes no second event. So `rawSeqs` maps a hash of each request id to the
 * sequence number (*seq*) of its event.
 */
import type { Hash } from '../../protocol/hash.ts'
import type { RawWaiter, Replica } from '../state.ts'
import { eventAt } from './origin-events.ts'

/** The key of an id in `rawSeqs`. If two ids have the same key, the later batch is handled request by request. */
export const keyOf = ({ lo }: Hash): number => lo >> 1

/** The waiter and the seq of the unordered raw event with this id, or null. */
export function findRaw(replica: Replica, id: Hash): { waiter: RawWaiter; seq: number } | null {
  const seq = replica.requests.rawSeqs.get(keyOf(id))
  if (seq === undefined || seq <= replica.own!.orderedSeq) return null
  const { hi, lo } = eventAt(replica.own!, seq)
  if (hi !== (id.hi | 0) || lo !== (id.lo | 0)) return null
  return { waiter: replica.requests.raws.find((waiter) => waiter.seq >= seq)!, seq }
}

/**
 * Forgets the batches that are answered and ordered. From then on the window of recent ids recognises their retries.
 */
export function forgetOrdered(replica: Replica): void {
  const { raws, rawSeqs } = replica.requests
  while (raws.length > 0 && raws[0]!.notice === null && raws[0]!.seq <= replica.own!.orderedSeq)
    for (const key of raws.shift()!.keys) rawSeqs.delete(key)
}
