/**
 * An optimisation of the total order. A server may order an event only when every other member has *promised* that its
 * own future events will have larger Lamport clocks. Usually a member promises only the clock that it has reached, so
 * each write waits for all members. While one member receives a stream of writes, the idle ones therefore *promise
 * ahead*: they promise a clock that they have not reached yet. The busy member then needs only the disks of a quorum.
 *
 * - A server that has promised ahead moves its clock past that promise before it handles a request or makes an event.
 * - Such a promise does not show that its maker is still a member, which a read must know. So it is used only for
 *   ordering, and for a long poll that finds nothing and waits in the broker. That poll has missed no event of the
 *   current members, and so no wake-up. If the members have changed, the broker's timer sends it again. The reply that
 *   the broker keeps for an early end of the wait is marked `stale`.
 */
import { MAX_TRUSTED } from '../../protocol/lamport.ts'
import type { Replica } from '../state.ts'

/** How far ahead a promise is. A job takes about 30 ticks of the clock, and a promise must last until the next ack. */
const AHEAD_TICKS = 4096

/** The clock that the next ack promises ahead, if this server has seen a long enough stream of another's writes. */
export function promiseAhead(replica: Replica): number | undefined {
  const { acks, options } = replica
  if (acks.streak < options.aheadAfter || replica.clock + AHEAD_TICKS >= MAX_TRUSTED) return undefined
  acks.ahead = replica.clock + AHEAD_TICKS
  return acks.ahead
}

/** Keeps the promise: this server is about to be active itself, so its clock jumps to what it has promised. */
export function advancePastPromise(replica: Replica): void {
  replica.acks.streak = 0
  if (replica.clock < replica.acks.ahead) replica.clock = replica.acks.ahead
}
