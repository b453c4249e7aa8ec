/**
 * The failure detector: from the servers' heartbeats, it finds the members of the cluster that should be expelled.
 *
 * A member is dead if it has sent no heartbeat for 3 s. It is a *suspect* if most of the other members report it as
 * *silent*, which means that it keeps them waiting. A member that itself reports most of the others is more likely to
 * be partitioned from them. Such a member is a suspect too, but only once all the others have sent a heartbeat since it
 * began to report them. Until then they may be dead, and this member the only one left.
 *
 * Sometimes there is no such majority, for example when two of three members do not hear each other but both hear the
 * third. Writes would wait for ever, so a single report is enough if it lasts for 3 s, and one of the two is expelled.
 *
 * On a slow machine, the caller passes an `extraTimeoutMs`. It is added to the 3 s without a heartbeat, and a report of
 * a member that may merely be slow must last that long before it counts. An *instance* is one run of a server's
 * process.
 */
import { type Instance, type Member, type Rank, type Report, sameView, type ViewId } from '../../protocol/replica.ts'

/** A server without a heartbeat for this long is dead, ms. The course that this project began with prescribes it. */
export const DEAD_MS = 3000
/** A report older than two heartbeats says nothing about the present, ms. */
const REPORT_MS = 2500

/** A report that lasts this long is enough without a majority, ms. */
const LASTING_MS = 3000

/** The last report of an instance, when it came, and since when the instance has reported each silent member. */
export type Heard = { report: Report; at: number; silentSince: ReadonlyMap<Rank, number> }

/** Takes an instance's next report. In a new view, the times in `silentSince` start again. */
export function hear(before: Heard | undefined, report: Report, now: number): Heard {
  const earlierSince =
    before !== undefined && sameView(before.report.known, report.known) ? before.silentSince : new Map()
  return { report, at: now, silentSince: new Map(report.silent.map((rank) => [rank, earlierSince.get(rank) ?? now])) }
}

/**
 * How long a wait has lasted that ends with this report, ms: the sender's previous report named a member as slow, and
 * this report does not. The longest of several such waits; 0 if there is none.
 */
export function endedWait(before: Heard | undefined, { report, at, silentSince }: Heard): number {
  if (before === undefined || !sameView(before.report.known, report.known)) return 0
  const caughtUp = (before.report.slow ?? []).filter((rank) => !silentSince.has(rank))
  return Math.max(0, ...caughtUp.map((rank) => at - before.silentSince.get(rank)!))
}

/**
 * Whether an instance's heartbeats still arrive.
 * @param graceUntil until this time nobody is declared dead, ms
 */
export const isAlive = (heard: Heard | undefined, now: number, graceUntil: number, extraTimeoutMs: number): boolean =>
  now < graceUntil || (heard !== undefined && now - heard.at < DEAD_MS + extraTimeoutMs)

/** One member reports another as silent, since this time. */
type Suspicion = { from: Member; about: Member; since: number; isSlow: boolean }

/**
 * The members to expel for their silence, worst first.
 * @param members the live members of the newest view
 * @param view the identity of that view; reports about other views are ignored
 */
export function suspects(
  members: readonly Member[],
  heard: ReadonlyMap<Instance, Heard>,
  view: ViewId,
  now: number,
  extraTimeoutMs: number,
): Member[] {
  // A report that a member is merely slow counts only after the extra time. Any other report counts at once.
  const isDue = ({ since, isSlow }: Suspicion): boolean => !isSlow || now - since >= extraTimeoutMs
  const suspicions = readSuspicions(members, heard, view, now).filter(isDue)
  const otherCount = members.length - 1
  const countSuspectedByIt = (member: Member): number => suspicions.filter(({ from }) => from === member).length
  const countSuspecting = (member: Member): number => suspicions.filter(({ about }) => about === member).length
  // Whether all others have been heard since this member began to report silence, so that they are alive.
  const isCutOff = (member: Member): boolean => {
    const since = Math.min(...(heard.get(member.instance)?.silentSince.values() ?? []))
    return members.every((other) => other === member || (heard.get(other.instance)?.at ?? 0) > since)
  }
  // The number of members from which this member seems to be separated, by their reports or by its own.
  const weight = (member: Member): number =>
    Math.max(countSuspecting(member), isCutOff(member) ? countSuspectedByIt(member) : 0)
  // A member may wait for two others that wait for each other. It reports both, but is healthy itself, so it comes
  // last.
  const worstFirst = (a: Member, b: Member): number =>
    weight(b) - weight(a) ||
    countSuspecting(b) - countSuspecting(a) ||
    countSuspectedByIt(b) - countSuspectedByIt(a) ||
    b.rank - a.rank
  const byMajority = members.filter((member) => weight(member) * 2 > otherCount)
  if (byMajority.length > 0) return byMajority.sort(worstFirst)
  const lasting = suspicions.filter(({ since }) => now - since >= LASTING_MS)
  return members
    .filter((member) => lasting.some(({ from, about }) => from === member || about === member))
    .sort(worstFirst)
}

function readSuspicions(
  members: readonly Member[],
  heard: ReadonlyMap<Instance, Heard>,
  view: ViewId,
  now: number,
): Suspicion[] {
  return members.flatMap((from) => {
    const heardFrom = heard.get(from.instance)
    if (heardFrom === undefined || !sameView(heardFrom.report.known, view) || now - heardFrom.at > REPORT_MS) return []
    return members.flatMap((about) => {
      const since = about === from ? undefined : heardFrom.silentSince.get(about.rank)
      return since === undefined
        ? []
        : [{ from, about, since, isSlow: heardFrom.report.slow?.includes(about.rank) ?? false }]
    })
  })
}
