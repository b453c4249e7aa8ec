/**
 * Reads single environment variables. Every process reads its configuration first, and most need no schemas otherwise.
 * So this code does without the schema library, which takes 90 ms and 13 MB to load.
 */

/** Converts a variable's text to its value; `undefined` gives the default. @throws {WrongValue} */
export type Variable<T> = (text: string | undefined) => T

/** Thrown for an invalid value. The message says what is allowed: it completes the sentence "NAME must be …". */
export class WrongValue extends Error {}

/** Spaces around the text do not count. */
export const variable =
  <T, F>(read: (text: string) => T, fallback: F): Variable<T | F> =>
  (text) =>
    text === undefined || text.trim() === '' ? fallback : read(text.trim())

/** @param takes completes "NAME must be …" */
export function demand(condition: boolean, takes: string): asserts condition {
  if (!condition) throw new WrongValue(takes)
}

/** The items of a list, which commas or spaces separate. */
export const itemsOf = (text: string): string[] =>
  text
    .replace(/,$/, '')
    .trim()
    .split(/\s*,\s*|\s+/)

/** The scheme of a URL means the same in any case. */
export const withLowerScheme = (url: string): string => url.replace(/^\w+:\/\//, (scheme) => scheme.toLowerCase())

export const matching =
  (form: RegExp, takes: string) =>
  (text: string): string => {
    demand(form.test(text), takes)
    return text
  }
