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

/** The commands whose words after the first argument are one text. */
const WITH_TEXT = ['publish', 'message']
const isOption = (word = ''): boolean => /^--?[a-z]/.test(word)
/** All options of those commands but `--json` take a value, which may be attached: `--user=ana`, `-n3`. */
const awaitsValue = (word = ''): boolean => /^(-[a-z]|--[a-z]+)$/.test(word) && word !== '--json'

/** The arguments of a command. Quotes within a longer text belong to it: `publish choro she said "hi" to me`. */
export function argumentsOf(line: string): string[] {
  const parts = splitLine(line)
  const text = parts.filter(({ typed }, at) => !isOption(typed) && !awaitsValue(parts[at - 1]?.typed)).slice(2)
  const keepsQuotes = WITH_TEXT.includes(parts[0]?.word ?? '') && text.length > 1
  const isQuoted = (typed: string): boolean => /(["']).*\1$/.test(typed) && !typed.includes('\\')
  return parts.map((part) => (keepsQuotes && text.includes(part) && isQuoted(part.typed) ? part.typed : part.word))
}
