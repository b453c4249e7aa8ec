/** Measures the time between two compactions on a monotonic clock. It never measures more than has passed (K14). */
import type { Elapsed, Storage } from '../../protocol/storage.ts'

export type Stopwatch = {
  /** The position of the calendar's last entry, and the monotonic times from which `Elapsed` counts. */
  since: number
  seenAt: number
  ranFrom: number
  /** This server's last proposal, with its wall time and its monotonic time. */
  proposed: { cut: number; time: number; at: number } | null
}

export const createStopwatch = (): Stopwatch => ({ since: 0, seenAt: 0, ranFrom: 0, proposed: null })

/** Begins again at each new entry. A proposer counts from its proposal, so frequent compactions lose no time. */
export function followCalendar(watch: Stopwatch, { calendar, bases, agedAt }: Storage, now: number): void {
  const since = calendar.at(-1)?.[0] ?? 0
  if (since === watch.since) return
  const { proposed } = watch
  const snapshot = bases.at(-1)
  const isOwn = proposed !== null && snapshot?.n === since && snapshot.cut === proposed.cut && agedAt === proposed.time
  Object.assign(watch, { since, seenAt: now, ranFrom: isOwn ? proposed.at : now })
}

export const readStopwatch = ({ since, seenAt, ranFrom }: Stopwatch, now: number): Elapsed => ({
  since,
  seen: Math.floor(now - seenAt),
  ran: Math.floor(now - ranFrom),
})
