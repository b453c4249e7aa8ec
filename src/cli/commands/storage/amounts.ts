/** Reads and shows ages and sizes. A policy destroys data, so whatever could mean two things is refused. */

import { count } from '../../../platform/logger/phrases.ts'
import { inExactUnit, UNIT_MS } from '../../../protocol/display/durations.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import { ageOf, type RetentionPolicy, STORAGE_LIMITS } from '../../../protocol/storage.ts'
import type { Amount } from '../../../protocol/storage-tools.ts'
import { type Refuse, readDuration, splitUnit } from '../../arguments/units.ts'
import { misuse } from '../../failure.ts'

const MOST_MS = 100 * UNIT_MS.y
const MOST_BYTES = 1e15

const SIZES: ReadonlyMap<string, number> = new Map(
  Object.entries({
    b: 1,
    kb: 1e3,
    mb: 1e6,
    gb: 1e9,
    tb: 1e12,
    kib: 2 ** 10,
    mib: 2 ** 20,
    gib: 2 ** 30,
    tib: 2 ** 40,
  }),
)

const AGE_FORM = 'write a number and h, d, w or y, such as 7d'
const SIZE_FORM = 'write a number and kB, MB, GB, TB, KiB, MiB, GiB or TiB, such as 2GB'

function split(text: string, form: string, refuse: Refuse): [number: number, unit: string] {
  if (/^-[\d.]/.test(text)) throw refuse('it must be more than 0')
  const [number, unit] = splitUnit(text, refuse)
  if (number === 0) throw refuse('it must be more than 0; "forever" keeps everything, and erase removes it')
  if (unit === '') throw refuse(`it has no unit; ${form}`)
  return [number, unit.toLowerCase()]
}

/** @returns milliseconds @throws {Failure} */
export function readAge(text: string): number {
  const refuse: Refuse = (why = AGE_FORM) => misuse(`'${text}' is not an age — ${why}`)
  const [, unit] = split(text, AGE_FORM, refuse)
  if (unit === 'm') throw refuse('m could be minutes or months; write hours or days, such as 2h or 90d')
  if (SIZES.has(unit)) throw refuse(`for a size, write --size ${text}`)
  const ms = Math.round(readDuration(text, refuse))
  if (ms < STORAGE_LIMITS.leastMs) throw misuse(`'${text}' is too short — the least age is 1h`)
  if (ms > MOST_MS) throw misuse(`'${text}' is too long — write at most 100y, or forever`)
  return ms
}

/** @returns bytes @throws {Failure} */
export function readSize(text: string): number {
  const refuse: Refuse = (why = SIZE_FORM) => misuse(`'${text}' is not a size — ${why}`)
  const [number, unit] = split(text, SIZE_FORM, refuse)
  if (!SIZES.has(unit)) throw refuse(SIZE_FORM)
  const bytes = Math.round(number * SIZES.get(unit)!)
  if (bytes < 1 || bytes > MOST_BYTES) throw refuse('it must be from 1B to 1000TB')
  return bytes
}

export const showAmount = ({ lines, bytes }: Amount): string => `${count(lines, 'line')} (${showBytes(bytes)})`

const UNIT_NAMES = { y: 'year', d: 'day', h: 'hour', min: 'minute', s: 'second' }

export function showAge(ms: number): string {
  const { amount, unit } = inExactUnit(ms, ['y', 'd', 'h', 'min', 's'])
  return count(amount, UNIT_NAMES[unit])
}

export function showPolicy(policy: RetentionPolicy | null): string {
  if (policy === null || policy.ms + policy.bytes === 0) return 'everything'
  if (policy.builtIn) return `up to ${showAge(policy.ms)}`
  const size = `at most ${showBytes(policy.bytes)}`
  if (policy.ms === 0) return size
  const age = showAge(ageOf(policy))
  return policy.bytes === 0 ? age : `${age}, ${size}`
}
