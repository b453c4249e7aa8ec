/**
 * Promises ahead. R1 needs a promise of every member, but R2 only the disks of a quorum. So while one member takes a
 * stream of ordered writes, the others promise a clock that they have not reached yet. That member then orders its next
 * events with its quorum alone, and the others wake up less often (urgency.ts).
 *
 * - A server that has promised a clock ahead passes it before it takes a request or makes an event.
 * - Such a promise does not show that its maker is still in the view, which a read must know. So only the order uses it,
 *   and a long poll that is parked. That poll has missed no event of this view, and so no wake. If the view has ended,
 *   the broker's timer sends it again. The reply that the broker keeps for an early end of the wait is `stale`.
 */
import { MAX_TRUSTED } from '../../protocol/lamport.ts'
import type { Replica } from '../state.ts'

/** How far ahead a promise is. A job takes about 30 ticks, and a promise must last until the next delayed ack. */
const AHEAD_TICKS = 4096

/** The clock that the next ack promises ahead, if any. A clock jumps only after a stream, and so seldom. */
export function promiseAhead(r: Replica): number | undefined {
  const { acks, options } = r
  if (acks.streak < options.aheadAfter || r.clock + AHEAD_TICKS >= MAX_TRUSTED) return undefined
  acks.ahead = r.clock + AHEAD_TICKS
  return acks.ahead
}

export function advancePastPromise(r: Replica): void {
  r.acks.streak = 0
  if (r.clock < r.acks.ahead) r.clock = r.acks.ahead
}
