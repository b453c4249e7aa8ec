/**
 * Detects cron expressions and time zones that are valid here, but probably mean other times than their author intends.
 * Schedulers such as crontab, Quartz, Spring and EventBridge read some expressions differently from our library,
 * croner, and `Intl` reads some abbreviations of zones unexpectedly. Such times are refused. A schedule that
 * was stored with them goes on, and shows the problem.
 */
import { quote } from '../../../protocol/errors.ts'

/** `Intl` reads these abbreviations as Java does, and so as other places than most people mean. */
const MISREAD_ZONES = new Map([
  ['ACT', 'Australia/Darwin'],
  ['ART', 'Africa/Cairo'],
  ['AST', 'America/Anchorage'],
  ['BST', 'Asia/Dhaka'],
  ['ECT', 'Europe/Paris'],
  ['MIT', 'Pacific/Apia'],
  ['NST', 'Pacific/Auckland'],
  ['SST', 'Pacific/Guadalcanal'],
])
/** `Intl` also takes Java's other abbreviations, and some versions take offsets. */
const NOT_IANA = /^(?:[a-z]{3}$|SystemV\/|[^a-z])/i
const SHORT_IANA = /^(?:UTC|UCT|GMT|CET|EET|MET|WET|HST|PRC|ROC|ROK)$/i
/** These are IANA names, but of fixed offsets, and people also use them for the zones that have summer time. */
const WITHOUT_SUMMER = new Map([
  ['EST', 'America/New_York or America/Panama'],
  ['MST', 'America/Denver or America/Phoenix'],
])

type Fields = Record<'second' | 'minute' | 'hour' | 'day' | 'month' | 'weekday', string>

const wordsOf = (cron: string): string[] => cron.trim().split(/\s+/)

/** Missing fields are empty, as are those of a word such as `@daily`. */
export function fieldsOf(cron: string): Fields {
  const words = wordsOf(cron)
  const [second = '', minute = '', hour = '', day = '', month = '', weekday = ''] =
    words.length === 5 ? ['0', ...words] : words
  return { second, minute, hour, day, month, weekday }
}

const hasStep = (field: string): boolean => /^[*?]\//.test(field)
const isRestricted = (field: string): boolean => !/^[*?](?:\/1)?$/.test(field)

function cronAmbiguity(cron: string): string | null {
  const { second, minute, hour, day, month, weekday } = fieldsOf(cron)
  if ([second, minute, hour, month].some((field) => field.includes('?')))
    return 'outside the day and the weekday, ? means * here, and the time of the start in some schedulers; write *'
  if (day.includes('?') && /\d/.test(weekday.replace(/[#/]\d+/g, '')))
    return 'Sunday is 1 in Quartz and EventBridge, and 0 here; name the weekdays, as in MON-FRI or FRI#3'
  // A leading + says explicitly that both the day and the weekday must match, which settles the two cases below.
  if (weekday.startsWith('+')) return null
  if (wordsOf(cron).length === 6 && isRestricted(day) && isRestricted(weekday))
    return 'with six fields, Spring needs both the day and the weekday to match, and others either; write + before the weekday for both, or add * for the year for either'
  const isMixed = (hasStep(day) && isRestricted(weekday)) || (hasStep(weekday) && isRestricted(day))
  return isMixed
    ? 'with */n, crontab needs both the day and the weekday to match, and others either; write + before the weekday for both, or a range such as 1-31/2 for either'
    : null
}

/** EventBridge has no seconds, a ? for either the day or the weekday, and then the year. */
function isOfEventBridge(cron: string): boolean {
  const words = wordsOf(cron)
  const [, hour = '', day = ''] = words
  // Such values are no valid hour or day, so the first field must really be the seconds.
  if (Number.parseInt(hour, 10) > 23 || Number.parseInt(day, 10) === 0) return false
  const questionMarks = words.flatMap((word, index) => (word === '?' ? index : []))
  return (
    words.length === 6 && questionMarks.length === 1 && [2, 4].includes(questionMarks[0]!) && words[5]!.startsWith('*')
  )
}

/** Why a schedule would fire at other times than its author means, or null. */
function whyMisread(cron: string, timezone: string): string | null {
  const city = MISREAD_ZONES.get(timezone.toUpperCase())
  if (city !== undefined)
    return `timezone: must be an IANA name such as America/Sao_Paulo, got ${quote(timezone)}, which is read as ${city}`
  return isOfEventBridge(cron)
    ? `cron: ${quote(cron)} is misread: six fields begin with the seconds; leave out the year of an EventBridge expression`
    : null
}

function zoneAmbiguity(timezone: string): string | null {
  const cities = WITHOUT_SUMMER.get(timezone.toUpperCase())
  if (cities !== undefined) return `has no summer time; use the IANA name of a city, such as ${cities}`
  return NOT_IANA.test(timezone) && !SHORT_IANA.test(timezone)
    ? 'is an abbreviation or an offset; use an IANA name such as America/Sao_Paulo'
    : null
}

/** Why a schedule may fire at other times than its author means, and what to write instead; or null. */
export function whyAmbiguous(cron: string, timezone: string): string | null {
  const ofZone = zoneAmbiguity(timezone)
  const ofCron = cronAmbiguity(cron)
  const ambiguities = [
    ofZone && `timezone: ${quote(timezone)} ${ofZone}`,
    ofCron && `cron: ${quote(cron)} is ambiguous: ${ofCron}`,
  ]
  return whyMisread(cron, timezone) ?? (ambiguities.filter(Boolean).join('; ') || null)
}
