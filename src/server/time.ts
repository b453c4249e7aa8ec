/**
 * The synchronised clock: the cluster's time as this server knows it. Only this file reads the machine's clocks for
 * times that others see.
 */
import { agreedAt, createPhysical, type PhysicalClock, syncedAt, type Wrong } from '../core/time/physical.ts'
import type { Config } from '../platform/config/config.ts'
import { forRank } from '../platform/config/per-rank.ts'
import type { Rank } from '../protocol/replica.ts'

export type ClusterTime = {
  /** Milliseconds since 1970, as an integer. It never goes back. */
  now(): number
  /** The same for deadlines, which must be alike on all servers. It may go back. */
  agreed(): number
  readonly clock: PhysicalClock
  /** Applies the clock errors that are configured for this rank. Until then only ref has been told the time. */
  begin(config: Pick<Config, 'clockSkewMs' | 'clockDriftPpm'>, rank: Rank): void
}

export function createTime(): ClusterTime {
  const create = (wrong: Wrong): PhysicalClock => createPhysical(performance.now(), Date.now(), wrong)
  let clock = create({ skewMs: 0, driftPpm: 0 })
  return {
    now: () => Math.floor(syncedAt(clock, performance.now())),
    agreed: () => Math.floor(agreedAt(clock, performance.now())),
    get clock() {
      return clock
    },
    begin({ clockSkewMs, clockDriftPpm }, rank) {
      clock = create({ skewMs: forRank(clockSkewMs, rank), driftPpm: forRank(clockDriftPpm, rank) })
    },
  }
}
