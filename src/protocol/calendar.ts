/**
 * The calendar says how old lines are. K14: an age grows only by time that a running server has measured on its
 * monotonic clock, and that the wall clocks show too. Time that only the wall clocks show may be a stop of the cluster,
 * or a wrong clock. Nothing tells the two apart, so that time counts only when an operator confirms it.
 */
import { measuresAges } from '../upgrade/stored-rules.ts'
import {
  type Dated,
  hasLimits,
  type PendingCompaction,
  type Proposal,
  type Storage,
  type StorageState,
} from './storage.ts'

/** Two entries are merged if they are closer than this share of their age. That only delays. */
const SHARE = 1 / 100

type Aged = Required<Dated>
type Moment = Pick<Proposal, 'now' | 'elapsed'>

/** Lines are as old as their entry's time is before `now`. Those before the first entry have only their own time. */
export type Ages = { calendar: readonly Dated[]; now: number; undatedNow: number }

/** Call this before the event at position `n` sets a policy. Lines from a time without policies have no dates. */
export function beginPolicy({ storage, level }: StorageState, n: number, now: number): void {
  if (hasLimits(storage.policies)) return
  if (!measuresAges(level)) storage.calendar = []
  else Object.assign(storage, { calendar: [[n, now, 0]], agedAt: now })
}

/** The calendar with the ages at a proposal. Entries without an age get it from their times. */
function agedBy({ calendar, agedAt }: Storage, { now, elapsed }: Moment): Aged[] {
  const [last = 0, lastTime = 0] = calendar.at(-1) ?? []
  const before = agedAt ?? Math.min(lastTime, now)
  const { seen = 0, ran = 0 } = elapsed?.since === last ? elapsed : {}
  const passed = (n: number): number => Math.min(n === last ? seen : ran, Math.max(0, now - before))
  return calendar.map(([n, time, age = Math.max(0, before - time)]) => [n, time, age + passed(n)])
}

/** The ages by which a compaction removes lines. */
export function agesAt(level: number, storage: Storage, moment: Moment): Ages {
  const { now } = moment
  if (!measuresAges(level)) return { calendar: storage.calendar, now, undatedNow: now }
  const aged = agedBy(storage, moment)
  const [, time = 0, age = 0] = aged[0] ?? []
  return { calendar: aged.map(([n, , its]) => [n, now - its]), now, undatedNow: Math.min(now, time + age) }
}

/** The highest ages that the next compaction can have, for a preview. */
export function agesAtMost(level: number, storage: Storage, now: number): Ages {
  const since = storage.calendar.at(-1)?.[0]
  if (since === undefined || !hasLimits(storage.policies)) return { calendar: [], now, undatedNow: now }
  return agesAt(level, storage, { now, elapsed: { since, seen: now, ran: now } })
}

/** Enters a compaction. @param times those of the majority that has agreed on it */
export function dateCompaction(
  { storage, level }: StorageState,
  cut: PendingCompaction,
  times: readonly number[],
): void {
  const [earliest, latest] = [Math.min(...times), Math.max(...times)]
  if (!hasLimits(storage.policies)) return
  if (!measuresAges(level)) {
    // K10: the latest time dates the compaction. An earlier compaction with a later date had a clock that was ahead.
    const all = storage.calendar.map(([n, time]): Dated => [n, Math.min(time, latest)])
    storage.calendar = thinned([...all, [cut.n, latest]], ([, time]) => earliest - time)
    return
  }
  const aged = agedBy(storage, cut)
  // The first policy was stored without a date. So no line may go by its own time.
  if (aged.length === 0) aged.push([0, earliest, 0])
  const [last, time, age] = aged.at(-1)!
  // The first policy has come after the proposal.
  if (last > cut.n) return
  // Dates never go back, so a clock that was behind leaves no time to confirm.
  storage.calendar = thinned([...aged, [cut.n, Math.max(earliest, time + age), 0]], ([, , its]) => its!)
  storage.agedAt = cut.now
}

function thinned(all: readonly Dated[], ageOf: (entry: Dated) => number): Dated[] {
  const kept = all.slice(0, 1)
  for (let at = 1; at < all.length; at++) {
    const [before, next] = [kept.at(-1)!, all[at + 1]]
    // The times count too, because an operator may confirm a jump between them.
    if (next === undefined || Math.max(ageOf(before) - ageOf(next), next[1] - before[1]) > ageOf(next) * SHARE)
      kept.push(all[at]!)
  }
  return kept
}

/** The calendar after an operator has confirmed, at position `n`, that the time is `now`. */
export function confirmed(storage: Storage, n: number, now: number): Pick<Storage, 'calendar' | 'agedAt'> {
  const all = agedBy(storage, { now }).map(([at, time, measured]): Dated => {
    const age = Math.max(measured, now - time)
    return [at, now - age, age]
  })
  return { calendar: [...all, [n, now, 0]], agedAt: now }
}
