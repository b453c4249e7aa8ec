/**
 * Invariants of the synchronised clocks, checked after every step of a timekeeper:
 * - a synchronised clock never goes back, and runs between half and double speed, except that a correction which finds it
 *   more than 10 s behind sets it forward to the agreed time, and no further;
 * - a term has one coordinator, and no server follows another, even if `ref` uses a view's number twice;
 * - a server's clock differs from the agreed time by at most the error that the server states. The agreed time is defined by
 *   the round that the server names: the clock of the coordinator that concluded the round, and its goal;
 * - the agreed time stays within the range of the honest clocks;
 * - no server applies an older round after a newer one.
 *
 * Once the faults have stopped, the coordinator must correct every server, and the clocks must come together.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { errorAt, rawAt } from '../../src/core/time/physical.ts'
import { clockStatus, coordinatorOf } from '../../src/core/time/timekeeper.ts'
import { EPOCH_MS, monotonic, type Running, shownBy } from '../cluster/machine.ts'
import type { World } from '../world.ts'

/** Rounding errors of calculations with 13-digit numbers. */
const ROUNDING_MS = 0.01
/** How far an honest clock is off at most, after its initial error, a change by hand and minutes of drift; ms. */
const HONEST_MS = 6500
/** A clock steps forward if it is more than this behind, and only then; ms. */
const STEP_MS = 10_000
/** How far a clock may be from the agreed time in the end; smaller differences are corrected slowly. ms. */
const TOGETHER_MS = 100

export type TimeCheck = {
  started(running: Running): void
  stepped(running: Running): void
  announced(rank: number, term: number): void
  /** All servers have been in one view for long enough that every clock must be right. */
  together(all: readonly Running[]): void
  events(lines: ReadonlyMap<number, ParsedLine>): void
}

type Shown = { at: number; shown: number; corrected: Running['scheduler']['corrected'] }
/** The agreed time of a round, as a function of true time. */
type Agreed = (now: number) => number

export function createTimeCheck(world: World, fail: (what: string) => void): TimeCheck {
  const last = new Map<Running, Shown>()
  const newest = new Map<Running, { term: number; round: number }>()
  const leaders = new Map<number, number>()
  const agreed = new Map<string, Agreed>()
  const { schedule } = world
  // In weather with clock jumps, every clock is set by up to an hour, so none is honest.
  const bounded = world.weather.jump === 0

  const runs = (running: Running): void => {
    const at = schedule.now
    const shown = shownBy(world, running)
    const before = last.get(running)
    const { clock, corrected } = running.scheduler
    last.set(running, { at, shown, corrected })
    if (before === undefined) return
    const { name } = running.server
    const ran = shown - before.shown
    const passed = at - before.at
    if (ran < 0) fail(`the clock of ${name} goes back by ${-ran} ms`)
    const behind = rawAt(clock, monotonic(world, running.machine)) + clock.goal - shown
    if (behind > STEP_MS + ROUNDING_MS) fail(`the clock of ${name} stays ${behind} ms behind the agreed time`)
    const hasStepped = corrected !== before.corrected && ran > STEP_MS - ROUNDING_MS && Math.abs(behind) <= ROUNDING_MS
    if (ran < passed * 0.5 - ROUNDING_MS || (ran > passed * 2 + ROUNDING_MS && !hasStepped))
      fail(`the clock of ${name} runs ${ran} ms in ${passed} ms`)
  }
  const leads = (term: number, rank: number, who: string): void => {
    const leader = leaders.get(term) ?? rank
    leaders.set(term, leader)
    if (leader !== rank)
      fail(`${who} follows server ${rank} as coordinator of term ${term}, but the coordinator is server ${leader}`)
  }
  const note = ({ scheduler: keeper, machine }: Running): void => {
    const { clock, corrected, rounds } = keeper
    if (rounds === null || rounds.concluded === 0 || corrected.round !== rounds.round || rounds.running) return
    const key = `${corrected.term}/${corrected.round}`
    const { rawAtOrigin: base, origin, goal } = clock
    const { rate } = clock
    if (!agreed.has(key)) agreed.set(key, (now) => base + (now * machine.rate - origin) * rate + goal)
    const off = agreed.get(key)!(schedule.now) - (EPOCH_MS + schedule.now)
    if (bounded && Math.abs(off) > HONEST_MS)
      fail(`the agreed time of ${key} is ${off} ms off, further than any honest clock`)
  }
  /** Messages from older terms and rounds must be ignored. */
  const follows = (running: Running): void => {
    const { term, round } = running.scheduler.corrected
    const before = newest.get(running)
    newest.set(running, { term, round })
    if (before !== undefined && (term < before.term || (term === before.term && round < before.round)))
      fail(`${running.server.name} takes round ${round} of term ${term} after ${before.round} of ${before.term}`)
  }
  const states = ({ server, scheduler: keeper, machine }: Running): void => {
    const mono = monotonic(world, machine)
    const { clock, corrected } = keeper
    const error = errorAt(clock, mono)
    if (error === null) return
    const truth = agreed.get(`${corrected.term}/${corrected.round}`)
    if (truth === undefined)
      return fail(`${server.name} has a correction of round ${corrected.round}, which no coordinator concluded`)
    const off = Math.abs(rawAt(clock, mono) + clock.goal - truth(schedule.now))
    if (off > error + ROUNDING_MS)
      fail(`${server.name} is ${off} ms off the agreed time but states an error of ${error} ms`)
  }
  const offsetOf = ({ scheduler: keeper, machine }: Running): number =>
    clockStatus(keeper, monotonic(world, machine)).offsetMs

  return {
    started: (running) => void last.delete(running),
    announced: (rank, term) => leads(term, rank, `server ${rank}`),
    stepped(running) {
      const { scheduler: keeper, server } = running
      runs(running)
      if (keeper.view !== null) leads(keeper.term, coordinatorOf(keeper.view), server.name)
      if (keeper.rounds !== null) leads(keeper.term, keeper.rank, server.name)
      note(running)
      follows(running)
      states(running)
    },
    together(all) {
      for (const running of all) {
        const { server, machine, scheduler: keeper } = running
        if (keeper.corrected.term !== keeper.view?.number) fail(`${server.name} was not corrected in its view`)
        const off = offsetOf(running)
        if (!machine.lies && Math.abs(off) > TOGETHER_MS) fail(`${server.name} is still ${off} ms off the agreed time`)
      }
    },
    events(lines) {
      const times = new Map<string, number>()
      for (let n = 1; n <= lines.size; n++) {
        const { origin, time } = lines.get(n)!
        if (time < (times.get(origin) ?? 0))
          fail(`${origin}: the event at position ${n} has an earlier time than the one before it`)
        times.set(origin, time)
      }
    },
  }
}
