/**
 * Estimates a server's clock drift: how much faster its *raw* (uncorrected) clock runs than the time on which the
 * servers agree. Each round of clock synchronisation measures the clock's offset, and the drift is the slope of the
 * least-squares line through the recent measurements.
 */

/** The maximum number of measurements for the line. */
const MAX_POINTS = 60
/** How old a measurement may be, ms. */
const WINDOW_MS = 300_000
/** The drift is unknown until the measurements cover this much time, and until there are MIN_POINTS of them. */
const MIN_SPREAD_MS = 15_000
const MIN_POINTS = 4
/**
 * If the offset changes by more than this between two rounds, the agreed time was moved. That says nothing about a
 * clock's speed, so the earlier measurements are dropped.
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
  if (points.length < MIN_POINTS || last.raw - first.raw < MIN_SPREAD_MS) return null
  const mean = (valueIn: (point: Drift['points'][number]) => number): number =>
    points.reduce((sum, point) => sum + valueIn(point), 0) / points.length
  const meanRaw = mean(({ raw }) => raw - first.raw)
  const meanAhead = mean(({ ahead }) => ahead - first.ahead)
  let covariance = 0
  let variance = 0
  for (const { raw, ahead } of points) {
    const dx = raw - first.raw - meanRaw
    covariance += dx * (ahead - first.ahead - meanAhead)
    variance += dx * dx
  }
  return (covariance / variance) * 1e6
}
