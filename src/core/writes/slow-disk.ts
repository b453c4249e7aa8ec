/**
 * Notices that this server's disk is slow, so that it does not set the pace of the cluster. A write needs only the
 * disks of a quorum, but it needs every member's *promise* to make no earlier event. That promise travels in an *ack*,
 * which usually waits for the member's fsync (*commit*). A commit *lags* while a quorum of the others has events on
 * disk that this server lacks there. If a series of commits lags, the server
 *
 * - acks events as soon as they arrive. Like any ack, that promises their clocks, and claims only what is committed.
 * - asks the brokers to prefer other servers, because its own answers wait for its disk.
 *
 * A change of membership does wait for every member's disk. So a server that was expelled, and whose disk is too slow
 * to join in time, tries only every ten minutes. If the others need it for a quorum, it is admitted anyway.
 *
 * Safety does not depend on what is decided here. A promise needs no disk, because it ends when its server restarts.
 */
import type { DiskPace, Replica } from '../state.ts'

/** A commit that lags for less than this ends a series, ms. */
const HARMLESS_MS = 20
/** The disk is slow once a series of commits has lagged for this long in all, ms. */
const SLOW_MS = 300
/** The disk then counts as slow for this multiple of the lag, so that the verdict outlasts pauses between writes. */
const SLOW_DURATION_FACTOR = 10
const MAX_SLOW_MS = 15_000
/** With commits as long as this, the dozen fsyncs of joining take longer than the others wait, ms. */
const TOO_SLOW_TO_JOIN_MS = 400
/** After such a commit, an expelled server does not ask to join for this long, ms. An idle cluster lets it back in. */
const STAYS_OUT_MS = 5000
const JOIN_AGAIN_MS = 600_000
const NEVER = Number.NEGATIVE_INFINITY

export function createDiskPace(): DiskPace {
  return { begunAt: 0, laggingSince: null, seriesMs: 0, slowUntil: NEVER, memberAt: NEVER, staysOutUntil: NEVER }
}

export const hasSlowDisk = ({ now, diskPace }: Replica): boolean => now < diskPace.slowUntil
export const staysOut = ({ now, diskPace }: Replica): boolean => now < diskPace.staysOutUntil

/** Call this in each step, before the next commit starts. */
export function watchDisk(replica: Replica): void {
  const { diskPace: pace, now } = replica
  if (replica.origin !== null) pace.memberAt = now
  if (replica.journal.commit === null) pace.begunAt = now
  if (!replica.active) pace.laggingSince = null
  else if (pace.laggingSince !== null) judgeSeries(replica)
  else if (lagsBehindQuorum(replica)) pace.laggingSince = now
}

/** Call this when a commit has ended. */
export function timeCommit(replica: Replica): void {
  const { diskPace: pace, now } = replica
  pace.seriesMs = judgeSeries(replica)
  pace.laggingSince = null
  const isTooSlowToJoin = now - pace.begunAt > TOO_SLOW_TO_JOIN_MS + replica.slackMs / 2
  pace.staysOutUntil = isTooSlowToJoin ? Math.min(now + STAYS_OUT_MS, pace.memberAt + JOIN_AGAIN_MS) : NEVER
}

/**
 * Marks the disk as slow if the series has lagged for long enough.
 * @returns for how long the series has lagged, including the present commit, ms
 */
function judgeSeries({ diskPace: pace, now }: Replica): number {
  const laggingMs = now - (pace.laggingSince ?? now)
  const seriesMs = laggingMs < HARMLESS_MS ? 0 : pace.seriesMs + laggingMs
  if (seriesMs >= SLOW_MS)
    pace.slowUntil = Math.max(pace.slowUntil, now + Math.min(SLOW_DURATION_FACTOR * seriesMs, MAX_SLOW_MS))
  return seriesMs
}

function lagsBehindQuorum({ origins }: Replica): boolean {
  for (const { durableSeq, committedSeq } of origins.values()) if (durableSeq > committedSeq) return true
  return false
}
