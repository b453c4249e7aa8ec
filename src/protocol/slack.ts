/**
 * The slack of a process: about how much longer than usual an answer may take, because the machine is short of CPU
 * time. It is added to time-outs and to the pauses between repetitions. With fixed ones, each late answer would cause
 * more messages, and those would make the next answer later still.
 *
 * A process learns its slack from how late its own timers fire, so no other process can change it.
 *
 * - There is no slack while timers are on time, or after a single pause, however long.
 * - No rule of safety may depend on it: leases and the listeners' terms have none.
 * - It never exceeds MAX_SLACK_MS, and ends by itself.
 * - It never delays a first attempt, a regular sign of life, or the report of a closed connection.
 */

export const MAX_SLACK_MS = 2000
/** A lateness counts if this many of the last timers had it. */
const LATE_TIMERS = 3
const LAST_TIMERS = 12
/** The timers of a process that is merely busy are late by less than this, ms. */
const HARMLESS_MS = 40
/** A question and its answer wait for the CPU about this many times. */
const WAITS = 8
/** The slack must outlast the calm that it brings. */
const HALF_LIFE_MS = 10_000
const LEAST_MS = 25

export class Slack {
  readonly #lateness: number[] = []
  #firedAt = Number.NEGATIVE_INFINITY
  #ms = 0

  /** Call this whenever a timer fires, and at least about once a second. */
  fired(dueAt: number, now: number): void {
    // One pause makes all timers late, but counts only once.
    if (this.#lateness.push(now - Math.max(dueAt, this.#firedAt)) > LAST_TIMERS) this.#lateness.shift()
    const late = this.#lateness.toSorted((a, b) => b - a)[LATE_TIMERS - 1] ?? 0
    const left = this.#ms * 2 ** (Math.min(0, this.#firedAt - now) / HALF_LIFE_MS)
    const ms = Math.min(Math.max(left, late < HARMLESS_MS ? 0 : WAITS * late), MAX_SLACK_MS)
    this.#ms = ms < LEAST_MS ? 0 : ms
    this.#firedAt = now
  }

  get ms(): number {
    return Math.round(this.#ms)
  }
}
