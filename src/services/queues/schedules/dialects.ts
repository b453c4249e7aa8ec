/** Zones and expressions that `Intl` and croner accept, although their authors may mean other times. */
import { quote } from '../../../protocol/errors.ts'

/** `Intl` also takes Java's abbreviations, in which BST is Dhaka, and some versions take offsets. */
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

function doubtOf(cron: string): string | null {
  const { second, minute, hour, day, month, weekday } = fieldsOf(cron)
  if ([second, minute, hour, month].some((field) => field.includes('?')))
    return '? stands only for the day or the weekday, and six fields begin with the seconds; leave out the year of an EventBridge expression'
  if (day.includes('?') && /\d/.test(weekday.replace(/[#/]\d+/g, '')))
    return 'Sunday is 1 in Quartz and EventBridge, and 0 here; name the weekdays, as in MON-FRI or FRI#3'
  if (weekday.startsWith('+')) return null
  if (wordsOf(cron).length === 6 && isRestricted(day) && isRestricted(weekday))
    return 'with six fields, Spring needs both the day and the weekday to match, and others either; write + before the weekday for both, or add * for the year for either'
  const isMixed = (hasStep(day) && isRestricted(weekday)) || (hasStep(weekday) && isRestricted(day))
  return isMixed
    ? 'with */n, crontab needs both the day and the weekday to match, and others either; write + before the weekday for both, or a range such as 1-31/2 for either'
    : null
}

export function whyAmbiguous(cron: string, timezone: string): string | null {
  const cities = WITHOUT_SUMMER.get(timezone.toUpperCase())
  if (cities !== undefined)
    return `timezone: ${quote(timezone)} has no summer time; use the IANA name of a city, such as ${cities}`
  if (NOT_IANA.test(timezone) && !SHORT_IANA.test(timezone))
    return `timezone: must be an IANA name such as America/Sao_Paulo, not an abbreviation or an offset, got ${quote(timezone)}`
  const doubt = doubtOf(cron)
  return doubt === null ? null : `cron: ${quote(cron)} is ambiguous: ${doubt}`
}
