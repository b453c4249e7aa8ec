/** Checks two rules of the fast path directly. A broken one would break a promise only with much more bad luck. */
import { idAt, type RawBatch } from '../../src/core/raw/batch.ts'
import { idOf } from '../../src/core/records/event.ts'
import type { Replica } from '../../src/core/replica.ts'
import { eventAt } from '../../src/core/writes/origin-events.ts'
import { findId, SUCCESS } from '../../src/core/writes/window.ts'
import { scopedId } from '../../src/protocol/id-scope.ts'

/** R10: an id of the batch whose refusal the server holds, or null. Such a batch must be declined. */
export function refusedIn({ origins }: Replica, raw: RawBatch, scope?: string): string | null {
  for (const { refusals, orderedSeq: ordered } of origins.values())
    for (let i = 0; i < raw.count && refusals.size > 0; i++)
      if ((refusals.get(scopedId(scope, idAt(raw, i))) ?? refusals.get(idAt(raw, i)) ?? 0) > ordered)
        return idAt(raw, i)
  return null
}

/** Whether it is too early to answer OK: the id is not ordered, and this server's event for it is not durable. */
export function isTooEarly({ own, window }: Replica, id: string, scope?: string): boolean {
  const ids = [id, scopedId(scope, id)]
  if (own === null || ids.some((one) => findId(window, one) === SUCCESS)) return false
  for (let seq = Math.max(own.durableSeq, own.orderedSeq) + 1; seq <= own.receivedSeq; seq++)
    if (ids.includes(idOf(eventAt(own, seq)))) return true
  return false
}
