/**
 * Runs test suites with Node's test runner:
 *   node scripts/test.mjs unit sim e2e          suites: unit, sim, e2e, docker
 *   node scripts/test.mjs sim:seeds             a part of a suite: files in it whose path begins with "seeds"
 *   node scripts/test.mjs quick                 the part that `npm test` runs; `not-quick` leaves that part out
 *   node scripts/test.mjs e2e start             only files whose path contains "start"
 *   node scripts/test.mjs unit --test-name-pattern=seal     options with -- are passed to `node --test`
 */
import { spawnSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { filesBelow, root, setup } from './setup.mjs'

/**
 * How many test files run at the same time: one more than there are cores, because tests also wait for disks and timers.
 * The e2e tests outside `npm test` put their clusters under heavy load, and docker tests share one Docker engine.
 */
const AT_ONCE = { unit: availableParallelism() + 1, sim: availableParallelism() + 1, e2e: 2, docker: 1 }
const MINUTE_MS = 60_000
/** The time limit for one test file. Only a file that hangs reaches it. */
const LIMIT_MS = { unit: 10 * MINUTE_MS, sim: 20 * MINUTE_MS, e2e: 10 * MINUTE_MS, docker: 20 * MINUTE_MS }
const QUICK = ['unit', 'sim:seeds', 'e2e:processes']

await setup()
const given = process.argv.slice(2).flatMap((word) => (word === 'quick' ? QUICK : word))
const suites = given.filter((word) => kindOf(word) in AT_ONCE)
const options = given.filter((word) => word.startsWith('--'))
const filters = given.filter((word) => !suites.includes(word) && !options.includes(word) && word !== 'not-quick')
if (suites.length === 0) stop(`name at least one suite: ${Object.keys(AT_ONCE).join(', ')}`)

const leftOut = given.includes('not-quick') ? QUICK.flatMap(testFiles) : []
const files = suites.flatMap(testFiles).filter((path) => !leftOut.includes(path))
if (files.length === 0) stop(`no test file matches ${filters.join(' ')}`)
const lintFailed = suites.includes('unit') && filters.length === 0 && !lint()
const status = run(files)
if (lintFailed) stop("lint failed; biome's output is at the top")
process.exit(status)

function kindOf(suite) {
  return suite.split(':')[0]
}

function testFiles(suite) {
  const kind = kindOf(suite)
  const folder = join(root, 'dist', 'test', kind)
  const part = join(folder, suite.slice(kind.length + 1))
  const all = filesBelow(folder, '.test.js').filter((path) => path.startsWith(part))
  if (all.length === 0) stop(`suite ${suite} has no test files`)
  return all.filter((path) => filters.every((filter) => relative(root, path).includes(filter)))
}

function lint() {
  const biome = join(root, 'node_modules', '@biomejs', 'biome', 'bin', 'biome')
  const done = spawnSync(process.execPath, [biome, 'check', '.'], {
    cwd: root,
    stdio: ['ignore', 'inherit', 'inherit'],
  })
  return done.status === 0
}

function run(files) {
  const atOnce = process.argv.includes('quick')
    ? AT_ONCE.unit
    : Math.min(...suites.map((suite) => AT_ONCE[kindOf(suite)]))
  const limit = Math.max(...suites.map((suite) => LIMIT_MS[kindOf(suite)]))
  const runner = ['--test', '--test-reporter=spec', `--test-concurrency=${atOnce}`, `--test-timeout=${limit}`]
  const stuck = ['--import', pathToFileURL(join(root, 'scripts', 'stuck.mjs')).href]
  // Each of the tests' many processes would parse the extra certificates at its start, and none of them needs any.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined, TEST_LIMIT_MS: String(limit) }
  const done = spawnSync(process.execPath, [...stuck, ...runner, ...options, ...files], {
    cwd: root,
    env,
    stdio: 'inherit',
  })
  return done.status ?? 1
}

function stop(text) {
  process.stderr.write(`compasso: ${text}\n`)
  process.exit(1)
}
