/**
 * What servers tell each other about time, on the peer channel: envelopes `{service: type, data}`, like the messages of
 * replication. Each message names the view that it belongs to.
 */
import { type Data, isMap } from './envelope.ts'
import { type From, isCount, isFrom, isViewId, type ViewId } from './replica.ts'

type About = { view: ViewId }
export type ClockMessage = About & { type: 'clock'; round: number; question: number }
/**
 * What a clock says about itself. `wants` is the `adjust` that it considers right: its goal, plus any jump since the
 * last correction.
 */
export type Reading = {
  raw: number
  adjust: number
  wants: number
  /** It has an opinion that no round has heard yet: it has just started, or its wall clock was set. */
  fresh: boolean
  /** Counts jumps. A correction from before a jump does not apply after it. */
  epoch: number
  /** How wrong it may run, ppm. */
  driftBound: number
}
export type TimeMessage = About & Reading & { type: 'time'; question: number }
/**
 * Where a clock should go: raw + goal is the agreed time. This may be wrong by `half`, plus `ppm` of the raw time since
 * `since`.
 */
export type CorrectMessage = About & {
  type: 'correct'
  round: number
  goal: number
  epoch: number
  half: number
  ppm: number
  since: number
}

export type TimekeepingMessage = ClockMessage | TimeMessage | CorrectMessage

export type TimekeepingEnvelope = { from: From; message: TimekeepingMessage }

/** The envelope of a message. @param timestamp ms */
export function timekeepingEnvelope(
  { from, message }: TimekeepingEnvelope,
  timestamp: number,
): { service: string; data: Data } {
  const { type, ...data } = message
  // The course's name for this field, which servers in other languages read.
  const course = type === 'time' ? { time: message.raw } : {}
  return { service: type, data: { ...course, ...data, ...from, timestamp } }
}

/** Reads a decoded envelope; null if it is not a well-formed message about time. */
export function readTimekeeping(value: unknown): TimekeepingEnvelope | null {
  if (!isMap(value) || !isMap(value.data) || typeof value.service !== 'string') return null
  const { data } = value
  const { view } = data
  if (!isFrom(data) || !isViewId(view)) return null
  const { cluster, rank, instance, clock } = data
  const message = readMessage(value.service, data, { number: view.number, nonce: view.nonce })
  return message === null ? null : { from: { cluster, rank, instance, clock }, message }
}

function readMessage(type: string, data: Data, view: ViewId): TimekeepingMessage | null {
  switch (type) {
    case 'clock':
      return isCount(data.round) && isCount(data.question)
        ? { type, view, round: data.round, question: data.question }
        : null
    case 'time':
      return readTime(data, view)
    case 'correct':
      return readCorrect(data, view)
    default:
      return null
  }
}

function readTime({ question, raw, adjust, wants, fresh, epoch, driftBound }: Data, view: ViewId): TimeMessage | null {
  if (!isCount(question) || !isTime(raw) || !isTime(adjust) || !isTime(wants)) return null
  if (typeof fresh !== 'boolean' || !isCount(epoch) || !isDrift(driftBound)) return null
  return { type: 'time', view, question, raw, adjust, wants, fresh, epoch, driftBound }
}

function readCorrect({ round, goal, epoch, half, ppm, since }: Data, view: ViewId): CorrectMessage | null {
  if (!isCount(round) || !isTime(goal) || !isCount(epoch) || !isTime(since)) return null
  if (!isTime(half) || half < 0 || !isDrift(ppm)) return null
  return { type: 'correct', view, round, goal, epoch, half, ppm, since }
}

/**
 * The largest distance from 1970 that a JavaScript date can have, ms. Sums of much larger values might not be numbers.
 */
const MAX_TIME = 8.64e15
/** A clock that runs more than a tenth too fast or too slow is broken, ppm. */
const MAX_DRIFT = 100_000

const isTime = (value: unknown): value is number => typeof value === 'number' && Math.abs(value) <= MAX_TIME

const isDrift = (value: unknown): value is number => typeof value === 'number' && value >= 0 && value <= MAX_DRIFT
