/**
 * The Berkeley algorithm (Gusella and Zatti 1989, "The Accuracy of the Clock Synchronization Achieved by TEMPO in
 * Berkeley UNIX 4.3BSD"). One server asks the others for their time and corrects each answer by half the round trip. It
 * finds the largest set of clocks within a tolerance of each other, throws out the others, and averages the set. No
 * clock is assumed to be right: the agreed time is the average of the clocks that agree.
 *
 * An answer was given at some moment between the question and the arrival of the answer, so it is wrong by at most half
 * the round trip. The drift since then adds to this. The answer with the smallest total error now counts: one with a
 * short round trip, until it is too old.
 *
 * Limits: if a majority of the clocks is wrong and agrees, it counts as right. Pure.
 */
import type { Rank } from '../../protocol/replica.ts'
import type { Reading } from '../../protocol/timekeeping.ts'

/** Clocks that are averaged differ by at most this, ms. */
export const TOLERANCE_MS = 10_000

/** One measurement of another clock. */
export type Sample = {
  /** How far its raw (uncorrected) clock is ahead of the asker's, ms. */
  offset: number
  /** Half the round trip, by which the offset may be wrong, ms. */
  half: number
  /** When it was asked, on the asker's raw clock, and what its own raw clock showed. */
  asked: number
  raw: number
  /** How fast the two clocks may drift apart, ppm. */
  ppm: number
}

/**
 * @param asked when the question left, on the asker's raw clock
 * @param answered when the answer came, on the same clock
 * @param driftBound how wrong the asker's clock may run, ppm
 */
export function sampleOf(reading: Reading, asked: number, answered: number, driftBound: number): Sample {
  const half = (answered - asked) / 2
  return { offset: reading.raw - (asked + half), half, asked, raw: reading.raw, ppm: driftBound + reading.driftBound }
}

/**
 * How wrong a sample's offset may be, ms, when the asker's raw clock shows `raw`. That clock may run slow itself, so a
 * little more time may have passed than it shows.
 */
export function errorOf({ half, asked, ppm }: Sample, raw: number): number {
  const drift = ppm / 1e6
  return half + (drift / (1 - drift)) * (raw - asked)
}

/**
 * The more precise of two samples of one clock, when the asker's raw clock shows `raw`. It stays the more precise one,
 * because both errors grow equally fast.
 */
export const betterSample = (known: Sample | null, sample: Sample, raw: number): Sample =>
  known !== null && errorOf(known, raw) <= errorOf(sample, raw) ? known : sample

/**
 * A server's clock as the *coordinator*, the server that asks, sees it. The times are in ms, relative to the
 * coordinator's *raw* (uncorrected) clock. `shows` is what it shows now, and `wants` what it will show when its earlier
 * correction is complete. It is `fresh` if it has just started or was set, and no round has counted it yet.
 */
export type SeenClock = { rank: Rank; shows: number; wants: number; fresh: boolean }

/**
 * The agreed time, relative to the coordinator's raw clock; the ranks whose clocks were averaged; and the ranks thrown
 * out.
 */
export type Agreement = { at: number; voters: Rank[]; thrownOut: Rank[] }

/**
 * The time that a majority of clocks agrees on. A clock that has just started or was set does not move a majority that
 * agreed before; it is only corrected.
 * @param members the number of members in the view, whether they answered or not
 * @returns null if no majority is within the tolerance of each other
 */
export function agree(clocks: readonly SeenClock[], members: number): Agreement | null {
  const isMajority = (set: readonly SeenClock[]): boolean => set.length * 2 > members
  let voters = largestSet(clocks.filter(({ fresh }) => !fresh))
  if (!isMajority(voters)) voters = largestSet(clocks)
  if (!isMajority(voters)) return null
  const at = voters.reduce((sum, { wants }) => sum + wants / voters.length, 0)
  const thrownOut = clocks.filter((clock) => !voters.includes(clock) && !fits([...voters, clock]))
  const ranks = (set: readonly SeenClock[]): Rank[] => set.map(({ rank }) => rank).sort((a, b) => a - b)
  return { at, voters: ranks(voters), thrownOut: ranks(thrownOut) }
}

/**
 * Moves an agreement to the machines' own clocks if all of them agree with each other and are far from it. When a
 * machine wakes up, its servers may notice that in different rounds. Each is then outvoted alone, and without this rule
 * the agreed time would stay behind for ever.
 * @param raws what the raw clocks of all members show, relative to the coordinator's
 */
export function followMachines(agreement: Agreement, raws: ReadonlyMap<Rank, number>): Agreement {
  const values = [...raws.values()]
  const lowest = Math.min(...values)
  const highest = Math.max(...values)
  const isFar = agreement.at < lowest - TOLERANCE_MS || agreement.at > highest + TOLERANCE_MS
  if (!isFar || highest - lowest > TOLERANCE_MS) return agreement
  const at = values.reduce((sum, raw) => sum + raw / values.length, 0)
  return { at, voters: [...raws.keys()].sort((a, b) => a - b), thrownOut: [] }
}

/**
 * The largest set of clocks within the tolerance of each other, both in what they show and in where they are going. Of
 * equally large sets, the narrowest one. Every such set begins at one of the clocks, so it is enough to try each clock
 * as the beginning, for both values.
 */
function largestSet(clocks: readonly SeenClock[]): SeenClock[] {
  let best: SeenClock[] = []
  for (const { shows } of clocks) {
    for (const { wants } of clocks) {
      const set = clocks.filter(
        (clock) =>
          clock.shows >= shows &&
          clock.shows <= shows + TOLERANCE_MS &&
          clock.wants >= wants &&
          clock.wants <= wants + TOLERANCE_MS,
      )
      if (set.length > best.length || (set.length === best.length && spread(set) < spread(best))) best = set
    }
  }
  return best
}

const fits = (set: readonly SeenClock[]): boolean => spread(set) <= TOLERANCE_MS

function spread(set: readonly SeenClock[]): number {
  const width = (values: number[]): number => Math.max(...values) - Math.min(...values)
  return Math.max(width(set.map(({ shows }) => shows)), width(set.map(({ wants }) => wants)))
}
