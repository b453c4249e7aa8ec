/** `npm run bench:budget` counts what a node does for each message. It times nothing, so a busy machine will do. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { rowOf } from '../everyday/rows.ts'
import { UsageError } from '../options.ts'
import { runProgram, say } from '../program.ts'
import { root } from '../revision.ts'
import { countWithCompactions } from './compactions.ts'
import { type Counts, describeLargest, excessesOf, lowered, type Totals, totalsOf } from './counts.ts'
import { type ProbedNode, startProbedNode } from './probed-node.ts'
import { ROWS } from './rows.ts'
import { countWaves } from './waves.ts'

const LIMITS_FILE = 'bench/budget/limits.json'

const USAGE = `usage: npm run bench:budget -- [options]

  --work ROW,…   what to count; by default all: ${Object.keys(ROWS).join(', ')}
  --top N        also names the N folders and functions with the largest shares
  --lower        lowers the limits in ${LIMITS_FILE} to the counts

It fails if a count exceeds its limit by more than the row's spread.`

function readOptions(args: string[]): { names: string[]; top: number; lowers: boolean } {
  const options = {
    work: { type: 'string' },
    top: { type: 'string', default: '0' },
    lower: { type: 'boolean' },
  } as const
  const { work, top, lower = false } = parseArgs({ args, options }).values
  const names = [...new Set(work?.split(',') ?? Object.keys(ROWS))]
  const unknown = names.find((name) => !Object.hasOwn(ROWS, name))
  if (unknown !== undefined) throw new UsageError(`there is no row ${JSON.stringify(unknown)}`)
  if (!/^\d+$/.test(top)) throw new UsageError(`--top takes a whole number, got ${JSON.stringify(top)}`)
  return { names, top: Number(top), lowers: lower }
}

async function main(args: string[]): Promise<void> {
  const { names, top, lowers } = readOptions(args)
  const limits: Record<string, Totals> = JSON.parse(readFileSync(join(root, LIMITS_FILE), 'utf8'))
  const version = { name: 'this', root }
  let node: ProbedNode | undefined
  const count = async (name: string): Promise<Counts> => {
    const { waves } = ROWS[name]!
    if (waves === null) return countWithCompactions(version)
    node ??= await startProbedNode(version)
    return countWaves(node, rowOf(name), waves, top > 0)
  }
  for (const name of names) {
    const counts = await count(name)
    const totals = totalsOf(counts)
    const figures = Object.entries(totals).map(([column, total]) => `${total} ${column}`)
    console.log([`${name}: ${figures.join(', ')}`, ...(top > 0 ? describeLargest(counts, top) : [])].join('\n'))
    for (const excess of excessesOf(name, totals, limits[name] ?? {}, ROWS[name]!.spread)) {
      say(excess)
      process.exitCode = 1
    }
    limits[name] = lowered(limits[name] ?? {}, totals)
  }
  if (lowers) writeFileSync(join(root, LIMITS_FILE), `${JSON.stringify(limits, null, 2)}\n`)
}

await runProgram(USAGE, main)
// The clients of a failed row would go on reconnecting.
process.exit()
