/** Checks directly that no publication is confirmed early, which would break a promise only with much more bad luck. */
import { idOf } from '../../src/core/records/event.ts'
import type { Replica } from '../../src/core/replica.ts'
import { eventAt } from '../../src/core/writes/origin-events.ts'
import { findId, SUCCESS } from '../../src/core/writes/window.ts'
import { scopedId } from '../../src/protocol/id-scope.ts'

/** Whether it is too early to answer OK: the id is not ordered, and this server's event for it is not durable. */
export function isTooEarly({ own, window }: Replica, id: string, scope?: string): boolean {
  const ids = [id, scopedId(scope, id)]
  if (own === null || ids.some((one) => findId(window, one) === SUCCESS)) return false
  for (let seq = Math.max(own.durableSeq, own.orderedSeq) + 1; seq <= own.receivedSeq; seq++)
    if (ids.includes(idOf(eventAt(own, seq)))) return true
  return false
}
