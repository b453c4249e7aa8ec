/**
 * Keeps leases from expiring because of an outage of the cluster. A worker cannot extend its lease then. So the
 * clock alone ends no lease (invariant Q13 in README.md). While a lease is near its end, each server *probes* the
 * cluster: it makes a read that needs all servers, and pings its brokers, through which workers reach it. A lease has
 * run out only if a probe has succeeded at about its end. A failed or late probe shows an outage, and the leases that
 * it has touched get a *grace* period in which their workers can reconnect.
 *
 * Workers extend after a third of a lease, so a healthy cluster is not probed. These observations are local to a
 * server, so the event of a `take` names the leases that it ends. All times are in ms, by the cluster's agreed clock.
 * The observations are four times, the `uptime`:
 * - `provenAt`: when the last successful probe was sent.
 * - `outageAt`, `graceUntil`: when the last outage ended, and when its grace ends.
 * - `settledAt`: a lease that ended up to this time has run out for good, even if an outage follows.
 *
 * While one of several brokers is down, leases expire about 9 s late.
 */
import { leasingQueues } from './activity.ts'
import type { Lease, Queue, Queues, Uptime } from './types.ts'

/** The time between two probes. */
export const PROBE_MS = 150
/** A successful probe shows that the cluster is up for this long after the probe was sent. */
const PROBE_VALID_MS = 500
/** Probing begins at half of a lease, but no earlier than this before its end. */
const LEAD_MS = 5000
/** Clients retry less often the longer they have waited, so the grace grows with the outage. */
const GRACE = { factor: 3, minMs: 1500, maxMs: 8000 }
/**
 * In a cluster that stays slow or lacks a broker, the grace never ends. Leases must still expire there, so a lease has
 * run out once this many further probes have succeeded after its end.
 */
const MAX_GRACE_PROBES = 60

export const createUptime = (): Uptime => ({ provenAt: 0, settledAt: 0, outageAt: 0, graceUntil: 0 })

/** Whether a lease has expired, and no outage can have kept its worker from extending it. */
export function hasRunOut({ uptime, settings }: Queue, { until }: Lease, now: number): boolean {
  if (until > now) return false
  if (until <= uptime.settledAt) return true
  // The lease was last extended before the outage ended, so its worker may have tried again in vain.
  const isTouchedByOutage = until - settings.lease_ms <= uptime.outageAt
  const end = isTouchedByOutage ? Math.max(until, uptime.graceUntil) : until
  return end <= Math.min(now, uptime.provenAt + PROBE_VALID_MS)
}

/** The numbers of the leases whose time is over: those that have run out, and those that are spared for now. */
export function overdueLeases(queue: Queue, now: number): Record<'runOut' | 'spared', number[]> {
  const runOut: number[] = []
  const spared: number[] = []
  queue.deadlines.upTo(now, (lease) => (hasRunOut(queue, lease, now) ? runOut : spared).push(lease.n))
  return { runOut, spared }
}

/** With `partly`, the servers have answered, but only some of the brokers. */
export type ProbeResult = 'answered' | 'partly' | 'failed'

export type ProbeHost = { queues(): Queues; now(): number; probe(then: (result: ProbeResult) => void): void }

/** @returns a function to call every PROBE_MS while there are leases */
export function watchForOutages({ queues, now, probe }: ProbeHost): () => void {
  let isProbing = false
  let hasFailed = false
  /** When the successful probes of the current grace were sent. */
  let inGrace: number[] = []

  const noteSuccess = (sentAt: number, haveAllBrokersAnswered: boolean): void => {
    const { uptime } = queues()
    const at = now()
    // How long probes were needed without one succeeding. A long gap counts as an outage, even if no probe has failed.
    const unprovenMs = at - Math.max(uptime.provenAt, Math.min(sentAt, probesNeededSince(queues(), at)))
    if (hasFailed || !haveAllBrokersAnswered || unprovenMs > PROBE_VALID_MS) {
      const graceMs = Math.min(Math.max(GRACE.factor * unprovenMs, GRACE.minMs), GRACE.maxMs)
      uptime.outageAt = at
      uptime.graceUntil = Math.max(uptime.graceUntil, at + graceMs)
    }
    uptime.provenAt = sentAt
    // A success after the grace settles all ended leases. Within a grace, `settledAt` lags by MAX_GRACE_PROBES.
    if (sentAt >= uptime.graceUntil) {
      uptime.settledAt = sentAt
      inGrace = []
    } else if (inGrace.push(sentAt) > MAX_GRACE_PROBES) uptime.settledAt = inGrace.shift()!
  }
  return () => {
    const sentAt = now()
    followClockBack(queues().uptime, sentAt)
    if (isProbing) return
    if (probesNeededSince(queues(), sentAt) > sentAt) {
      hasFailed = false
      return
    }
    isProbing = true
    probe((result) => {
      isProbing = false
      if (result !== 'failed') noteSuccess(sentAt, result === 'answered')
      hasFailed = result === 'failed'
    })
  }
}

/** The time from which some lease has needed probes; infinity if none needs them now. */
function probesNeededSince(allQueues: Queues, now: number): number {
  let since = Number.POSITIVE_INFINITY
  for (const { deadlines, settings } of leasingQueues(allQueues)) {
    const leadMs = Math.min(settings.lease_ms / 2, LEAD_MS)
    deadlines.upTo(now + leadMs, ({ until }) => {
      if (until > allQueues.uptime.settledAt) since = Math.min(since, until - leadMs)
    })
  }
  return since
}

/** If the clock was set back, the recorded times must not stay in the future. */
function followClockBack(uptime: Uptime, now: number): void {
  for (const time of ['provenAt', 'settledAt', 'outageAt'] as const) uptime[time] = Math.min(uptime[time], now)
  uptime.graceUntil = Math.min(uptime.graceUntil, now + GRACE.maxMs)
}
