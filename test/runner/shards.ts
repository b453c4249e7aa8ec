/**
 * Which file runs when, and what it costs: test/shards.txt. `npm test` runs the quick files, and `.ci/run` then the core
 * and one shard. A unit file that the table does not list is quick.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, suiteOf } from './files.ts'

/** A number stands for a shard. */
export type Part = 'quick' | 'core' | number
/** A cost is in seconds of one core at 2 GHz; `costOf` in schedule.ts defines it. */
export type Table = ReadonlyMap<string, { part: Part; cost: number }>

/** The most that the core, a shard, and both together with the tests of a change may cost. */
export const BUDGETS = { core: 1000, shard: 900, run: 2200 }

const FILE = join(ROOT, 'test', 'shards.txt')
const HEAD = '# The part, the cost in CPU seconds, and the file. See test/README.md.\n'

export function parseTable(text: string): Table {
  const table = new Map<string, { part: Part; cost: number }>()
  for (const line of text.split('\n').map((one) => one.trim())) {
    if (line === '' || line.startsWith('#')) continue
    const [, part, cost, name] = /^(quick|core|[1-9]\d*)\s+(\d+)\s+(\S+)$/.exec(line) ?? []
    if (name === undefined) throw new Error(`test/shards.txt: expected a part, a cost and a file, but found "${line}"`)
    if (table.has(name)) throw new Error(`test/shards.txt lists ${name} twice`)
    table.set(name, { part: part === 'quick' || part === 'core' ? part : Number(part), cost: Number(cost) })
  }
  return table
}

export const readTable = (): Table => parseTable(readFileSync(FILE, 'utf8'))

export function writeTable(table: Table): void {
  const lines = [...table.keys()].sort().map((name) => {
    const { part, cost } = table.get(name)!
    return `${`${part}`.padEnd(5)} ${`${cost}`.padStart(4)}  ${name}\n`
  })
  writeFileSync(FILE, HEAD + lines.join(''))
}

export const partOf = (table: Table, name: string): Part | undefined =>
  table.get(name)?.part ?? (suiteOf(name) === 'unit' ? 'quick' : undefined)

export const listedIn = (table: Table, part: Part): string[] =>
  [...table.keys()].filter((name) => partOf(table, name) === part)

export const costOfAll = (table: Table, names: readonly string[]): number =>
  names.reduce((sum, name) => sum + (table.get(name)?.cost ?? 0), 0)

export const shardsOf = (table: Table): number[] =>
  [...new Set([...table.values()].map(({ part }) => part))]
    .filter((part) => typeof part === 'number')
    .sort((a, b) => a - b)

/**
 * Enters measured costs, and drops the files that are gone. A file without a part joins the cheapest shard, or begins a
 * new one if that is full. No other file moves.
 */
export function withCosts(old: Table, existing: readonly string[], costs: ReadonlyMap<string, number>): Table {
  const table = new Map([...old].filter(([name]) => existing.includes(name)))
  const costOfShard = (shard: number): number => costOfAll(table, listedIn(table, shard))
  for (const [name, { part, cost }] of table) table.set(name, { part, cost: costs.get(name) ?? cost })
  for (const [name, cost] of [...costs].sort(([, a], [, b]) => b - a)) {
    if (partOf(table, name) !== undefined) continue
    const shards = shardsOf(table).sort((a, b) => costOfShard(a) - costOfShard(b))
    const part = shards.find((shard) => costOfShard(shard) + cost <= BUDGETS.shard) ?? shards.length + 1
    table.set(name, { part, cost })
  }
  return table
}
