/** How long commands take from start to end, against Node with nothing to do. A cluster must be running. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { table } from '../src/platform/text/table.ts'

const PROGRAM = join(import.meta.dirname, '..', '..', 'bin', 'compasso.mjs')
const COMMANDS = [
  '--help',
  'channels',
  'call sum 1 2',
  'catalog',
  'status',
  'clocks',
  'verify',
  'doctor',
  'menu',
  'top --once',
]
const ROUNDS = 7

const runs = [
  { name: 'node alone', args: ['-e', '0'] },
  ...COMMANDS.map((name) => ({ name, args: [PROGRAM, ...name.split(' ')] })),
].map((run) => ({ ...run, bestMs: Number.POSITIVE_INFINITY }))

for (let round = 0; round < ROUNDS; round++) {
  for (const run of runs) {
    const from = performance.now()
    execFileSync(process.execPath, run.args, { stdio: ['ignore', 'ignore', 'inherit'] })
    run.bestMs = Math.min(run.bestMs, performance.now() - from)
  }
}
const rows = runs.map(({ name, bestMs }) => [name, Math.round(bestMs), (bestMs / runs[0]!.bestMs).toFixed(1)])
process.stdout.write(`${table([['command', 'best, ms', 'ratio'], ...rows]).join('\n')}\n`)
