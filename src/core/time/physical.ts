/**
 * A server's two physical clocks.
 *
 * Problem: the clocks of different machines disagree. But the times that a cluster gives its events must agree closely
 * and never go back.
 *
 * The raw clock is the machine's wall clock at the start, continued by the monotonic clock, plus any error that was
 * added on purpose. The synchronised clock is the raw clock plus `adjust`, which moves towards `goal`, the value from
 * the newest correction. If `adjust` is more than FAR_MS away from it, the clock runs at between half and double speed
 * until a correction finds it within NEAR_MS. Otherwise `adjust` moves by SLOW of the elapsed time. Every correction is
 * absolute ("raw + goal is the agreed time"). So a correction may be lost or repeated, and what is left of an earlier
 * one never counts twice.
 *
 * Invariant: the synchronised clock never goes back, and runs between half and double speed, with one exception. A
 * correction that finds it more than STEP_MS behind sets it forward to the agreed time, and no further. This happens
 * after a machine has slept, because its monotonic clock stood still.
 *
 * If somebody sets the machine's wall clock, only the raw clock jumps. The jump (`jumped`) is an opinion for the next
 * round, which the other clocks may share or not. Until then the synchronised clock is not affected.
 *
 * The Lab's wrong clock (`setLabError`) has no such protection, and is the only thing that can break the invariant.
 *
 * Pure: monotonic and wall time are arguments, ms.
 */
import type { Reading } from '../../protocol/timekeeping.ts'
import { TOLERANCE_MS } from './berkeley.ts'
import { createDrift, type Drift, noteOffset } from './drift.ts'

/** A clock that is more than FAR_MS off is corrected quickly, until it is within NEAR_MS. */
const FAR_MS = 100
export const NEAR_MS = 2
/** A clock that is more than this behind the agreed time steps forward, ms. */
export const STEP_MS = 10_000
/** By how much a clock that is far behind runs faster: at 1.9 times its speed. */
const CATCH_UP = 0.9
/** By how much a clock that is far ahead runs slower: at 0.55 times its speed. */
const FALL_BACK = 0.45
/** By how much a clock that is only a little off runs faster or slower. */
const SLOW = 500e-6
/** How wrong a machine's clock may run, in addition to any drift that was added on purpose. */
const USUAL_DRIFT_PPM = 100
/** If the wall clock departs from the monotonic clock by this much, somebody has set it, ms. */
const JUMP_MS = 50

/** The error that is added to the raw clock on purpose. */
export type Wrong = { skewMs: number; driftPpm: number }

/**
 * How wrong a measured offset may be: `half` when the raw clock showed `since`, and `ppm` of the time since then in
 * addition.
 */
export type Bound = { half: number; ppm: number; since: number }

export type Correction = { goal: number; epoch: number; bound: Bound }

export type PhysicalClock = {
  readonly rate: number
  readonly driftBound: number
  /** When the monotonic clock showed `origin`, the raw clock showed `rawAtOrigin`, and the wall clock `wall`. */
  readonly origin: number
  rawAtOrigin: number
  wall: number
  /** Counts the jumps of the wall clock. A correction that was measured before the last one is ignored. */
  epoch: number
  jumped: number
  /** By how much the Lab has set the raw clock ahead, ms. */
  labMs: number
  /** That error until a round measures it, and then 0. The synchronised clock has it in addition to `adjust`. */
  unmeasuredMs: number
  /** The clock has just started or was set, and has had no correction since. */
  fresh: boolean
  adjust: number
  goal: number
  /** The clock is being corrected quickly. */
  fast: boolean
  /** The monotonic time up to which `adjust` is computed, and the latest time that was shown. */
  at: number
  shown: number
  bound: Bound | null
  readonly drift: Drift
}

export function createPhysical(mono: number, wall: number, { skewMs, driftPpm }: Wrong): PhysicalClock {
  return {
    rate: 1 + driftPpm / 1e6,
    driftBound: USUAL_DRIFT_PPM + Math.abs(driftPpm),
    origin: mono,
    rawAtOrigin: wall + skewMs,
    wall,
    epoch: 0,
    jumped: 0,
    labMs: 0,
    unmeasuredMs: 0,
    fresh: true,
    adjust: 0,
    goal: 0,
    fast: false,
    at: mono,
    shown: Number.NEGATIVE_INFINITY,
    bound: null,
    drift: createDrift(),
  }
}

/** The raw clock, ms since 1970. */
export const rawAt = (clock: PhysicalClock, mono: number): number =>
  clock.rawAtOrigin + (mono - clock.origin) * clock.rate

/** How far the synchronised clock is ahead of the raw clock, ms. */
export const adjustmentOf = ({ adjust, unmeasuredMs }: PhysicalClock): number => adjust + unmeasuredMs

/** The synchronised clock, ms since 1970. It never goes back. */
export function syncedAt(clock: PhysicalClock, mono: number): number {
  slew(clock, mono)
  clock.shown = Math.max(clock.shown, rawAt(clock, mono) + adjustmentOf(clock))
  return clock.shown
}

