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
 * An e2e test has many processes, and docker tests share one Docker engine.
 */
const AT_ONCE = { unit: availableParallelism() + 1, sim: availableParallelism() + 1, e2e: 3, docker: 1 }
/** These files take all the processor that they can get, and would starve the others. They run afterwards. */
const HEAVY = /e2e\/(overload\/|clients\/(client-package|many-|gateway-streams)|commands\/bench|faults\/chaos)/
const HEAVY_AT_ONCE = 2
/** With this many e2e files, bundling the programs saves more time than it takes. */
const WORTH_BUNDLING = 15
const MINUTE_MS = 60_000
/** The time limit for one test file. Only a file that hangs reaches it. */
const LIMIT_MS = { unit: 10 * MINUTE_MS, sim: 20 * MINUTE_MS, e2e: 10 * MINUTE_MS, docker: 20 * MINUTE_MS }
const QUICK = ['unit', 'sim:seeds', 'e2e:processes']
/** These files of those suites are too slow for `npm test`, and belong to `not-quick`. */
const THOROUGH = /unit\/platform\/(store-bytes|archive-interrupted)\.|e2e\/processes\/(bots|clocks)\./

await setup()
const given = process.argv.slice(2).flatMap((word) => (word === 'quick' ? QUICK : word))
const suites = given.filter((word) => kindOf(word) in AT_ONCE)
const options = given.filter((word) => word.startsWith('--'))
const filters = given.filter((word) => !suites.includes(word) && !options.includes(word) && word !== 'not-quick')
if (suites.length === 0) stop(`name at least one suite: ${Object.keys(AT_ONCE).join(', ')}`)

const quick = QUICK.flatMap(testFiles)
const isLeftOut = (path) =>
  THOROUGH.test(path) ? process.argv.includes('quick') : given.includes('not-quick') && quick.includes(path)
const files = suites.flatMap(testFiles).filter((path) => !isLeftOut(path))
if (files.length === 0) stop(`no test file matches ${filters.join(' ')}`)
const lintFailed = suites.includes('unit') && filters.length === 0 && !given.includes('not-quick') && !lint()
if (files.filter((path) => path.includes(join('test', 'e2e'))).length >= WORTH_BUNDLING) bundle()
const atOnce = process.argv.includes('quick')
  ? AT_ONCE.unit
  : Math.min(...suites.map((suite) => AT_ONCE[kindOf(suite)]))
const heavy = files.filter((path) => HEAVY.test(path))
const light = files.filter((path) => !heavy.includes(path))
const status = Math.max(run(light, atOnce), run(heavy, HEAVY_AT_ONCE))
if (lintFailed) stop("lint failed; biome's output is at the top")
if (status !== 0 && light.length > 0 && heavy.length > 0) stop('tests failed; see both summaries above')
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

function bundle() {
  const done = spawnSync(process.execPath, [join(root, 'dist', 'test', 'support', 'bundle-main.js')], {
    stdio: 'inherit',
  })
  if (done.status !== 0) stop('the programs could not be bundled; the errors are above')
}

function run(files, atOnce) {
  if (files.length === 0) return 0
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
