/** The reader of all durations, and of other numbers with a unit. Whatever could mean two things is refused. */
import { UNIT_MS } from '../../protocol/display/durations.ts'

/** Makes the error for a text. Without a reason, the text is not a number with a known unit. */
export type Refuse = (why?: string) => Error

const DURATIONS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    ms: 1,
    's sec second seconds': UNIT_MS.s,
    'm min minute minutes': UNIT_MS.min,
    'h hour hours': UNIT_MS.h,
    'd day days': UNIT_MS.d,
    'w week weeks': 7 * UNIT_MS.d,
    'y year years': UNIT_MS.y,
  }).flatMap(([names, ms]) => names.split(' ').map((name) => [name, ms])),
)

export const DECIMAL = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d{1,3})?$/i

/** @returns the unit as it is written; empty if there is none */
export function splitUnit(text: string, refuse: Refuse): [number: number, unit: string] {
  if (/^\d+,\d/.test(text)) throw refuse('write decimals with a point, and no separator of thousands')
  if (/^\s*[+-]?[1-9]\d{0,2}\.\d{3}(?![\de])/i.test(text))
    throw refuse('the point could separate decimals or thousands')
  if (DECIMAL.test(text.trim())) return [Number(text), '']
  const [, digits, unit] = /^(\d+(?:\.\d+)?) ?([a-z]+)$/i.exec(text) ?? []
  if (unit === undefined) throw refuse()
  return [Number(digits), unit]
}

/** @param bare the unit of a number that has none @returns milliseconds, perhaps with a fraction */
export function readDuration(text: string, refuse: Refuse, bare = ''): number {
  const [number, unit] = splitUnit(text, refuse)
  if (unit === 'M') throw refuse('M could be minutes or months; write min, or days')
  if (/^mo(nths?)?$/i.test(unit)) throw refuse('months differ in length; write days, such as 90d')
  const ms = DURATIONS.get(unit.toLowerCase() || bare)
  if (ms === undefined) throw refuse()
  return number * ms
}
