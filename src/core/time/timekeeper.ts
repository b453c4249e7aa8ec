/**
 * A server's part in keeping the cluster's clocks together. One server, the *coordinator*, runs rounds in which it asks
 * the others for their time and sends them corrections. The others only answer and correct their clocks. This is a
 * state machine without I/O: `stepTime` takes what happened and returns what to do.
 *
 * The coordinator is the member with the lowest rank in the installed view, and its *term* is the number of that view.
 * Two installed views with the same number have the same members, so each term has one coordinator, and no election is
 * needed. If the coordinator dies, the next view has another one. Messages about any other view than the installed one
 * are ignored, because their sender is behind or ahead.
 */
import type { ClockStatus } from '../../protocol/clock-status.ts'
import { type LogEffect, logEffect, told } from '../../protocol/log-messages.ts'
import { type From, type Instance, type Rank, sameView, type View, type ViewId } from '../../protocol/replica.ts'
import type { CorrectMessage, TimekeepingMessage } from '../../protocol/timekeeping.ts'
import type { Replica } from '../state.ts'
import { driftPpm } from './drift.ts'
import {
  adjustmentOf,
  correct,
  errorAt,
  isSlewing,
  noticeWall,
  type PhysicalClock,
  readingAt,
  STEP_MS,
  syncedAt,
} from './physical.ts'
import { createRoundLog, logRound, type RoundLog } from './round-log.ts'
import { createRounds, type RoundEffect, type Rounds, takeTime, tickRounds } from './rounds.ts'

/**
 * Rounds are numbered for ever. A number further ahead than this is wrong, and accepting it could soon use up the
 * numbers.
 */
const MAX_ROUNDS_AHEAD = 2 ** 32

export type TimekeepingInput =
  /** The view that this server has installed; null if it knows a newer one, or is in none. */
  | { type: 'view'; view: View | null }
  | { type: 'message'; from: From; message: TimekeepingMessage }
  | { type: 'tick'; wall: number; slackMs?: number }

export type TimekeepingEffect =
  | { type: 'send'; to: Instance; message: TimekeepingMessage }
  /** This server is the coordinator. */
  | { type: 'announce'; term: number }
  | LogEffect

export type Timekeeper = {
  readonly rank: Rank
  readonly clock: PhysicalClock
  /** Null while this server is in no view. */
  view: View | null
  /** The number of the newest view that this server was in. */
  term: number
  /** Null unless this server is the coordinator. */
  rounds: Rounds | null
  /** The newest correction, by term and round. */
  corrected: { term: number; round: number }
  readonly roundLog: RoundLog
}

export function createTimekeeper(rank: Rank, clock: PhysicalClock): Timekeeper {
  return {
    rank,
    clock,
    view: null,
    term: 0,
    rounds: null,
    corrected: { term: 0, round: 0 },
    roundLog: createRoundLog(),
  }
}

/** @param now monotonic, ms */
export function stepTime(timekeeper: Timekeeper, now: number, input: TimekeepingInput): TimekeepingEffect[] {
  switch (input.type) {
    case 'view':
      return learnView(timekeeper, input.view)
    case 'tick':
      return tick(timekeeper, now, input.wall, input.slackMs ?? 0)
    case 'message':
      return handleMessage(timekeeper, input.from, input.message, now)
  }
}

/** Counts messages exchanged with clients. After a number of them, a round is due. */
export function countExchanged({ rounds }: Timekeeper, messages: number): void {
  if (rounds !== null) rounds.exchanged += messages
}

/** The state of the clock, for the service `status`. */
export function clockStatus({ clock, corrected, view, term }: Timekeeper, now: number): ClockStatus {
  const { adjust } = readingAt(clock, now)
  const { goal } = clock
  const error = errorAt(clock, now)
  const drift = driftPpm(clock.drift)
  return {
    now: roundToMicroseconds(syncedAt(clock, now)),
    rawOffsetMs: roundToMicroseconds(0 - goal),
    offsetMs: roundToMicroseconds(adjust - goal),
    errorMs: error === null ? null : roundToMicroseconds(error),
    driftPpm: drift === null ? null : Math.round(drift * 10) / 10,
    slewing: isSlewing(clock),
    round: corrected.round,
    coordinator: view === null ? null : coordinatorOf(view),
    term,
  }
}

const roundToMicroseconds = (ms: number): number => Math.round(ms * 1000) / 1000

/** The view that decides who coordinates; null while the newest known view is not installed. */
export const viewOf = ({ active, installed }: Pick<Replica, 'active' | 'installed'>): View | null =>
  active ? installed!.view : null

export const coordinatorOf = ({ members }: View): Rank => Math.min(...members.map(({ rank }) => rank)) as Rank

