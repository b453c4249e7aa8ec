/**
 * The rounds in which one server, the *coordinator*, synchronises the clocks of all members of the cluster. In each
 * round it asks every other member for its time, a few times, for at most ROUND_MS. Then it averages the clocks that
 * agree (the Berkeley algorithm), sends each member a correction, and corrects its own clock. A *raw* time is that of
 * an uncorrected clock, and a clock's *goal* is the correction towards which it slowly moves.
 *
 * A round begins every 5 s, or after 10 messages exchanged with clients, but at most twice per second. During a
 * coordinator's first rounds, and while a clock is still being corrected, a round begins every second; otherwise that
 * clock would drift off between two rounds. A clock's `epoch` counts how often the machine's wall clock was set. This
 * file does no I/O: the clock and the monotonic time are arguments.
 */
import type { Rank } from '../../protocol/replica.ts'
import type { ClockMessage, CorrectMessage, Reading, TimeMessage } from '../../protocol/timekeeping.ts'
import {
  type Agreement,
  agree,
  betterSample,
  errorOf,
  followMachines,
  type Sample,
  type SeenClock,
  sampleOf,
} from './berkeley.ts'
import { afterStep, correct, NEAR_MS, type PhysicalClock, readingAt } from './physical.ts'

const ROUND_EVERY_MS = 5000
const ROUND_EVERY_MESSAGES = 10
const MIN_BETWEEN_MS = 500
const UNSETTLED_MS = 1000
const FIRST_ROUNDS = 3
/**
 * The shorter pauses grow by this multiple of `slackMs`, which measures how overloaded the machine is. Such a machine
 * measures badly, so its clocks never settle.
 */
const SLACK_FACTOR = 20
/** How long a round waits for members that do not answer, ms. */
const ROUND_MS = 600
/** After this time without an answer, a member is asked again, ms. */
const AGAIN_MS = 250
/** How many answers a round needs from each member. */
const ANSWERS = 4
/** That number once earlier rounds have measured the clocks well. */
const ANSWERS_WHEN_SETTLED = 2

/** What the coordinator knows of another member's clock. */
type Polled = {
  /** The best measurement, from this round or an earlier one. */
  sample: Sample | null
  latest: Reading | null
  asked: { question: number; raw: number; at: number } | null
  answers: number
}

export type Rounds = {
  readonly self: Rank
  /** The others, by rank. */
  readonly members: Map<Rank, Polled>
  /** The newest round, when it began, and whether it is still running. */
  round: number
  beganAt: number
  running: boolean
  question: number
  concluded: number
  /** Messages since the last round began. */
  exchanged: number
  unsettled: boolean
  /** How often this server's own clock has jumped. After a jump, earlier measurements against it mean nothing. */
  epoch: number
}

/** What a round found out about one member that answered. */
export type Finding = {
  rank: Rank
  /**
   * How far its clock is ahead of the agreed time (or, without one, of the coordinator's clock), and how wrong that may
   * be, ms.
   */
  offset: number
  error: number
  /** The round trip of the answer that counts, ms; null for the coordinator, which does not ask itself. */
  roundTrip: number | null
  /** By how much the round moves the clock's goal, ms; 0 if no correction was sent. */
  correction: number
}

export type Conclusion = { round: number; agreement: Agreement | null; findings: Finding[]; silent: Rank[] }

type Ask = Omit<ClockMessage, 'view'>
type Tell = Omit<CorrectMessage, 'view'>
export type RoundEffect =
  { type: 'send'; to: Rank; message: Ask | Tell } | { type: 'concluded'; conclusion: Conclusion }

/** @param round the newest round that this server has heard of; all coordinators continue the same count */
export function createRounds(self: Rank, others: readonly Rank[], round: number): Rounds {
  const polled = (): Polled => ({ sample: null, latest: null, asked: null, answers: 0 })
  return {
    self,
    members: new Map([...others].sort((a, b) => a - b).map((rank) => [rank, polled()])),
    round,
    beganAt: Number.NEGATIVE_INFINITY,
    running: false,
    question: 0,
    concluded: 0,
    exchanged: 0,
    unsettled: true,
    epoch: 0,
  }
}

/** Lets time pass: begins a round, asks, or concludes. Must be called about every 50 ms. */
export function tickRounds(rounds: Rounds, clock: PhysicalClock, now: number, slackMs = 0): RoundEffect[] {
  if (clock.epoch !== rounds.epoch) {
    rounds.epoch = clock.epoch
    rounds.unsettled = true
    for (const polled of rounds.members.values())
      Object.assign(polled, { sample: null, latest: null, asked: null, answers: 0 })
  }
  if (!rounds.running) {
    if (now - rounds.beganAt < Math.min(pauseOf(rounds) + SLACK_FACTOR * slackMs, ROUND_EVERY_MS)) return []
    Object.assign(rounds, { running: true, beganAt: now, exchanged: 0, round: rounds.round + 1 })
    for (const polled of rounds.members.values()) Object.assign(polled, { answers: 0, asked: null })
  }
  const complete = [...rounds.members.values()].every(({ answers }) => answers >= answersWanted(rounds))
  return complete || now - rounds.beganAt >= ROUND_MS ? conclude(rounds, clock, now) : ask(rounds, clock, now)
}

