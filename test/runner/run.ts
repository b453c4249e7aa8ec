/** Runs test files with Node's test runner, and lists the slowest. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { NODE_FLAGS } from '../../sim/node-flags.ts'
import { DIST, ROOT, type Suite, suiteOf } from './files.ts'
import { alone, type Job, share } from './sharing.ts'

/**
 * How many test files run at the same time: one more than there are cores, because tests also wait for disks and timers.
 * An e2e test waits for half of its time, so four fill two cores. Docker tests share one Docker engine.
 */
const AT_ONCE = { unit: availableParallelism() + 1, sim: availableParallelism() + 1, e2e: 4, docker: 1 }
/** These files take all the processor that they can get, and would starve the others. They run afterwards. */
const HEAVY = /^e2e\/(overload\/|clients\/(client-package|many-|gateway-streams)|commands\/bench|faults\/chaos)/
const HEAVY_AT_ONCE = 2
/** With this many e2e files, bundling the programs saves more time than it takes. */
const WORTH_BUNDLING = 15
const MINUTE_MS = 60_000
/** The time limit for one test file. Only a file that hangs reaches it. */
const LIMIT_MS = { unit: 10 * MINUTE_MS, sim: 20 * MINUTE_MS, e2e: 10 * MINUTE_MS, docker: 20 * MINUTE_MS }
const SLOWEST = 10
const PRELOADED = [join(ROOT, 'scripts', 'stuck.mjs'), join(import.meta.dirname, 'timed.js')]

export type RunOptions = {
  /** Options for `node --test`. */
  options: readonly string[]
  leavesToSoak: boolean
}

/** @returns whether all tests passed */
export async function runTests(names: readonly string[], { options, leavesToSoak }: RunOptions): Promise<boolean> {
  const isLong = names.filter((name) => suiteOf(name) === 'e2e').length >= WORTH_BUNDLING
  if (isLong && !(await runNode([join(DIST, 'test', 'support', 'programs', 'bundle-main.js')])))
    throw new Error('the programs could not be bundled; the errors are above')
  const suites: Suite[] = names.map(suiteOf)
  const limit = Math.max(...suites.map((suite) => LIMIT_MS[suite]))
  const atOnce = Math.min(...suites.map((suite) => (suite === 'e2e' && !isLong ? AT_ONCE.unit : AT_ONCE[suite])))
  const flags = suites.every((suite) => suite === 'sim') ? NODE_FLAGS : []
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-tests-')))
  const times = join(folder, 'times')
  writeFileSync(times, '')
  const env = {
    ...process.env,
    // Each of the tests' many processes would parse the extra certificates at its start, and none of them needs any.
    NODE_EXTRA_CA_CERTS: undefined,
    TEST_LIMIT_MS: String(limit),
    TEST_TIMES: times,
    LEAVE_TO_SOAK: leavesToSoak ? '1' : undefined,
  }
  const run = async (jobs: readonly Job[], atOnce: number): Promise<boolean> => {
    const preload = PRELOADED.flatMap((path) => ['--import', pathToFileURL(path).href])
    const runner = ['--test', '--test-reporter=spec', `--test-concurrency=${atOnce}`, `--test-timeout=${limit}`]
    const paths = jobs.map(({ path }) => path)
    return jobs.length === 0 || (await runNode([...flags, ...preload, ...runner, ...options, ...paths], env))
  }
  try {
    // An option such as --test-name-pattern would have to match the suites of a shared process too.
    const jobs = options.length === 0 ? share(names, folder) : names.map(alone)
    const heavy = jobs.filter(({ name }) => HEAVY.test(name))
    const light = jobs.filter((job) => !heavy.includes(job))
    const passed = [await run(light, atOnce), await run(heavy, HEAVY_AT_ONCE)]
    if (jobs.length > 1) printSlowest(jobs, readFileSync(times, 'utf8'))
    return passed.every(Boolean)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @returns whether the program ended with code 0 */
async function runNode(words: readonly string[], env: NodeJS.ProcessEnv = process.env): Promise<boolean> {
  const [code] = await once(spawn(process.execPath, words, { cwd: ROOT, env, stdio: 'inherit' }), 'exit')
  return code === 0
}

function printSlowest(jobs: readonly Job[], times: string): void {
  const lines = times.split('\n').filter(Boolean)
  const msOf = new Map(lines.map((line) => JSON.parse(line) as [string, number]))
  const timed = jobs.map(({ name, path }) => ({ name, ms: msOf.get(path) ?? 0 })).sort((a, b) => b.ms - a.ms)
  console.log('\nThe slowest files:')
  for (const { name, ms } of timed.slice(0, SLOWEST)) console.log(`${(ms / 1000).toFixed(1).padStart(8)} s  ${name}`)
}
