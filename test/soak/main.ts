/** `npm run soak`: the simulator, the fuzzer and chaos with new seeds. */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { InvalidArgumentError, Command as Program } from 'commander'
import { ROOT } from '../runner/files.ts'
import { type Command, SEARCHES } from './plan.ts'
import { soak } from './soak.ts'

const DEFAULT_MINUTES = 60
const MAX_MINUTES = 24 * 60
/** The seeds below the first are those that people run by hand. The last leaves room for a day's seeds below 2^31. */
const SEEDS = [10_000_000, 2_000_000_000] as const

const { minutes, from } = new Program('npm run soak --')
  .description('Runs the simulator, the fuzzer and chaos with new seeds.')
  .option('--minutes <n>', 'the time for everything together', readMinutes, DEFAULT_MINUTES)
  .option('--from <seed>', 'the first seed (default: a new one)', readSeed)
  .parse()
  .opts<{ minutes: number; from?: number }>()
const seed = from ?? randomInt(...SEEDS)

// Ctrl-C reaches the running steps too. This process stays, to list the failures so far.
const stop = new AbortController()
process.on('SIGINT', () => {
  // npm passes the signal on, so one Ctrl-C arrives twice.
  if (stop.signal.aborted) return
  console.log(
    '\nNothing more begins. A run of chaos still gives its verdict, which takes minutes if its cluster is broken.',
  )
  stop.abort()
})

console.log(`a soak of ${minutes} min, from seed ${seed}`)
const repeats = await soak({
  minutes,
  seed,
  searches: SEARCHES,
  signal: stop.signal,
  run,
  now: () => process.uptime() / 60,
  print: console.log,
})
if (repeats.length > 0) console.log(`\nThese commands repeat the failures:\n  ${repeats.join('\n  ')}`)
else console.log(stop.signal.aborted ? '\nNothing had failed when the soak was interrupted.' : '\nNothing has failed.')
process.exitCode = repeats.length > 0 ? 1 : stop.signal.aborted ? 130 : 0

async function run(command: Command): Promise<{ passed: boolean; output: string }> {
  const child = spawn('npm', ['run', '--silent', ...command], { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] })
  const chunks: Buffer[] = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => chunks.push(chunk))
  const [code] = await once(child, 'close')
  return { passed: code === 0, output: Buffer.concat(chunks).toString() }
}

function readMinutes(text: string): number {
  const value = Number(text)
  if (!(value >= 1 && value <= MAX_MINUTES)) throw new InvalidArgumentError(`It must be from 1 to ${MAX_MINUTES}.`)
  return value
}

function readSeed(text: string): number {
  if (!/^[1-9]\d*$/.test(text) || Number(text) > SEEDS[1])
    throw new InvalidArgumentError(`It must be a whole number from 1 to ${SEEDS[1]}.`)
  return Number(text)
}