/** The time that the synchronised clock is moving towards, ms since 1970. It jumps with every correction. */
export const agreedAt = (clock: PhysicalClock, mono: number): number => rawAt(clock, mono) + clock.goal

export function readingAt(clock: PhysicalClock, mono: number): Reading {
  slew(clock, mono)
  const { goal, jumped, fresh, epoch, driftBound } = clock
  return { raw: rawAt(clock, mono), adjust: adjustmentOf(clock), wants: goal + jumped, fresh, epoch, driftBound }
}

/** What a clock shows right after it has been told to go to `goal`. */
export const afterStep = (shows: number, goal: number): number => (goal - shows > STEP_MS ? goal : shows)

/**
 * Takes a correction.
 * @returns false if it is from before a jump
 */
export function correct(clock: PhysicalClock, mono: number, { goal, epoch, bound }: Correction): boolean {
  if (epoch !== clock.epoch) return false
  slew(clock, mono)
  Object.assign(clock, { bound, jumped: 0, fresh: false, adjust: adjustmentOf(clock), unmeasuredMs: 0 })
  noteOffset(clock.drift, rawAt(clock, mono), -goal)
  aim(clock, goal)
  return true
}

function aim(clock: PhysicalClock, goal: number): void {
  clock.goal = goal
  clock.adjust = afterStep(clock.adjust, goal)
  const distanceMs = Math.abs(goal - clock.adjust)
  if (distanceMs > FAR_MS) clock.fast = true
  else if (distanceMs <= NEAR_MS) clock.fast = false
}

/**
 * Compares the wall clock with the monotonic one.
 * @returns by how much the wall clock was set, ms; 0 if it was not
 */
export function noticeWall(clock: PhysicalClock, mono: number, wall: number): number {
  const jump = wall - (clock.wall + mono - clock.origin)
  if (Math.abs(jump) < JUMP_MS) return 0
  moveRaw(clock, mono, jump)
  clock.wall += jump
  clock.jumped += jump
  clock.fresh = true
  return jump
}

/**
 * Replaces the error that the Lab gives this clock; 0 heals it. Like a configured skew, the error shows in the
 * synchronised clock, has a vote in the next round, and is corrected only by rounds. The agreed time does not have it,
 * so this server's deadlines stay those of the others.
 */
export function setLabError(clock: PhysicalClock, mono: number, errorMs: number): void {
  const endedMs = clock.labMs
  if (errorMs === endedMs) return
  moveRaw(clock, mono, errorMs - endedMs)
  if (Math.abs(endedMs) <= TOLERANCE_MS) {
    // The rounds correct what is left. The opposite vote takes back what the error has added to the average.
    clock.adjust = adjustmentOf(clock)
    clock.jumped -= endedMs
  } else {
    // Such an error had no vote, and could take days to correct. So the rest of it goes at once, as at a restart.
    clock.adjust = clock.goal
    clock.jumped -= clock.unmeasuredMs
  }
  clock.jumped += errorMs
  Object.assign(clock, { labMs: errorMs, unmeasuredMs: errorMs, shown: Number.NEGATIVE_INFINITY })
}

/** Moves the raw clock, but neither the synchronised clock nor the agreed time. Earlier measurements become void. */
function moveRaw(clock: PhysicalClock, mono: number, ms: number): void {
  slew(clock, mono)
  clock.rawAtOrigin += ms
  clock.adjust -= ms
  clock.goal -= ms
  clock.epoch++
  if (clock.bound !== null) clock.bound = { ...clock.bound, since: clock.bound.since + ms }
  clock.drift.points = []
}

/** For a server that takes part in no rounds: if the wall clock was set, its new time is the goal. */
export function followWall(clock: PhysicalClock, mono: number, wall: number): void {
  if (noticeWall(clock, mono, wall) !== 0) aim(clock, 0)
}

/** How wrong the goal may be, ms; null before the first correction. */
export function errorAt(clock: PhysicalClock, mono: number): number | null {
  if (clock.bound === null) return null
  const { half, ppm, since } = clock.bound
  return half + (ppm / 1e6) * (rawAt(clock, mono) - since)
}

/** Whether the clock now runs at between half and double speed. */
export const isSlewing = (clock: PhysicalClock): boolean => clock.fast && clock.adjust !== clock.goal

function slew(clock: PhysicalClock, mono: number): void {
  const elapsed = (mono - clock.at) * clock.rate
  if (elapsed <= 0) return
  clock.at = mono
  const pending = clock.goal - clock.adjust
  if (pending === 0) return
  const speed = !clock.fast ? SLOW : pending > 0 ? CATCH_UP : FALL_BACK
  const maxChangeMs = elapsed * speed
  clock.adjust = Math.abs(pending) <= maxChangeMs ? clock.goal : clock.adjust + Math.sign(pending) * maxChangeMs
}
