/** Measures text in the columns of a terminal: East Asian letters and emoji take two, and combining marks take none. */
import { createRequire } from 'node:module'

/** Latin letters and usual punctuation, where each character takes one column. */
const NARROW = /^[ -~\u00a0-\u00ac\u00ae-\u02ff\u2010-\u2027]*$/
const EMOJI = String.raw`\p{RGI_Emoji}`

/**
 * string-width is loaded with the first other text. Version 4 is the last that Node 20.15 can load on demand without
 * `await`; importing version 7 takes 60 ms and 10 MB in every process. Node knows newer emoji and more marks than it.
 */
function loadMeasure(): (text: string) => number {
  const stringWidth: (text: string) => number = createRequire(import.meta.url)('string-width')
  const emoji = new RegExp(EMOJI, 'gv')
  return (text) => stringWidth(text.replace(emoji, '  ').replace(/[\p{Mn}\p{Me}\p{Cf}]/gu, ''))
}

let measure: ((text: string) => number) | undefined

export function widthOf(text: string): number {
  if (NARROW.test(text)) return text.length
  measure ??= loadMeasure()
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
