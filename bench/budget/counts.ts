/** Adds up the counts of a row, describes them, and holds them against their limits. */
import { dirname } from 'node:path'
import { sum } from '../statistics.ts'
import type { Counter } from './probe/orders.ts'

const COLUMNS = ['calls', 'promises', 'allocatedKB', 'copiedKB', 'readKB'] as const satisfies (Counter | 'readKB')[]
type Column = (typeof COLUMNS)[number]

/** For one message: in each column, the amount of each place. */
export type Counts = { [Name in Column]?: Record<string, number> }
export type Totals = { [Name in Column]?: number }

/** What a count may have beyond its spread. Work in the background adds a few promises to a window. */
const SLACK: Readonly<Record<Column, number>> = { calls: 0, promises: 1, allocatedKB: 1, copiedKB: 1, readKB: 1 }

const rounded = (value: number): number => Number(value.toPrecision(3))

export const totalsOf = (counts: Counts): Totals =>
  Object.fromEntries(
    COLUMNS.flatMap((column) => (counts[column] ? [[column, rounded(sum(Object.values(counts[column])))]] : [])),
  )

/** For each column, the amounts with the smaller total. */
export function leastOf(a: Counts, b: Counts): Counts {
  const [ofA, ofB] = [totalsOf(a), totalsOf(b)]
  const least = { ...b, ...a }
  for (const column of COLUMNS) if (ofB[column]! < ofA[column]!) least[column] = b[column]!
  return least
}

/** @returns a sentence for each count that exceeds its limit by more than the spread */
export const excessesOf = (row: string, totals: Totals, limits: Totals, spread: number): string[] =>
  COLUMNS.flatMap((column) => {
    const [count, limit] = [totals[column], limits[column]]
    if (limit === undefined) return []
    if (count === undefined) return `${row} has no count of ${column}`
    return count > (1 + spread) * limit + SLACK[column]
      ? `${row} has ${count} ${column}, but its limit is ${limit}`
      : []
  })

/** A limit only falls. To raise one, edit the file, and say why in the commit. */
export const lowered = (limits: Totals, totals: Totals): Totals =>
  Object.fromEntries(
    Object.entries(totals).map(([column, count]) => [column, Math.min(count, limits[column as Column] ?? count)]),
  )

/** @returns lines that name the `most` largest folders and functions of each column */
export function describeLargest(counts: Counts, most: number): string[] {
  const largest = (amounts: [string, number][]): string =>
    amounts
      .sort(([, a], [, b]) => b - a)
      .slice(0, most)
      .map(([name, amount]) => `${name} ${rounded(amount)}`)
      .join(', ')
  return COLUMNS.flatMap((column) => {
    const places = Object.entries(counts[column] ?? {})
    if (places.length < 2) return []
    const folders = [...Map.groupBy(places, ([place]) => dirname(`${place.split(' ')[0]}.`))]
    const byFolder = folders.map(([folder, inside]): [string, number] => [folder, sum(inside.map(([, one]) => one))])
    return [`  ${column} by folder: ${largest(byFolder)}`, `  ${column} by function: ${largest(places)}`]
  })
}
