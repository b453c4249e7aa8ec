/** The patterns of a topic exchange: `*` stands for one word, and `#` for any number of them. */
import type { Automaton } from './trie.ts'

const wordsOf = (key: string): string[] => (key === '' ? [] : key.split('.'))

const isWildcard = (word: string): boolean => word === '*' || word === '#'
const BEFORE_ANCHOR = -1n

/**
 * A pattern's path begins with an *anchor*: its last plain word, which a key must have somewhere. That rules out early
 * the patterns that would fail only at their end. A run of wildcards becomes its stars and at most one `#`.
 * @returns null without wildcards
 */
export function pathOf(key: string): string[] | null {
  const pattern: string[] = []
  for (const word of wordsOf(key)) {
    const followsHash = pattern.at(-1) === '#'
    if (followsHash && word === '*') pattern.splice(-1, 0, word)
    else if (!followsHash || word !== '#') pattern.push(word)
  }
  return pattern.some(isWildcard) ? [pattern.findLast((word) => !isWildcard(word)) ?? '#', ...pattern] : null
}

/**
 * Accepts the patterns that match a key. Bit `i` of the state says that the pattern so far matches the first `i` words
 * (shift-and). So a `#` takes one step, and nothing is tried twice.
 */
export function topicAutomaton(key: string): Automaton<bigint> {
  const positions = new Map<string, bigint>()
  let end = 1n
  for (const word of wordsOf(key)) {
    positions.set(word, (positions.get(word) ?? 0n) | end)
    end <<= 1n
  }
  positions.set('*', end - 1n).set('#', 2n * end - 1n)
  return {
    alphabet: positions,
    start: BEFORE_ANCHOR,
    next(state, word) {
      if (state === BEFORE_ANCHOR) return positions.has(word) ? 1n : null
      const mask = positions.get(word) ?? 0n
      // `state | -state` has every bit from the lowest one of `state` upwards.
      return (word === '#' ? (state | -state) & mask : (state & mask) << 1n) || null
    },
    accepts: (state) => state >= end,
  }
}
