/** Runs one test file, or the mutants of one source file, in a process of its own, and measures it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { NODE_FLAGS } from '../../sim/node-flags.ts'
import { DIST, mutatedBy, originalOf, ROOT, suiteOf } from './files.ts'

/** What runs in one process. */
export type Job = { name: string; path: string }

export type JobOptions = {
  /** Options for Node's test runner. */
  options: readonly string[]
  /** The job gets only the CPU time that others leave. */
  isBackground: boolean
  /** Prints the output as it comes. */
  isShown: boolean
  /** Interrupts the job, as Ctrl-C does. */
  signal: AbortSignal
}

export type Result = {
  name: string
  passed: boolean
  output: string
  seconds: number
  /** Of the process, and of the descendants that were waited for. Containers are not among them. */
  cpuSeconds: number
}

/** Only a job that hangs reaches these limits. */
const LIMIT_MS = 20 * 60_000
const BACKGROUND_LIMIT_MS = 45 * 60_000
/** The time that scripts/stuck.mjs gets to say why a file hangs, and to end it. */
const GRACE_MS = 20_000
/** A process that a test has left behind may keep the output open. */
const OUTPUT_MS = 5000
export const STUCK = pathToFileURL(join(ROOT, 'scripts', 'stuck.mjs')).href
/** Node cannot tell the CPU time of its children, but a shell can. */
const TIMED = '"$@" 3>&-; code=$?; times >&3; exit $code'
/** Linux shares the CPU among sessions first, so the session itself needs the low priority. */
const NICE = '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; nice -n 19 '

export async function runJob(job: Job, { options, isBackground, isShown, signal }: JobOptions): Promise<Result> {
  const begun = performance.now()
  const limit = isBackground ? BACKGROUND_LIMIT_MS : LIMIT_MS
  const env = {
    ...process.env,
    // Each of the tests' many processes would parse the extra certificates at its start, and none of them needs any.
    NODE_EXTRA_CA_CERTS: undefined,
    NODE_TEST_CONTEXT: 'runner',
    TEST_LIMIT_MS: String(limit),
  }
  const words = ['-c', isBackground ? NICE + TIMED : TIMED, 'sh', process.execPath, ...wordsOf(job, options)]
  const child = spawn('sh', words, { cwd: ROOT, env, detached: true, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] })
  let output = ''
  let times = ''
  const add = (text: string): void => {
    output += text
    if (isShown) process.stdout.write(text)
  }
  for (const stream of [child.stdout!, child.stderr!]) stream.setEncoding('utf8').on('data', add)
  child.stdio[3]!.on('data', (text) => (times += text))

  const interrupt = (): void => signalGroup(child.pid!, 'SIGINT')
  signal.addEventListener('abort', interrupt)
  const timer = setTimeout(() => {
    add(`${job.name} has not ended within ${limit / 60_000} min\n`)
    signalGroup(child.pid!, 'SIGKILL')
  }, limit + GRACE_MS)
  await Promise.race([once(child, 'close'), once(child, 'exit').then(() => sleep(OUTPUT_MS, null, { ref: false }))])
  clearTimeout(timer)
  signal.removeEventListener('abort', interrupt)
  for (const stream of child.stdio) stream?.destroy()

  const doubt = whyNotPassed(output, options.length > 0)
  if (child.exitCode !== 0) add(`${job.name} ended with ${child.signalCode ?? `code ${child.exitCode}`}\n`)
  else if (doubt !== null) add(`${job.name} ${doubt}\n`)
  const seconds = (performance.now() - begun) / 1000
  return {
    name: job.name,
    passed: child.exitCode === 0 && doubt === null,
    output,
    seconds,
    cpuSeconds: secondsIn(times),
  }
}

/** The exit code is not enough. A test may set it, and a file's last hook may fail without setting it. */
function whyNotPassed(output: string, isFiltered: boolean): string | null {
  const counts = countsIn(output)
  if (counts === null) return 'ended before its summary'
  if (counts.failed > 0 || output.includes('✖ failing tests:')) return 'has a failure'
  return isFiltered || counts.passed + skipsIn(output).length > 0 ? null : 'has no test'
}

function wordsOf({ name, path }: Job, options: readonly string[]): string[] {
  if (suiteOf(name) === 'mutants') return [join(DIST, 'sim', 'mutate.js'), mutatedBy(name)]
  if (suiteOf(name) === 'released')
    return ['--test-reporter=spec', ...options, join(DIST, 'test', 'released', 'main.js'), originalOf(name)]
  return [...(suiteOf(name) === 'sim' ? NODE_FLAGS : []), '--import', STUCK, '--test-reporter=spec', ...options, path]
}

function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal)
  } catch {
    // All its processes have ended.
  }
}

/** Adds up what a shell's `times` prints, such as 1m2.50s. */
const secondsIn = (times: string): number =>
  [...times.matchAll(/(\d+)m *([\d.,]+)s/g)].reduce(
    (sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds!.replace(',', '.')),
    0,
  )

/** The tests or mutants in a job's summary; null if the process ended before it. */
export function countsIn(output: string): { passed: number; failed: number; skipped: number } | null {
  const mutants = /^(\d+) mutants, (\d+) caught/m.exec(output)?.map(Number)
  if (mutants) return { passed: mutants[2]!, failed: mutants[1]! - mutants[2]!, skipped: 0 }
  const tests = /ℹ pass (\d+).*\n.*fail (\d+).*\n.*cancelled (\d+).*\n.*skipped (\d+)/.exec(output)?.map(Number)
  return tests ? { passed: tests[1]!, failed: tests[2]! + tests[3]!, skipped: tests[4]! } : null
}

/** The tests and suites that were skipped, each with its reason. A filter by name does not count. */
export const skipsIn = (output: string): string[] =>
  [...output.matchAll(/^ *[﹣▶✔] (.*) \([\d.]+ms\) # (?!test name does not match|TODO)(.*)$/gm)].map(
    ([, name, why]) => `${name}: ${why}`,
  )
