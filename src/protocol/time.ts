/** The reader of all times. It never leaves a text to `Date`, which guesses: "in 5" is a day in 2001 there. */

/** Why a value is not a time. */
export type NoTime = { why: string }

const NUMBER = /^\d+(\.\d+)?$/
const DAY = /(\d{4})-?(\d\d)-?(\d\d)/.source
const TIME_OF_DAY = /(\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?/.source
const ZONE = /(Z|UTC|GMT|([+-])(\d\d)(?::?(\d\d))?)/.source
const ISO = new RegExp(`^${DAY}(?:[T ]${TIME_OF_DAY} ?${ZONE}?)?$`, 'i')
const MONTHS = 'january february march april may june july august september october november december'.split(' ')
/** As in the headers of mail and HTTP, as JavaScript prints a `Date`, and as people write in English. */
const SPELT =
  /^(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]{0,6},? )?(?:(\d\d?) ([a-z]{3,9})|([a-z]{3,9}) (\d\d?)),? (\d{4}),? ([^()]{4,40}?(?:Z|UTC|GMT|[+-]\d{4}|(?: |GMT|UTC)[+-][\d:]{2,5}))(?: \(.*\))?$/i
/** As the command `date` prints it, with the year at the end. */
const YEAR_LAST = /^([a-z]{3} [a-z]{3}) +(\d\d?) (.{4,40}) (\d{4})$/i
/** As people write a time of day after an ISO day, and as Go prints it, with the zone's name after its offset. */
const LOOSE =
  /^(\d{4}-\d\d-\d\d) +(\d\d?)(:[\d:.]+) ?([AP]M)? ?(?:(?:GMT|UTC)?([+-][\d:]+)(?: (?![AP]M)[\w+-]+)?|(Z|UTC|GMT))?$/i
const NOT_ISO = { why: 'it is not ISO 8601, a date of HTTP in GMT, or a number since 1970' }
const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
/** September 2001. A number that stands for an earlier time is a duration, or the digits of a date. */
const EARLIEST_MS = 1e12

/** Seconds reach 1e11 only in the year 5138; milliseconds passed it in 1973. */
const inMs = (number: number): number => Math.round(number < 1e11 ? number * 1000 : number)

/**
 * Reads ISO 8601 text, MessagePack's own timestamp, or seconds or milliseconds since 1970, as a number or its digits.
 * @param isLocal whether a text without a zone is in this machine's; otherwise it is refused
 * @returns milliseconds since 1970
 */
export function readTime(value: unknown, isLocal = false): number | NoTime {
  if (typeof value === 'string')
    return NUMBER.test(value) ? readTime(Number(value)) : readIso(withIsoClock(asIso(value.trim())), isLocal)
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? { why: 'it is out of range' } : value.getTime()
  if (typeof value !== 'number' || !Number.isFinite(value)) return NOT_ISO
  if (value === 0 || inMs(value) >= EARLIEST_MS) return inMs(value)
  return { why: 'it is too small for seconds or milliseconds since 1970' }
}

/** Reads the `timestamp` of a message. It is only shown, so it may be early, or lack a zone. @returns null for none */
export function readTimestamp(value: unknown): number | null {
  if (typeof value === 'number') return Number.isFinite(value) && value >= 0 ? inMs(value) : null
  const time = readTime(value, true)
  return typeof time === 'number' ? time : null
}

/** Rewrites a time with the name of its month, a year and a zone. Any other text stays as it is. */
function asIso(text: string): string {
  const match = SPELT.exec(text.replace(YEAR_LAST, '$1 $2 $4 $3'))
  if (match === null) return text
  const [, dayFirst, nameSecond, name = nameSecond!, day = dayFirst!, year, time] = match
  const month = MONTHS.findIndex((one) => one.startsWith(name.toLowerCase())) + 1
  return month === 0 ? text : `${year}-${String(month).padStart(2, '0')}-${day.padStart(2, '0')} ${time}`
}

/** Rewrites a time of day that matches `LOOSE`. Any other text stays as it is. */
function withIsoClock(text: string): string {
  const [, day, shown, rest, half, offset, zone = offset ?? ''] = LOOSE.exec(text) ?? []
  let hour = Number(shown)
  if (day === undefined || (half !== undefined && (hour < 1 || hour > 12))) return text
  if (half !== undefined) hour = (hour % 12) + (/p/i.test(half) ? 12 : 0)
  return `${day}T${String(hour).padStart(2, '0')}${rest}${zone}`
}

function readIso(text: string, isLocal: boolean): number | NoTime {
  const match = ISO.exec(text)
  if (match === null) return NOT_ISO
  const [, year, month, day, hour, minute = 0, second = 0, fraction = '', zone, sign, hours = 0, minutes = 0] = match
  const date = new Date(0)
  date.setUTCFullYear(Number(year), Number(month) - 1, Number(day))
  if (date.getUTCMonth() !== Number(month) - 1) return { why: 'there is no such day' }
  const ms = Number(second) * 1000 + Number(fraction.padEnd(3, '0').slice(0, 3))
  const ofDay = (Number(hour ?? 0) * 60 + Number(minute)) * MINUTE_MS + ms
  if (ofDay > DAY_MS || Number(hours) > 23 || [minute, second, minutes].some((part) => Number(part) > 59))
    return { why: 'there is no such time' }
  const shown = date.getTime() + ofDay
  if (zone !== undefined) return shown - (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * MINUTE_MS
  if (!isLocal) return { why: 'it has no zone, such as Z or -03:00 after the time of day' }
  // A day has one beginning, even if the clocks change at its midnight.
  return hour === undefined ? new Date(Number(year), Number(month) - 1, Number(day)).getTime() : whenClocksShow(shown)
}

/** @param shown what this machine's clocks show, as if it were UTC */
function whenClocksShow(shown: number): number | NoTime {
  const offsetAt = (time: number): number => new Date(time).getTimezoneOffset() * MINUTE_MS
  const offsets = new Set([offsetAt(shown - DAY_MS), offsetAt(shown + DAY_MS)])
  const fitting = [...offsets].filter((offset) => offsetAt(shown + offset) === offset)
  if (fitting.length === 1) return shown + fitting[0]!
  return { why: `the clocks here ${fitting.length === 0 ? 'skip it' : 'show it twice'}, so it needs a zone` }
}
