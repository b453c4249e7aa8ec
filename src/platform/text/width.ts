/** Measures text in the columns of a terminal: East Asian letters and emoji take two, and combining marks take none. */
import { createRequire } from 'node:module'

/** Latin letters and usual punctuation, where each character takes one column. */
const NARROW = /^[ -~\u00a0-\u00ac\u00ae-\u02ff\u2010-\u2027]*$/

/** string-width is loaded with the first other text, because importing it costs time and memory in every process. */
let measure: ((text: string) => number) | undefined

export function widthOf(text: string): number {
  if (NARROW.test(text)) return text.length
  measure ??= (createRequire(import.meta.url)('string-width') as typeof import('string-width')).default
  return measure(text)
}

export const widest = (texts: readonly string[]): number =>
  texts.reduce((most, text) => Math.max(most, widthOf(text)), 0)

/** Cuts a text to a number of columns, between whole characters, and marks the cut with `…`. */
export function truncate(text: string, columns: number): string {
  if (widthOf(text) <= columns) return text
  const characters = NARROW.test(text) ? text : Array.from(new Intl.Segmenter().segment(text), (one) => one.segment)
  let kept = ''
  let used = 0
  for (const character of characters) {
    used += widthOf(character)
    if (used >= columns) break
    kept += character
  }
  return `${kept}…`
}
