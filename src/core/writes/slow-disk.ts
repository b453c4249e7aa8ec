/**
 * A slow disk must not set the others' pace. R2 needs only a quorum's disks, but R1 needs every member's promise, and
 * an ack usually waits for the commit. A commit is *outrun* while a quorum of the others has events on disk that this
 * server lacks there. If that happens again and again, the server
 *
 * - acks events as soon as they arrive. Like any ack, that promises their clocks, and claims only what is committed.
 * - asks the brokers to prefer other servers, because its own answers wait for its disk (broker/backend.ts).
 *
 * A change of view does wait for every member's disk. So a server that was left out, and whose disk is too slow to
 * install a view in time, tries only every ten minutes. If the others need it for a quorum, it is admitted anyway.
 *
 * No rule of safety depends on what is decided here. No promise needs a disk: it binds one origin in one view, and a
 * server that restarts gets a new origin in a new view.
 */
import type { DiskPace, Replica } from '../state.ts'

/** A commit that is outrun for less than this ends a series, ms. */
const HARMLESS_MS = 20
/** The disk is slow once a series of commits has been outrun for this long in all, ms. */
const SLOW_MS = 300
/** It then counts as slow for so many times as long, so that this outlasts the pauses between writes. */
const LASTING_TIMES = 10
const LONGEST_MS = 15_000
/** With commits as long as this, the dozen fsyncs of an install take longer than any issuer waits, ms. */
const HOPELESS_MS = 400
/** Such a commit keeps a server out for this long, ms. Without further ones, the cluster is idle. */
const STAYS_OUT_MS = 5000
const JOIN_AGAIN_MS = 600_000
const NEVER = Number.NEGATIVE_INFINITY

export function createDiskPace(): DiskPace {
  return { begunAt: 0, laggingSince: null, seriesMs: 0, slowUntil: NEVER, memberAt: NEVER, staysOutUntil: NEVER }
}

export const hasSlowDisk = ({ now, diskPace }: Replica): boolean => now < diskPace.slowUntil
export const staysOut = ({ now, diskPace }: Replica): boolean => now < diskPace.staysOutUntil

/** Call this in each step, before the next commit starts. */
export function watchDisk(r: Replica): void {
  const { diskPace: pace, now } = r
  if (r.origin !== null) pace.memberAt = now
  if (r.journal.commit === null) pace.begunAt = now
  if (!r.active) pace.laggingSince = null
  else if (pace.laggingSince !== null) judgeSeries(r)
  else if (isOutrun(r)) pace.laggingSince = now
}

/** Call this when a commit has ended. */
export function timeCommit(r: Replica): void {
  const { diskPace: pace, now } = r
  pace.seriesMs = judgeSeries(r)
  pace.laggingSince = null
  const isHopeless = now - pace.begunAt > HOPELESS_MS + r.slackMs / 2
  pace.staysOutUntil = isHopeless ? Math.min(now + STAYS_OUT_MS, pace.memberAt + JOIN_AGAIN_MS) : NEVER
}

/** @returns the length of the series with the present commit, ms */
function judgeSeries({ diskPace: pace, now }: Replica): number {
  const outrunMs = now - (pace.laggingSince ?? now)
  const seriesMs = outrunMs < HARMLESS_MS ? 0 : pace.seriesMs + outrunMs
  if (seriesMs >= SLOW_MS)
    pace.slowUntil = Math.max(pace.slowUntil, now + Math.min(LASTING_TIMES * seriesMs, LONGEST_MS))
  return seriesMs
}

function isOutrun({ origins }: Replica): boolean {
  for (const { durableSeq: stable, committedSeq: committed } of origins.values()) if (stable > committed) return true
  return false
}
