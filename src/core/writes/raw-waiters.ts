/**
 * The raw batches whose events are not ordered yet. Each has one waiter. A further copy of one of its requests must
 * find that waiter, as it would find an ordinary one, so that it makes no second event.
 */
import type { Hash } from '../../protocol/hash.ts'
import type { RawWaiter, Replica } from '../state.ts'
import { eventAt } from './origin-events.ts'

/** The key of an id in `rawSeqs`. If two ids have the same, the later one takes the ordinary way. */
export const keyOf = ({ lo }: Hash): number => lo >> 1

/** The waiter and the seq of the unordered raw event with this id, or null. */
export function findRaw(r: Replica, id: Hash): { waiter: RawWaiter; seq: number } | null {
  const seq = r.requests.rawSeqs.get(keyOf(id))
  if (seq === undefined || seq <= r.own!.orderedSeq) return null
  const { hi, lo } = eventAt(r.own!, seq)
  if (hi !== (id.hi | 0) || lo !== (id.lo | 0)) return null
  return { waiter: r.requests.raws.find((waiter) => waiter.seq >= seq)!, seq }
}

/** Forgets the batches that are answered and ordered. The window has their ids now. */
export function forgetOrdered(r: Replica): void {
  const { raws, rawSeqs } = r.requests
  while (raws.length > 0 && raws[0]!.notice === null && raws[0]!.seq <= r.own!.orderedSeq)
    for (const key of raws.shift()!.keys) rawSeqs.delete(key)
}
