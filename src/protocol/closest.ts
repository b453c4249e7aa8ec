/** Finds the name that somebody has misspelt, for "did you mean". */

/** The name that was probably meant: the one that is at most two typing errors away. */
export function closest(name: string, names: readonly string[]): string | undefined {
  // The lengths alone rule out most names, so a long word from an untrusted client costs nothing.
  const near = names
    .filter((one) => Math.abs(one.length - name.length) <= 2)
    .map((one) => ({ one, errors: distance(name, one) }))
    .sort((a, b) => a.errors - b.errors)
  return near[0] !== undefined && near[0].errors <= Math.min(2, name.length / 2) ? near[0].one : undefined
}

/** The number of characters to insert, delete or replace (Levenshtein). */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++)
      next.push(Math.min(row[j]! + 1, next[j - 1]! + 1, row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)))
    row = next
  }
  return row[b.length]!
}
