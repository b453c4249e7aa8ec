/**
 * Node decodes arguments, variables and what is typed at a terminal before Compasso sees them. It puts U+FFFD in place of
 * bytes that are not UTF-8, so that character is their only trace.
 */
import { readFileSync } from 'node:fs'

/** Completes a sentence that begins with the name of the text. */
export const NOT_UTF8 = 'has bytes that are not UTF-8; switch the terminal or the script to UTF-8'

export const hasReplacedBytes = (text: string): boolean => text.includes('\ufffd')

/** The index of the first argument that had wrong bytes, or -1. */
export const findGarbled = (words: readonly string[]): number =>
  words.findIndex((word) => hasReplacedBytes(word) && !wasGivenAs(word))

/** Linux keeps the bytes of the arguments, so a real U+FFFD can be recognised. Those that npx passes on are decoded already. */
function wasGivenAs(word: string): boolean {
  if (process.env.npm_command === 'exec') return false
  try {
    return readFileSync('/proc/self/cmdline').includes(`\0${word}\0`)
  } catch {
    return false
  }
}
