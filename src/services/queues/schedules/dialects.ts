/** Zones and expressions that `Intl` and croner accept, although their authors may mean other times. */
import { quote } from '../../../protocol/errors.ts'

/** `Intl` also takes Java's abbreviations, in which BST is Dhaka, and some versions take offsets. */
const NOT_IANA = /^(?:[a-z]{3}$|SystemV\/|[^a-z])/i
const SHORT_IANA = /^(?:UTC|UCT|GMT|CET|EET|MET|WET|EST|MST|HST|PRC|ROC|ROK)$/i

type Fields = Record<'second' | 'minute' | 'hour' | 'day' | 'month' | 'weekday', string>

/** Missing fields are empty, as are those of a word such as `@daily`. */
export function fieldsOf(cron: string): Fields {
  const words = cron.trim().split(/\s+/)
  const [second = '', minute = '', hour = '', day = '', month = '', weekday = ''] =
    words.length === 5 ? ['0', ...words] : words
  return { second, minute, hour, day, month, weekday }
}

const hasStep = (field: string): boolean => /^[*?]\//.test(field)
const isRestricted = (field: string): boolean => !/^[*?](?:\/1)?$/.test(field)

function doubtOf({ second, minute, hour, day, month, weekday }: Fields): string | null {
  if ([second, minute, hour, month].some((field) => field.includes('?')))
    return '? stands only for the day or the weekday, and six fields begin with the seconds; leave out the year of an EventBridge expression'
  if (day.includes('?') && /\d/.test(weekday.replace(/[#/]\d+/g, '')))
    return 'Sunday is 1 in Quartz and EventBridge, and 0 here; name the weekdays, as in MON-FRI or FRI#3'
  const isMixed = (hasStep(day) && isRestricted(weekday)) || (hasStep(weekday) && isRestricted(day))
  return isMixed && !weekday.startsWith('+')
    ? 'with */n, crontab needs both the day and the weekday to match, and others either; write + before the weekday for both, or a range such as 1-31/2 for either'
    : null
}

export function whyAmbiguous(cron: string, timezone: string): string | null {
  if (NOT_IANA.test(timezone) && !SHORT_IANA.test(timezone))
    return `timezone: must be an IANA name such as America/Sao_Paulo, not an abbreviation or an offset, got ${quote(timezone)}`
  const doubt = doubtOf(fieldsOf(cron))
  return doubt === null ? null : `cron: ${quote(cron)} is ambiguous: ${doubt}`
}
