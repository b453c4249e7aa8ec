/** Finds the rows that many tables of a page share, so that the page can explain each of them once. */
const LEAST_USES = 3

export type CommonRows = { rows: string[][]; has(row: readonly string[]): boolean }

/** A row's first cell is its name. Of several rows with one name, only the most frequent can be common. */
export function commonRows(all: readonly string[][]): CommonRows {
  const byName = new Map<string, string[]>()
  const repeats = [...Map.groupBy(all, String).values()].sort((a, b) => b.length - a.length)
  for (const [row, ...others] of repeats)
    if (others.length + 1 >= LEAST_USES && !byName.has(row![0]!)) byName.set(row![0]!, row!)
  return {
    rows: [...byName.keys()].sort().map((name) => byName.get(name)!),
    has: (row) => String(byName.get(row[0]!)) === String(row),
  }
}
