/**
 * Chooses test files and runs them:
 *   node scripts/test.mjs unit sim e2e          suites: unit, sim, e2e, docker
 *   node scripts/test.mjs e2e start             only files whose name contains "start"
 *   node scripts/test.mjs quick                 the tier of `npm test`
 *   node scripts/test.mjs unit e2e ci           of these suites, what CI runs after `npm test`
 *   node scripts/test.mjs changed --since=main  what a change affects; by default, the changes since the last commit
 *   node scripts/test.mjs unit --test-name-pattern=seal     other options are passed to `node --test`
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { affected, changedPaths } from './changed.ts'
import { ROOT, SUITES, suiteOf, testFiles } from './files.ts'
import { runTests } from './run.ts'
import { tierOf } from './tiers.ts'

const SINCE = '--since='
const CHOICES: readonly string[] = [...SUITES, 'quick', 'ci', 'changed']
const BIOME = join(ROOT, 'node_modules', '@biomejs', 'biome', 'bin', 'biome')

async function main(words: readonly string[]): Promise<void> {
  const options = words.filter((word) => word.startsWith('--') && !word.startsWith(SINCE))
  const filters = words.filter((word) => !word.startsWith('--') && !CHOICES.includes(word))
  const names = choose(words).filter((name) => filters.every((filter) => `test/${name}.test.js`.includes(filter)))
  if (names.length === 0) throw new Error(`no test file matches ${filters.join(' ')}`)
  const lints = filters.length === 0 && !words.includes('ci') && names.some((name) => suiteOf(name) === 'unit')
  // The linter keeps only one core busy, so it runs beside the tests.
  const linted = lints ? lint() : null
  const leavesToSoak = ['quick', 'ci', 'changed'].some((word) => words.includes(word))
  const passed = await runTests(names, { options, leavesToSoak })
  const { isClean, output } = (await linted) ?? { isClean: true, output: '' }
  console.log(
    `\n${output}${names.length} test ${names.length === 1 ? 'file' : 'files'} in ${Math.round(process.uptime())} s`,
  )
  if (!passed) throw new Error('tests failed; they are listed above')
  if (!isClean) throw new Error("lint failed; biome's output is above")
}

function lint(): Promise<{ isClean: boolean; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [BIOME, 'check', '.'], { cwd: ROOT }, (error, out, errors) => {
      resolve({ isClean: error === null, output: errors + out })
    })
  })
}

function choose(words: readonly string[]): string[] {
  if (!words.some((word) => CHOICES.includes(word))) throw new Error(`name at least one of ${CHOICES.join(', ')}`)
  const suites = SUITES.filter((suite) => words.includes(suite))
  const tier = words.find((word) => word === 'quick' || word === 'ci')
  const names = testFiles()
    .filter((name) => suites.length === 0 || suites.includes(suiteOf(name)))
    .filter((name) => tier === undefined || tierOf(name) === tier)
  if (!words.includes('changed')) return names
  const since = words.find((word) => word.startsWith(SINCE))?.slice(SINCE.length) ?? 'HEAD'
  const paths = changedPaths(since)
  console.log(`${paths.length} ${paths.length === 1 ? 'file has' : 'files have'} changed since ${since}`)
  return affected(names, paths)
}

try {
  await main(process.argv.slice(2))
} catch (error) {
  console.error(`compasso: ${(error as Error).message.trim()}`)
  process.exitCode = 1
}
