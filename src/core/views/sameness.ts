/**
 * All servers in a view must have the same write services. Every replica decides by itself which events have an effect.
 * A server that lacks a service, or has another version of it, would decide differently, and its state and files would
 * differ.
 *
 * Idea: servers tell each other which write services they have. The members ignore the `hello` of a joining server that
 * differs, so `ref` never admits it. It stops itself when it copies its first lines. If a view begins with servers that
 * differ, the flushes show it before anything is installed. Those that differ from most stop, and the others go on in a
 * view without them.
 */
import { type CopiedMessage, type FlushMessage, type HelloMessage, readOrigin } from '../../protocol/replica.ts'
import { describeWrites } from '../../protocol/service.ts'
import { type Replica, say } from '../state.ts'

export const isSame = (r: Replica, { writes }: CopiedMessage | HelloMessage | FlushMessage): boolean =>
  keyOf(writes) === keyOf(r.app.writes)

const keyOf = (writes: readonly string[]): string => writes.join('\n')

/**
 * Stops this server if the one that it copies from has other write services.
 * @returns whether they are the same
 */
export function stopIfDifferent(r: Replica, message: CopiedMessage): boolean {
  if (isSame(r, message)) return true
  stop(r, message.rank, message.writes)
  return false
}

/**
 * Whether all members of a view that is about to be installed have the same write services. If this server differs from
 * most, it stops.
 */
export function areSame(r: Replica): boolean {
  const flushes = [r.flush!, ...[...r.peers.values()].map((peer) => peer.flush!)]
  const right = chooseRight(r, flushes)
  if (!isSame(r, right)) stop(r, right.rank, right.writes)
  const others = flushes.filter((flush) => keyOf(flush.writes) !== keyOf(right.writes))
  if (others.length > 0 && isSame(r, right))
    say(r, 'warn', 'another server has different write services; going on without it', {
      ranks: others.map(({ rank }) => rank),
    })
  return others.length === 0
}

/**
 * The flush whose write services count. Members of an earlier view outweigh new ones. Among those, the services that
 * most of them have count, and if several are equally frequent, those of the lowest rank.
 */
function chooseRight(r: Replica, flushes: readonly FlushMessage[]): FlushMessage {
  const isOld = ({ rank }: FlushMessage): boolean => {
    const member = r.known!.members.find((one) => one.rank === rank)
    return member !== undefined && readOrigin(member.origin)!.incarnation < r.known!.number
  }
  const old = flushes.filter(isOld)
  const candidates = (old.length > 0 ? old : [...flushes]).sort((a, b) => a.rank - b.rank)
  const like = (one: FlushMessage): number =>
    candidates.filter((other) => keyOf(other.writes) === keyOf(one.writes)).length
  return candidates.reduce((best, one) => (like(one) > like(best) ? one : best))
}

function stop(r: Replica, rank: number, writes: readonly string[]): void {
  r.effects.push({ type: 'stop', why: describeWrites(r.app, rank, writes) })
}
