/** Splits a line of the prompt into words, and writes a word so that it is read as one. */

/**
 * Quotes count only around a whole word, or around the value of `field=value`. So people can write `it's late` as they would
 * in a chat. A backslash protects a space, a quote or another backslash.
 */
const WORD = /([\w.-]+=)?(?:"([^"]*)"|'([^']*)')(?=\s|$)|(?:\\[\s"'\\]|\S)+/g

/** `typed` is the word as it stands in the line, and `end` the index after it. */
export function splitLine(line: string): { word: string; typed: string; end: number }[] {
  return [...line.matchAll(WORD)].map((match) => {
    const [typed, field = '', double, single] = match
    const quoted = double ?? single
    const word = quoted === undefined ? typed.replace(/\\([\s"'\\])/g, '$1') : field + quoted
    return { word, typed, end: match.index + typed.length }
  })
}

export const protect = (word: string): string => word.replace(/[\s"'\\]/g, '\\$&')