function learnView(timekeeper: Timekeeper, view: View | null): TimekeepingEffect[] {
  timekeeper.view = view
  timekeeper.rounds = null
  if (view === null) return []
  timekeeper.term = view.number
  const coordinator = coordinatorOf(view)
  const logLine = told('info', 'new coordinator', { coordinator, term: timekeeper.term })
  if (coordinator !== timekeeper.rank) return [logLine]
  const others = view.members.map(({ rank }) => rank).filter((rank) => rank !== timekeeper.rank)
  timekeeper.rounds = createRounds(timekeeper.rank, others, timekeeper.corrected.round)
  return [logLine, { type: 'announce', term: timekeeper.term }]
}

function tick(timekeeper: Timekeeper, now: number, wall: number, slackMs: number): TimekeepingEffect[] {
  const jump = noticeWall(timekeeper.clock, now, wall)
  const effects = jump === 0 ? [] : [told('warn', "the system's clock was set", { by_ms: Math.round(jump) })]
  if (timekeeper.rounds === null) return effects
  const before = courseOf(timekeeper.clock, now)
  return [
    ...effects,
    ...carryOut(timekeeper, tickRounds(timekeeper.rounds, timekeeper.clock, now, slackMs), now),
    ...logCourseChange(timekeeper, before),
  ]
}

function handleMessage(
  timekeeper: Timekeeper,
  from: From,
  message: TimekeepingMessage,
  now: number,
): TimekeepingEffect[] {
  const { view, rounds, clock } = timekeeper
  if (view === null || !sameView(message.view, view)) return []
  if (!view.members.some(({ rank, instance }) => rank === from.rank && instance === from.instance)) return []
  if (message.type === 'time') {
    if (rounds !== null) takeTime(rounds, clock, from.rank, message, now)
    return []
  }
  if (from.rank !== coordinatorOf(view)) return []
  if (message.type === 'correct') return handleCorrection(timekeeper, message, now)
  const { question } = message
  const answer: TimekeepingMessage = { type: 'time', view: idOf(view), question, ...readingAt(clock, now) }
  return [{ type: 'send', to: from.instance, message: answer }]
}

const idOf = ({ number, nonce }: View): ViewId => ({ number, nonce })

function handleCorrection(timekeeper: Timekeeper, message: CorrectMessage, now: number): TimekeepingEffect[] {
  const { round, goal, epoch, half, ppm, since } = message
  const { term } = timekeeper
  // A repeated or overtaken correction is ignored.
  if (term === timekeeper.corrected.term && round <= timekeeper.corrected.round) return []
  if (round > timekeeper.corrected.round + MAX_ROUNDS_AHEAD) return []
  const before = courseOf(timekeeper.clock, now)
  // `correct` refuses a correction that was measured before the machine's wall clock was last set (an older `epoch`).
  if (!correct(timekeeper.clock, now, { goal, epoch, bound: { half, ppm, since } })) return []
  timekeeper.corrected = { term, round }
  return logCourseChange(timekeeper, before)
}

type Course = { adjust: number; slewing: boolean }

const courseOf = (clock: PhysicalClock, now: number): Course => ({
  adjust: readingAt(clock, now).adjust,
  slewing: isSlewing(clock),
})

/** Logs a correction that has made the clock *step* (jump forward), or begin to *slew* (run much faster or slower). */
function logCourseChange(timekeeper: Timekeeper, before: Course): TimekeepingEffect[] {
  const step = adjustmentOf(timekeeper.clock) - before.adjust
  if (step > STEP_MS)
    return [logEffect('info', 'more than 10 s behind: the clock steps forward', { by_ms: Math.round(step) })]
  if (before.slewing || !isSlewing(timekeeper.clock)) return []
  const pending = timekeeper.clock.goal - timekeeper.clock.adjust
  const rate = pending > 0 ? 'fast' : 'slow'
  return [
    logEffect('info', `more than 100 ms off: the clock runs ${rate} until it is close`, {
      correction_ms: roundToMicroseconds(pending),
    }),
  ]
}

function carryOut(timekeeper: Timekeeper, effects: readonly RoundEffect[], now: number): TimekeepingEffect[] {
  const { term } = timekeeper
  const view = timekeeper.view!
  return effects.flatMap((effect): TimekeepingEffect[] => {
    if (effect.type === 'send') {
      const { instance } = view.members.find(({ rank }) => rank === effect.to)!
      return [{ type: 'send', to: instance, message: { ...effect.message, view: idOf(view) } }]
    }
    const { conclusion } = effect
    if (conclusion.agreement !== null) timekeeper.corrected = { term, round: conclusion.round }
    return logRound(timekeeper.roundLog, conclusion, term, now)
  })
}
