/** Runs test files and mutants side by side, and prints a line for each. */
import { spawnSync } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { hasBundles } from '../support/programs/paths.ts'
import { DIST, originalOf, ROOT, suiteOf } from './files.ts'
import { countsIn, type Result, runJob, skipsIn } from './job.ts'
import { needsOf, schedule } from './schedule.ts'
import { costOfAll, partOf, readTable } from './shards.ts'
import { alone, share } from './sharing.ts'

/** With this many e2e files, bundling the programs saves more time than it takes. */
const WORTH_BUNDLING = 5
/** Beside other files on a slow machine, a file takes about this multiple of its cost. */
const SLOWDOWN = 4
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export type RunOptions = {
  /** Options for Node's test runner. */
  options?: readonly string[]
  onPassed?(name: string): void
  /** These of the files begin after the others, and run only within so many seconds of this process. */
  extras?: { names: readonly string[]; seconds: number }
}

/** Goes on after a failure. @throws if it is interrupted */
export async function runTests(
  names: readonly string[],
  { options = [], onPassed, extras }: RunOptions,
): Promise<Result[]> {
  if (names.filter((name) => suiteOf(originalOf(name)) === 'e2e').length >= WORTH_BUNDLING && !hasBundles()) bundle()
  const table = readTable()
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-tests-')))
  const stop = new AbortController()
  const interrupt = (): void => stop.abort()
  setMaxListeners(0, stop.signal)
  for (const signal of SIGNALS) process.on(signal, interrupt)
  const results: Result[] = []
  const isExtra = ({ name }: { name: string }): boolean => extras?.names.includes(name) === true
  try {
    // An option such as --test-name-pattern would have to match the suites of a shared process too.
    const small = options.length === 0 ? names.filter((name) => partOf(table, name) === 'quick') : []
    const jobs = [...share(small, folder), ...names.filter((name) => !small.includes(name)).map(alone)]
      .map((job) => ({ ...job, needs: needsOf(job.name), cost: costOfAll(table, [job.name]), isExtra: isExtra(job) }))
      // The largest, and then the longest, begin first, so that none is left to run alone at the end.
      .sort((a, b) => (b.needs.processor ?? 0) - (a.needs.processor ?? 0) || b.cost - a.cost)
      .sort((a, b) => Number(isExtra(a)) - Number(isExtra(b)))
    const isShown = jobs.length === 1
    const hasForeground = jobs.some(({ needs }) => needs.processor !== undefined)
    await schedule(jobs, async (job) => {
      if (stop.signal.aborted) return
      const giveWay = (): void => console.log(`- ${job.name}: no time is left for it; it runs with its shard`)
      const secondsLeft = isExtra(job) ? extras!.seconds - process.uptime() : Number.POSITIVE_INFINITY
      if (SLOWDOWN * job.cost > secondsLeft) return giveWay()
      // A mutant whose seed is out of date searches for far longer than its cost says.
      const late = Number.isFinite(secondsLeft) ? [AbortSignal.timeout(Math.ceil(1000 * secondsLeft))] : []
      const signal = AbortSignal.any([stop.signal, ...late])
      const isBackground = hasForeground && job.needs.idleTime !== undefined
      const result = await runJob(job, { options, isBackground, isShown, signal })
      if (stop.signal.aborted) return
      if (late[0]?.aborted && !result.passed) return giveWay()
      results.push(result)
      if (!result.passed && !isShown) console.log(result.output)
      console.log(describe(result))
      if (result.passed) onPassed?.(result.name)
    })
  } finally {
    for (const signal of SIGNALS) process.off(signal, interrupt)
    rmSync(folder, { recursive: true, force: true })
  }
  if (stop.signal.aborted) throw new Error('the tests were interrupted')
  return results
}

function bundle(): void {
  const program = join(DIST, 'test', 'support', 'programs', 'bundle-main.js')
  const { status } = spawnSync(process.execPath, [program], { cwd: ROOT, stdio: 'inherit' })
  if (status !== 0) throw new Error('the programs could not be bundled; the errors are above')
}

function describe({ name, passed, output, seconds, cpuSeconds }: Result): string {
  const facts = `${countsIn(output)?.passed ?? 0} passed in ${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU`
  return [`${passed ? '✔' : '✖'} ${name}: ${facts}`, ...skipsIn(output).map((skip) => `    skipped: ${skip}`)].join(
    '\n',
  )
}

/** Prints the number of tests. @throws with the failed files, if there are any */
export function conclude(results: readonly Result[]): void {
  const all = { passed: 0, failed: 0, skipped: 0 }
  for (const { output, passed } of results) {
    const counts = countsIn(output)
    all.passed += counts?.passed ?? 0
    all.skipped += counts?.skipped ?? 0
    all.failed += passed ? 0 : counts?.failed || 1
  }
  console.log(`\n${all.passed} passed, ${all.failed} failed, ${all.skipped} skipped`)
  const failed = results.filter(({ passed }) => !passed).map(({ name }) => name)
  if (failed.length > 0) throw new Error(`these files failed, and their output is above:\n  ${failed.join('\n  ')}`)
}
