/**
 * Chooses the unit and the sign with which people read a duration, in the commands and on the console's page. A setting
 * needs a unit that keeps it exact, while an age may be rounded. The caller rounds the amount and words the unit, in
 * its language.
 */

export const UNIT_MS = { ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000, y: 365 * 86_400_000 } as const

type TimeUnit = keyof typeof UNIT_MS

/** The amount may have a fraction. */
export type Duration<Unit> = { amount: number; unit: Unit }

/** Uses the first of the units, given from long to short, in which the amount is whole; otherwise the last one. */
export const inExactUnit = <Unit extends TimeUnit>(ms: number, units: readonly Unit[]): Duration<Unit> =>
  inFirstUnit(ms, units, (unitMs) => ms % unitMs === 0)

/** Uses the first of the units, given from long to short, in which the amount is at least 2; otherwise the last one. */
export const inRoughUnit = <Unit extends TimeUnit>(ms: number, units: readonly Unit[]): Duration<Unit> =>
  inFirstUnit(ms, units, (unitMs) => ms >= 2 * unitMs)

/** An offset or a drift with its sign. One that `show` rounds to zero gets a plus. */
export function withSign(value: number, show: (size: number) => string, minus = '−'): string {
  const size = show(Math.abs(value))
  return `${value < 0 && /[1-9]/.test(size) ? minus : '+'}${size}`
}

function inFirstUnit<Unit extends TimeUnit>(
  ms: number,
  units: readonly Unit[],
  fits: (unitMs: number) => boolean,
): Duration<Unit> {
  const unit = units.find((candidate) => fits(UNIT_MS[candidate])) ?? units.at(-1)!
  return { amount: ms / UNIT_MS[unit], unit }
}
