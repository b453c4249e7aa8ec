/**
 * Q13: a worker cannot extend its lease during an outage, so the clock alone ends no lease. While a lease is near its
 * end, each server *probes* the cluster: it makes a read that needs all members, and pings its brokers. A lease has run
 * out only if a probe has succeeded about then. A probe that fails or is late shows an outage, and the leases that it
 * has touched get a *grace*, in which their workers find the cluster again.
 *
 * Workers extend after a third of a lease, so a healthy cluster is not probed. No event or snapshot has what a server
 * has seen: the line of a `take` names the leases that it ends. All times are agreed times, in ms.
 */
import { leasingQueues } from './activity.ts'
import type { Lease, Queue, Queues, Uptime } from './types.ts'

/** The time between two probes, and how long a probe vouches for the cluster. */
export const PROBE_MS = 150
const VOUCHES_MS = 500
/** Probing begins at half of a lease, but no earlier than this before its end. */
const LEAD_MS = 5000
/** Clients retry less often the longer they have waited, so the grace grows with the outage. */
const GRACE = { factor: 3, leastMs: 1500, mostMs: 8000 }
/** A cluster that stays slow, or lacks a broker, must end leases too: after so many successful probes. */
const MOST_PROBES = 60

export const createUptime = (): Uptime => ({ provenAt: 0, settledAt: 0, outageAt: 0, graceUntil: 0 })

export function hasRunOut({ uptime, settings }: Queue, { until }: Lease, now: number): boolean {
  if (until > now) return false
  if (until <= uptime.settledAt) return true
  const end = until - settings.lease_ms <= uptime.outageAt ? Math.max(until, uptime.graceUntil) : until
  return end <= Math.min(now, uptime.provenAt + VOUCHES_MS)
}

/** The numbers of the leases whose time is over. */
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

  const noteSuccess = (sentAt: number, isWhole: boolean): void => {
    const { uptime } = queues()
    const at = now()
    const unprovenMs = at - Math.max(uptime.provenAt, Math.min(sentAt, wantedSince(queues(), at)))
    if (hasFailed || !isWhole || unprovenMs > VOUCHES_MS) {
      const graceMs = Math.min(Math.max(GRACE.factor * unprovenMs, GRACE.leastMs), GRACE.mostMs)
      uptime.outageAt = at
      uptime.graceUntil = Math.max(uptime.graceUntil, at + graceMs)
    }
    uptime.provenAt = sentAt
    if (sentAt >= uptime.graceUntil) {
      uptime.settledAt = sentAt
      inGrace = []
    } else if (inGrace.push(sentAt) > MOST_PROBES) uptime.settledAt = inGrace.shift()!
  }
  return () => {
    const sentAt = now()
    followClockBack(queues().uptime, sentAt)
    if (isProbing) return
    if (wantedSince(queues(), sentAt) > sentAt) {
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

/** Since when some lease has needed probes. */
function wantedSince(all: Queues, now: number): number {
  let since = Number.POSITIVE_INFINITY
  for (const { deadlines, settings } of leasingQueues(all)) {
    const leadMs = Math.min(settings.lease_ms / 2, LEAD_MS)
    deadlines.upTo(now + leadMs, ({ until }) => {
      if (until > all.uptime.settledAt) since = Math.min(since, until - leadMs)
    })
  }
  return since
}

function followClockBack(uptime: Uptime, now: number): void {
  for (const time of ['provenAt', 'settledAt', 'outageAt'] as const) uptime[time] = Math.min(uptime[time], now)
  uptime.graceUntil = Math.min(uptime.graceUntil, now + GRACE.mostMs)
}
