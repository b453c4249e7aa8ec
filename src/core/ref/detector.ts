/**
 * Failure detection at `ref`: which members are dead, and which are alive but keep the others waiting.
 *
 * A member is dead if it has sent no heartbeat for 3 s (course rule ◆). It is silent if most of the other members
 * report it. A member that itself reports most of the others is more likely to be cut off. But this counts only once
 * the others have been heard again: until then they may be dead, and this member the only one left.
 *
 * Sometimes there is no such majority, for example when two of three members do not hear each other but both hear the
 * third. The order would wait for ever, so a single report is enough if it lasts for 3 s, and one of the two is left
 * out. It comes back when all hear each other.
 *
 * The issuer's patience (patience.ts) is added to the 3 s without a heartbeat, and a report of a member that may merely
 * be slow must last that long before it counts.
 */
import { type Instance, type Member, type Rank, type Report, sameView, type ViewId } from '../../protocol/replica.ts'

export const DEAD_MS = 3000
/** A report older than two heartbeats says nothing about the present, ms. */
const REPORT_MS = 2500

/** A report that lasts this long is enough without a majority, ms. */
const LASTING_MS = 3000

/** The last report of an instance, when it came, and since when the instance has reported each silent member. */
export type Heard = { report: Report; at: number; silentSince: ReadonlyMap<Rank, number> }

/** Takes an instance's next report. In a new view, the times in `silentSince` start again. */
export function hear(before: Heard | undefined, report: Report, now: number): Heard {
  const known = before !== undefined && sameView(before.report.known, report.known) ? before.silentSince : new Map()
  return { report, at: now, silentSince: new Map(report.silent.map((rank) => [rank, known.get(rank) ?? now])) }
}

/** The longest time for which an instance had reported a member as slow that it no longer reports, ms; or 0. */
export function endedWait(before: Heard | undefined, { report, at, silentSince }: Heard): number {
  if (before === undefined || !sameView(before.report.known, report.known)) return 0
  const caughtUp = (before.report.slow ?? []).filter((rank) => !silentSince.has(rank))
  return Math.max(0, ...caughtUp.map((rank) => at - before.silentSince.get(rank)!))
}

/**
 * Whether an instance's heartbeats still arrive.
 * @param grace until this time nobody is declared dead, ms
 */
export const isAlive = (heard: Heard | undefined, now: number, grace: number, patienceMs: number): boolean =>
  now < grace || (heard !== undefined && now - heard.at < DEAD_MS + patienceMs)

/** One member reports another as silent, since this time. */
type Suspicion = { from: Member; about: Member; since: number; isSlow: boolean }

/**
 * The members to leave out for their silence, worst first.
 * @param members the live members of the newest view
 * @param view the identity of that view; reports about other views are ignored
 */
export function suspects(
  members: readonly Member[],
  heard: ReadonlyMap<Instance, Heard>,
  view: ViewId,
  now: number,
  patienceMs: number,
): Member[] {
  const isDue = ({ since, isSlow }: Suspicion): boolean => !isSlow || now - since >= patienceMs
  const complaints = readSuspicions(members, heard, view, now).filter(isDue)
  const others = members.length - 1
  const reports = (member: Member): number => complaints.filter(({ from }) => from === member).length
  const reportedBy = (member: Member): number => complaints.filter(({ about }) => about === member).length
  const isCutOff = (member: Member): boolean => {
    const since = Math.min(...(heard.get(member.instance)?.silentSince.values() ?? []))
    return members.every((other) => other === member || (heard.get(other.instance)?.at ?? 0) > since)
  }
  const weight = (member: Member): number => Math.max(reportedBy(member), isCutOff(member) ? reports(member) : 0)
  // A member may wait for two others that wait for each other. It reports both, but is healthy itself, so it comes
  // last.
  const worst = (a: Member, b: Member): number =>
    weight(b) - weight(a) || reportedBy(b) - reportedBy(a) || reports(b) - reports(a) || b.rank - a.rank
  const most = members.filter((member) => weight(member) * 2 > others)
  if (most.length > 0) return most.sort(worst)
  const lasting = complaints.filter(({ since }) => now - since >= LASTING_MS)
  return members.filter((member) => lasting.some(({ from, about }) => from === member || about === member)).sort(worst)
}

function readSuspicions(
  members: readonly Member[],
  heard: ReadonlyMap<Instance, Heard>,
  view: ViewId,
  now: number,
): Suspicion[] {
  return members.flatMap((from) => {
    const said = heard.get(from.instance)
    if (said === undefined || !sameView(said.report.known, view) || now - said.at > REPORT_MS) return []
    return members.flatMap((about) => {
      const since = about === from ? undefined : said.silentSince.get(about.rank)
      return since === undefined
        ? []
        : [{ from, about, since, isSlow: said.report.slow?.includes(about.rank) ?? false }]
    })
  })
}
