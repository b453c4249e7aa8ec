/** The patterns of a topic exchange: `*` stands for one word, and `#` for any number of them. */

export const wordsOf = (key: string): string[] => (key === '' ? [] : key.split('.'))

/** After a mismatch, only the last `#` takes one more word. So the time is at most the product of the lengths. */
export function matchesTopic(pattern: readonly string[], words: readonly string[]): boolean {
  let [inPattern, inWords, lastHash, afterHash] = [0, 0, -1, 0]
  while (inWords < words.length) {
    const part = pattern[inPattern]
    if (part === '#') [lastHash, afterHash] = [inPattern++, inWords]
    else if (part === '*' || part === words[inWords]) [inPattern, inWords] = [inPattern + 1, inWords + 1]
    else if (lastHash === -1) return false
    else [inPattern, inWords] = [lastHash + 1, ++afterHash]
  }
  while (pattern[inPattern] === '#') inPattern++
  return inPattern === pattern.length
}
