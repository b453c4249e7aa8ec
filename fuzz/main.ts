/** `npm run fuzz`: feeds every decoder random and mutated inputs. The exit code is 1 if one of them fails. */
import { randomInt } from 'node:crypto'
import { Argument, Command, InvalidArgumentError } from 'commander'
import { fuzz, type Result } from './run.ts'
import { TARGETS } from './targets/index.ts'

const DEFAULT_INPUTS = 100_000
const HANG_MS = 5000

const program = new Command('npm run fuzz --')
  .description('Feeds decoders random and mutated inputs, and looks for crashes, hangs and growth of memory.')
  .addArgument(new Argument('[targets...]', 'only these').choices(Object.keys(TARGETS)))
  .option('--minutes <n>', 'the time for all targets together', readMinutes)
  .option('--inputs <n>', `inputs for each target (default: ${DEFAULT_INPUTS}, or no limit with --minutes)`, readCount)
  .option('--seed <n>', 'the same seed gives the same inputs (default: random)', readCount)
  .parse()
const { minutes, inputs, seed = randomInt(1, 2 ** 31) } = program.opts<Record<string, number>>()
const names = program.args.length > 0 ? program.args : Object.keys(TARGETS)

print(`seed ${seed}`)
printRow('target', 'inputs', 'accepted', 'seconds')
let since = performance.now()
await fuzz(
  {
    module: new URL('./targets/index.js', import.meta.url).href,
    names,
    seed,
    inputs: inputs ?? (minutes === undefined ? DEFAULT_INPUTS : Infinity),
    msEach: ((minutes ?? Infinity) * 60_000) / names.length,
    hangMs: HANG_MS,
  },
  show,
)

function show({ name, inputs, accepted, failure }: Result): void {
  const share = failure === null ? `${((100 * accepted) / inputs).toFixed(1)} %` : 'FAILED'
  printRow(name, inputs.toLocaleString('en'), share, ((performance.now() - since) / 1000).toFixed(1))
  since = performance.now()
  if (failure === null) return
  print(`${failure}\nrepeat it with: npm run fuzz -- ${name} --seed ${seed} --inputs ${Math.max(1, inputs)}\n`)
  process.exitCode = 1
}

function readCount(text: string): number {
  if (!/^[1-9]\d{0,14}$/.test(text)) throw new InvalidArgumentError('It must be a whole number above 0.')
  return Number(text)
}

function readMinutes(text: string): number {
  if (!/^\d{1,6}(\.\d+)?$/.test(text) || Number(text) === 0)
    throw new InvalidArgumentError('It must be a number above 0.')
  return Number(text)
}

function printRow(name: string, ...cells: string[]): void {
  print(name.padEnd(14) + cells.map((cell) => cell.padStart(12)).join(''))
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
