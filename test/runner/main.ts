/** Chooses test files and runs them. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { affected, changedPaths } from './changed.ts'
import { ROOT, SUITES, suiteOf, testFiles } from './files.ts'
import { runTests } from './run.ts'
import { tierOf } from './tiers.ts'

const USAGE = `usage: node scripts/test.mjs CHOICE… [FILTER…] [OPTION…]
  unit sim e2e docker            these suites
  e2e start                      only files whose name contains "start"
  quick                          the tier of npm test
  unit e2e ci                    of these suites, what CI runs after npm test
  changed [--since REVISION]     what a change affects; by default, the changes since the last commit
  unit --test-name-pattern=seal  options of Node are passed on to it`
const CHOICES: readonly string[] = [...SUITES, 'quick', 'ci', 'changed']
const BIOME = join(ROOT, 'node_modules', '@biomejs', 'biome', 'bin', 'biome')

async function main(args: string[]): Promise<void> {
  const known = { since: { type: 'string', default: 'HEAD' }, help: { type: 'boolean', short: 'h' } } as const
  const { values, positionals: words, tokens } = parseArgs({ args, options: known, strict: false, tokens: true })
  if (values.help) return console.log(USAGE)
  if (typeof values.since !== 'string') throw new Error('--since needs a revision')
  const options = tokens.flatMap((token) =>
    token.kind === 'option' && token.name !== 'since' ? args[token.index]! : [],
  )
  const unknown = options.find((one) => !one.startsWith('--test-') && !process.allowedNodeEnvironmentFlags.has(one))
  if (unknown !== undefined) throw new Error(`there is no option ${unknown}\n${USAGE}`)
  const filters = words.filter((word) => !CHOICES.includes(word))
  const names = choose(words, values.since).filter((name) =>
    filters.every((filter) => `test/${name}.test.js`.includes(filter)),
  )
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

function choose(words: readonly string[], since: string): string[] {
  if (!words.some((word) => CHOICES.includes(word))) throw new Error(`name at least one of ${CHOICES.join(', ')}`)
  const suites = SUITES.filter((suite) => words.includes(suite))
  const tier = words.find((word) => word === 'quick' || word === 'ci')
  const names = testFiles()
    .filter((name) => suites.length === 0 || suites.includes(suiteOf(name)))
    .filter((name) => tier === undefined || tierOf(name) === tier)
  if (!words.includes('changed')) return names
  const paths = changedPaths(since)
  console.log(
    `${paths.length} ${paths.length === 1 ? 'file has' : 'files have'} changed since ${since}; the checks of documents and imports always run`,
  )
  return affected(names, paths)
}

try {
  await main(process.argv.slice(2))
} catch (error) {
  console.error(`compasso: ${(error as Error).message.trim()}`)
  process.exitCode = 1
}
