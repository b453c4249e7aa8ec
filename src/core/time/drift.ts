/** How much faster a clock runs than the agreed time: the slope of the line that fits the rounds' measurements best. */

/** The maximum number of measurements for the line. */
const MAX_POINTS = 60
/** How old a measurement may be, ms. */
const WINDOW_MS = 300_000
/** The drift is unknown until the measurements cover this much time, and until there are LEAST_POINTS of them. */
const LEAST_SPREAD_MS = 15_000
const LEAST_POINTS = 4
/**
 * If the offset changes by more than this between two rounds, the agreed time was moved. That says nothing about a
 * clock's speed. ms
 */
const MOVED_MS = 20

export type Drift = { points: { raw: number; ahead: number }[] }

export const createDrift = (): Drift => ({ points: [] })

/** Records that a clock was `ahead` of the agreed time when it showed `raw`, ms. */
export function noteOffset(drift: Drift, raw: number, ahead: number): void {
  const last = drift.points.at(-1)
  if (last !== undefined && Math.abs(ahead - last.ahead) > MOVED_MS) drift.points = []
  drift.points.push({ raw, ahead })
  const oldest = raw - WINDOW_MS
  drift.points = drift.points.filter((point) => point.raw >= oldest).slice(-MAX_POINTS)
}

/** Parts per million, positive if the clock runs fast; null while there are too few measurements. */
export function driftPpm({ points }: Drift): number | null {
  const first = points[0]
  const last = points.at(-1)
  if (first === undefined || last === undefined) return null
  if (points.length < LEAST_POINTS || last.raw - first.raw < LEAST_SPREAD_MS) return null
  const mean = (of: (point: Drift['points'][number]) => number): number =>
    points.reduce((sum, point) => sum + of(point), 0) / points.length
  const x = mean(({ raw }) => raw - first.raw)
  const y = mean(({ ahead }) => ahead - first.ahead)
  let over = 0
  let under = 0
  for (const { raw, ahead } of points) {
    const dx = raw - first.raw - x
    over += dx * (ahead - first.ahead - y)
    under += dx * dx
  }
  return (over / under) * 1e6
}
