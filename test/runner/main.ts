/** Chooses test files and runs them. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { affected, changedPaths } from './changed.ts'
import { ROOT, SUITES, suiteOf, testFiles } from './files.ts'
import { conclude, runTests } from './run.ts'
import { costOf } from './schedule.ts'
import { partOf, readTable, withCosts, writeTable } from './shards.ts'

const USAGE = `usage: node scripts/test.mjs CHOICE… [FILTER…] [OPTION…]
  unit sim e2e docker mutants    these suites
  released                       the newest release's own tests, on this build
  e2e start                      only files whose name contains "start"
  quick                          the files of npm test
  changed [--since REVISION]     what a change affects; by default, the changes since the last commit
  e2e start --record             also enters the files' costs in test/shards.txt, and gives a new file a shard
  unit --test-name-pattern=seal  options of Node are passed on to it`
const CHOICES: readonly string[] = [...SUITES, 'quick', 'changed']
const BIOME = join(ROOT, 'node_modules', '@biomejs', 'biome', 'bin', 'biome')

async function main(args: string[]): Promise<void> {
  const known = {
    since: { type: 'string', default: 'HEAD' },
    record: { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
  } as const
  const { values, positionals: words, tokens } = parseArgs({ args, options: known, strict: false, tokens: true })
  if (values.help) return console.log(USAGE)
  if (typeof values.since !== 'string') throw new Error('--since needs a revision')
  const options = tokens.flatMap((token) =>
    token.kind === 'option' && !(token.name in known) ? args[token.index]! : [],
  )
  const unknown = options.find((one) => !one.startsWith('--test-') && !process.allowedNodeEnvironmentFlags.has(one))
  if (unknown !== undefined) throw new Error(`there is no option ${unknown}\n${USAGE}`)
  if (values.record && options.length > 0)
    throw new Error(`--record measures whole files, so it excludes ${options[0]}`)
  const filters = words.filter((word) => !CHOICES.includes(word))
  const names = choose(words, values.since).filter((name) =>
    filters.every((filter) => `test/${name}.test.js`.includes(filter)),
  )
  if (names.length === 0) throw new Error(`no test file matches ${filters.join(' ')}`)
  const lints = filters.length === 0 && names.some((name) => suiteOf(name) === 'unit')
  // The linter keeps only one core busy, so it runs beside the tests.
  const linted = lints ? lint() : null
  const results = await runTests(names, { options })
  if (values.record) {
    const costs = new Map(results.filter(({ passed }) => passed).map((result) => [result.name, costOf(result)]))
    writeTable(withCosts(readTable(), testFiles(), costs))
  }
  const { isClean, output } = (await linted) ?? { isClean: true, output: '' }
  console.log(
    `\n${output}${names.length} test ${names.length === 1 ? 'file' : 'files'} in ${Math.round(process.uptime())} s`,
  )
  conclude(results)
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
  const table = readTable()
  const names = testFiles()
    .filter((name) => suites.length === 0 || suites.includes(suiteOf(name)))
    .filter((name) => !words.includes('quick') || partOf(table, name) === 'quick')
  if (!words.includes('changed')) return names
  const paths = changedPaths(ROOT, since)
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
