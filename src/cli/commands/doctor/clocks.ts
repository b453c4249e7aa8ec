/** The checks of `doctor` that concern clocks. */
import type { ClockStatus } from '../../../protocol/clock-status.ts'
import { UNIT_MS } from '../../../protocol/display/durations.ts'
import { type Finding, fine, warning } from './finding.ts'

/** A clock that is off by this many ms or more is reported. */
const CLOCK_OFF_MS = 1000
/** A server whose time is further ahead than this needs so long to correct it that a restart is worth it, ms. */
const FAR_AHEAD_MS = 10_000

const RESTART = 'stop all servers and then start them again; they begin with the time of their machines'

const showOffset = (ms: number): string =>
  Math.abs(ms) < 2 * UNIT_MS.d ? `${Math.round(ms)} ms` : `${Math.round(ms / UNIT_MS.d)} days`

export function checkServerClock(rank: number, time: ClockStatus | null): Finding[] {
  if (time === null || time.errorMs === null) return []
  const findings: Finding[] = []
  if (Math.abs(time.rawOffsetMs) >= CLOCK_OFF_MS) {
    const off = `the clock of its machine is off by ${showOffset(time.rawOffsetMs)}; the cluster corrects this`
    findings.push(warning(`server ${rank}`, off, 'set that clock, for example with NTP'))
  }
  if (time.offsetMs > FAR_AHEAD_MS) {
    const ahead = `its time is ${showOffset(time.offsetMs)} ahead of the agreed time, and never goes back`
    const next =
      "restart this server once its machine's clock is right; otherwise it needs twice that long to fall back"
    findings.push(warning(`server ${rank}`, ahead, next))
  }
  return findings
}

/** `offsetMs` says how far the reply's time is ahead of this machine's clock. */
export type TimedReply = { server: string; tripMs: number; offsetMs: number }

/** The middle one of the servers' offsets, so that one wrong clock does not count. Each has its quickest reply. */
export function offsetOfCluster(replies: readonly TimedReply[]): number {
  const slowestFirst = replies.toSorted((a, b) => b.tripMs - a.tripMs)
  const offsets = [...new Map(slowestFirst.map(({ server, offsetMs }) => [server, offsetMs])).values()]
  return offsets.sort((a, b) => Math.abs(a) - Math.abs(b))[(offsets.length - 1) >> 1]!
}

/**
 * Compares this machine's clock with the time in the servers' replies.
 * @param offsetMs how far the replies are ahead
 * @param servers the clocks of the servers that could be asked
 */
export function checkOwnClock(offsetMs: number, servers: readonly ClockStatus[]): Finding {
  const offset = showOffset(Math.abs(offsetMs))
  const off = `this machine's clock is ${offset} ${offsetMs > 0 ? 'behind' : 'ahead of'} the cluster's`
  if (Math.abs(offsetMs) < CLOCK_OFF_MS) return fine('clock', off)
  // A server that is as far from its own machine as from this one shows that the two machines agree.
  const explains = (time: ClockStatus): boolean => Math.abs(time.offsetMs - time.rawOffsetMs - offsetMs) < CLOCK_OFF_MS
  if (!servers.some(explains))
    return warning('clock', off, `if this machine's clock is wrong, set it, for example with NTP; if not, ${RESTART}`)
  const found = `the cluster's time is ${offset} ${offsetMs > 0 ? 'ahead of' : 'behind'} the clocks of this machine and of a server's machine`
  return warning('clock', found, `if this lasts and those clocks are right, ${RESTART}`)
}
