/**
 * Lamport's logical clock (Lamport 1978, "Time, Clocks, and the Ordering of Events"; course rule ◆): +1 before each
 * send and each event, the maximum on receive.
 */
import { readClock } from './envelope.ts'
import { LIMITS } from './limits.ts'

/** The clock of a process, as an object. */
export type Clock = {
  readonly now: number
  /** The clock for the next message. */
  tick(): number
  /** Merges the clock of a message from one of our processes. Anything that is not a clock is ignored. */
  merge(received: unknown): void
  /** Merges the clock of a client's message. */
  mergeClient(received: number): void
}

/** @param holder returns the object that keeps the number */
export function createClock(holder: () => { clock: number } = ownHolder()): Clock {
  return {
    get now() {
      return holder().clock
    },
    tick() {
      const held = holder()
      held.clock = tick(held.clock)
      return held.clock
    },
    merge(received) {
      const held = holder()
      held.clock = mergeTrusted(held.clock, readClock(received) ?? 0)
    },
    mergeClient(received) {
      const held = holder()
      held.clock = mergeClient(held.clock, received)
    },
  }
}

function ownHolder(): () => { clock: number } {
  const own = { clock: 0 }
  return () => own
}

/**
 * The clock after a send or an event.
 * @throws if it would exceed the safe integers
 */
export function tick(clock: number): number {
  if (clock >= Number.MAX_SAFE_INTEGER) throw new Error('the Lamport clock has reached 2^53-1')
  return clock + 1
}

/**
 * The clock after a message from a member of the view. A received clock up to 2^51 counts in full. Only a forged clock
 * can be higher, and it moves this one forward by at most `LIMITS.clockLead` per message. So nobody can use up the
 * numbers, and if one server was led that far, the others follow it within a few messages.
 */
export const merge = (own: number, received: number): number =>
  Math.max(own, Math.min(received, Math.max(MAX_TRUSTED, own + LIMITS.clockLead)))

/**
 * The clock after a message from a process that claims to be one of ours, without proof. The received clock counts
 * however far ahead it is, because a process that has just started is far behind. Only clocks above 2^51 are ignored,
 * so that a forged one cannot use up the numbers.
 */
export const mergeTrusted = (own: number, received: number): number =>
  received > own && received <= MAX_TRUSTED ? received : own

export const MAX_TRUSTED = 2 ** 51

/**
 * The clock after a message from a client. A clock that is absurdly far ahead is ignored; the request is still
 * answered.
 */
export const mergeClient = (own: number, received: number): number =>
  received > own && received - own <= LIMITS.clockLead ? received : own
