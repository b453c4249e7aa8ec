/**
 * Explains common mistakes in cron expressions. It is used after the library croner has refused an expression, because
 * croner's messages seldom name the cause, such as the syntax of another scheduler.
 */

/** A mistake is recognised by a pattern in the expression (`cron`), or in croner's error (`message`). */
type Mistake = { cron?: RegExp; message?: RegExp; cause: string }

const MISTAKES: readonly Mistake[] = [
  { cron: /TZ=/i, cause: 'give the zone as timezone, not in the expression' },
  { cron: /cron\(/i, cause: 'leave out cron( and ), and the year of an EventBridge expression' },
  {
    cron: /^\s*(?:\S+\s+){2}(?:\?\s+\S+\s+\S+|\S+\s+\S+\s+\?)\s+[*\d]\S*\s*$/,
    cause: 'six fields begin with the seconds; leave out the year of an EventBridge expression',
  },
  { cron: /@every|rate\(/i, cause: 'for a period, use every_ms' },
  { cron: /\bH\b/, cause: 'the H of Jenkins is not supported; write a number, or */15 for H/15' },
  { cron: /,\s|\s,/, cause: 'a list has no spaces, and no comma at its end' },
  { message: /steps cannot be greater/, cause: 'a step cannot exceed its field; for a longer period, use every_ms' },
  { message: /From value is larger/, cause: 'a range cannot wrap around; write two, as in 22-23,0-2 or FRI-SUN,MON' },
  { message: /name has to stand alone/, cause: 'months and weekdays have three letters, as in JAN or MON,WED' },
]

/**
 * Names the first character that is not printable ASCII. Text from a web page may have invisible or look-alike ones.
 */
export function strangeCharacter(text: string): string | null {
  const code = /[^ -~]/u.exec(text)?.[0].codePointAt(0)
  return code === undefined ? null : `it contains the character U+${code.toString(16).toUpperCase().padStart(4, '0')}`
}

export const explainMistake = (cron: string, message: string): string =>
  strangeCharacter(cron.replace(/\s/g, ' ')) ??
  MISTAKES.find((mistake) => mistake.cron?.test(cron) || mistake.message?.test(message))?.cause ??
  message.replace(/^CronPattern: /, '')