/** Takes a member's answer. */
export function takeTime(rounds: Rounds, clock: PhysicalClock, from: Rank, message: TimeMessage, now: number): void {
  const polled = rounds.members.get(from)
  if (!polled?.asked || polled.asked.question !== message.question) return
  // This process was paused, so it is unknown when the answer came.
  if (now - polled.asked.at > ROUND_MS) return
  const { raw, adjust, wants, fresh, epoch, driftBound } = message
  const reading: Reading = { raw, adjust, wants, fresh, epoch, driftBound }
  // The member's wall clock was set, so its earlier measurement is void.
  if (polled.latest?.epoch !== epoch) polled.sample = null
  const own = readingAt(clock, now)
  const sample = sampleOf(reading, polled.asked.raw, own.raw, own.driftBound)
  polled.sample = betterSample(polled.sample, sample, own.raw)
  polled.latest = reading
  polled.asked = null
  polled.answers++
}

function pauseOf(rounds: Rounds): number {
  if (rounds.exchanged >= ROUND_EVERY_MESSAGES) return MIN_BETWEEN_MS
  return isSettled(rounds) ? ROUND_EVERY_MS : UNSETTLED_MS
}

const answersWanted = (rounds: Rounds): number => (isSettled(rounds) ? ANSWERS_WHEN_SETTLED : ANSWERS)

const isSettled = (rounds: Rounds): boolean => rounds.concluded >= FIRST_ROUNDS && !rounds.unsettled

function ask(rounds: Rounds, clock: PhysicalClock, now: number): RoundEffect[] {
  const effects: RoundEffect[] = []
  for (const [to, polled] of rounds.members) {
    if (polled.answers >= answersWanted(rounds) || (polled.asked !== null && now - polled.asked.at < AGAIN_MS)) continue
    const question = ++rounds.question
    polled.asked = { question, raw: readingAt(clock, now).raw, at: now }
    effects.push({ type: 'send', to, message: { type: 'clock', round: rounds.round, question } })
  }
  return effects
}

type Measured = { clock: SeenClock; reading: Reading; sample: Sample }

function conclude(rounds: Rounds, clock: PhysicalClock, now: number): RoundEffect[] {
  rounds.running = false
  rounds.concluded++
  const own = readingAt(clock, now)
  const measured = new Map<Rank, Measured>()
  for (const [rank, { sample, latest, answers }] of rounds.members) {
    if (answers === 0 || sample === null || latest === null) continue
    const { offset } = sample
    const seen = { rank, shows: offset + latest.adjust, wants: offset + latest.wants, fresh: latest.fresh }
    measured.set(rank, { clock: seen, reading: latest, sample })
  }
  const { adjust, wants, fresh } = own
  const self: SeenClock = { rank: rounds.self, shows: adjust, wants, fresh }
  const clocks = [self, ...[...measured.values()].map((seenClock) => seenClock.clock)]
  const silent = [...rounds.members.keys()].filter((rank) => !measured.has(rank))
  // A clock that is more than 10 s behind its goal jumps forward when a correction arrives. It is compared as if it had
  // jumped, so that it still agrees with the others if that correction was lost.
  const stepped = clocks.map((seenClock) => ({ ...seenClock, shows: afterStep(seenClock.shows, seenClock.wants) }))
  const voted = agree(stepped, rounds.members.size + 1)
  const raws = new Map(clocks.map(({ rank }) => [rank, measured.get(rank)?.sample.offset ?? 0]))
  // If all members have answered, and their raw clocks agree with each other but are far from the vote, as after a
  // machine has slept, `followMachines` takes the raw clocks' average instead.
  const agreement = voted === null || silent.length > 0 ? voted : followMachines(voted, raws)
  const findings = clocks.map((seenClock) =>
    findingOf(seenClock, measured.get(seenClock.rank)?.sample ?? null, agreement, own.raw),
  )
  // Whether a clock that belongs to the majority is still being corrected.
  const isOnItsWay = ({ rank, offset }: Finding): boolean =>
    Math.abs(offset) > NEAR_MS && !agreement?.thrownOut.includes(rank)
  rounds.unsettled = agreement !== null && findings.some(isOnItsWay)
  const conclusion: Conclusion = { round: rounds.round, agreement, findings, silent }
  if (agreement === null) return [{ type: 'concluded', conclusion }]
  const bound = { half: 0, ppm: 0, since: own.raw }
  correct(clock, now, { goal: agreement.at, epoch: clock.epoch, bound })
  const correctionFor = ([to, { reading, sample }]: [Rank, Measured]): RoundEffect => {
    const { half, ppm, raw: since, offset } = sample
    const message: Tell = {
      type: 'correct',
      round: rounds.round,
      goal: agreement.at - offset,
      epoch: reading.epoch,
      half,
      ppm,
      since,
    }
    return { type: 'send', to, message }
  }
  return [...[...measured].map(correctionFor), { type: 'concluded', conclusion }]
}

function findingOf(clock: SeenClock, sample: Sample | null, agreement: Agreement | null, raw: number): Finding {
  const { rank, shows, wants } = clock
  const at = agreement?.at ?? 0
  return {
    rank,
    offset: shows - at,
    error: sample === null ? 0 : errorOf(sample, raw),
    roundTrip: sample === null ? null : sample.half * 2,
    correction: agreement === null ? 0 : at - wants,
  }
}
