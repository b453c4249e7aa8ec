/**
 * Prepares a checkout: installs the dependencies in package-lock.json and compiles the sources to dist/. It does only what is
 * needed, so every program can call it first. Without sources (in the published package and the Docker image), it does
 * nothing.
 *
 * Uses only Node's own modules, because it runs before the dependencies are installed.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { nodeProblem } from './machine.mjs'
import { withSetupLock } from './setup-lock.mjs'

export const root = dirname(dirname(fileURLToPath(import.meta.url)))

/** What can be compiled: the folder of a tsconfig.json, and the folders that it includes. */
const PRODUCT = { project: 'src', folders: ['src'] }
const EVERYTHING = { project: '.', folders: ['src', 'sim', 'test', 'bench', 'chaos', 'fuzz'] }
/** The console's page has compiler options of its own, and files that are only copied. */
const PAGE = join('src', 'console', 'page')
/** These scripts complete what the compiler has written. */
const LAST_STEPS = ['bundle.mjs', 'page.mjs'].map((name) => join(root, 'scripts', name))
const modulesStamp = join(root, 'node_modules', '.compasso-stamp')
const distStamp = join(root, 'dist', '.stamp')

/** A problem that the user must solve; the message says what it is. */
class SetupError extends Error {}

/**
 * Installs and compiles whatever is missing or out of date. If that fails, ends the process with one line that says why.
 * @param {{ productOnly?: boolean }} options `productOnly` leaves out tests and tools, unless dist/ has them already
 */
export async function setup({ productOnly = false } = {}) {
  const scope = () => (productOnly && !existsSync(join(root, 'dist', 'test')) ? PRODUCT : EVERYTHING)
  try {
    checkNode()
    if (!isCheckout()) return checkBuilt()
    if (isDone(scope())) return
    await withSetupLock(root, say, () => bringUpToDate(scope()))
  } catch (error) {
    if (!(error instanceof SetupError)) throw error
    say(error.message)
    process.exit(1)
  }
}

function checkNode() {
  const problem = nodeProblem(process.versions.node)
  if (problem !== null) throw new SetupError(problem)
}

function checkBuilt() {
  if (existsSync(join(root, 'dist', 'src'))) return
  throw new SetupError('this package was installed without being built; install it again without --ignore-scripts')
}

const isCheckout = () => existsSync(join(root, 'tsconfig.json')) && existsSync(join(root, 'src'))
const isDone = (scope) => read(modulesStamp) === modulesKey() && read(distStamp) === distKey(scope)

function bringUpToDate(scope) {
  if (read(modulesStamp) !== modulesKey()) {
    if (!isInstalled()) install()
    linkCommand()
    writeFileSync(modulesStamp, modulesKey())
  }
  const key = distKey(scope)
  if (read(distStamp) === key) return
  compile(scope)
  writeFileSync(distStamp, key)
}

/** Identifies the required content of node_modules. Some packages contain binaries, so the platform is part of it. */
function modulesKey() {
  const lock = readFileSync(join(root, 'package-lock.json'))
  return `${createHash('sha256').update(lock).digest('hex')} ${process.platform}-${process.arch}`
}

/** Identifies the sources of dist/: each file with its size and time, the compiler and its options. */
function distKey({ folders }) {
  const files = [join(root, 'tsconfig.json'), ...folders.flatMap((folder) => filesBelow(join(root, folder), '.ts'))]
  const lines = [...files, ...LAST_STEPS, ...filesBelow(join(root, PAGE), '')].map((path) => {
    const { size, mtimeMs } = statSync(path)
    return `${path} ${size} ${mtimeMs}\n`
  })
  return createHash('sha256').update(modulesKey()).update(lines.join('')).digest('hex')
}

/** Whether node_modules already has exactly the versions of package-lock.json, by the record that npm keeps. */
function isInstalled() {
  const record = read(join(root, 'node_modules', '.package-lock.json'))
  if (record === null) return false
  const there = JSON.parse(record).packages
  const wanted = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages
  return Object.entries(wanted).every(([path, { version, optional }]) => {
    if (path === '') return true
    return there[path] === undefined ? optional === true : there[path].version === version
  })
}

/** @returns {string[]} the words that run npm; under `npm start` and the like, the npm that is running */
export const npmCommand = () =>
  process.env.npm_execpath?.endsWith('.js') ? [process.execPath, process.env.npm_execpath] : ['npm']

function install() {
  say('installing dependencies (npm ci)')
  const [command, ...first] = npmCommand()
  // During a global install, npm's variables would make this one global too. No dependency needs its install script.
  const options = ['--global=false', `--prefix=${root}`, '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund']
  const done = spawnSync(command, [...first, 'ci', ...options], { cwd: root, encoding: 'utf8' })
  if (done.error?.code === 'ENOENT') throw new SetupError('npm was not found; it comes with Node')
  if (done.status === 0) return
  // The error is in the first lines. A list of npm's options may follow.
  process.stderr.write(`${done.stderr.split('\n').slice(0, 15).join('\n')}\n`)
  const offline = /ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT|ENETUNREACH|ECONNRESET/.test(done.stderr)
  const why = offline ? 'npm could not reach its registry; check your network' : "npm's output is above"
  throw new SetupError(`dependencies could not be installed: ${why}`)
}

/** Links the command into node_modules/.bin, where `npx compasso` looks for it. npm does this only for dependencies. */
function linkCommand() {
  const link = join(root, 'node_modules', '.bin', 'compasso')
  if (process.platform === 'win32' || existsSync(link)) return
  mkdirSync(dirname(link), { recursive: true })
  rmSync(link, { force: true })
  symlinkSync(relative(dirname(link), join(root, 'bin', 'compasso.mjs')), link)
}

function compile(scope) {
  say('compiling (tsc)')
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  for (const project of [scope.project, PAGE]) {
    const done = spawnSync(process.execPath, [compiler, '-p', project], { cwd: root, stdio: ['ignore', 2, 2] })
    if (done.status !== 0) throw new SetupError('the sources do not compile; the errors are above')
  }
  removeOrphans()
  for (const script of LAST_STEPS) {
    const done = spawnSync(process.execPath, [script], { stdio: ['ignore', 2, 2] })
    if (done.status !== 0) throw new SetupError(`${relative(root, script)} has failed; the errors are above`)
  }
}

/** Removes compiled files whose source no longer exists, so that deleted tests do not run. */
function removeOrphans() {
  const dist = join(root, 'dist')
  for (const path of [...filesBelow(dist, '.js'), ...filesBelow(dist, '.js.map')]) {
    const source = join(root, relative(dist, path)).replace(/\.js(\.map)?$/, '.ts')
    if (!existsSync(source) && !existsSync(`${source}x`)) rmSync(path, { force: true })
  }
}

/** All files below a folder with a given ending, sorted, without node_modules. Empty if the folder does not exist. */
export function filesBelow(folder, ending) {
  if (!existsSync(folder)) return []
  const found = []
  const folders = [join(folder)]
  for (const parent of folders)
    for (const entry of readdirSync(parent, { withFileTypes: true })) {
      // Each command lists all sources, and `join` would take longer than reading the folders.
      const path = parent + sep + entry.name
      if (!entry.isDirectory()) {
        if (entry.name.endsWith(ending)) found.push(path)
      } else if (entry.name !== 'node_modules') folders.push(path)
    }
  return found.sort()
}

function read(path) {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

function say(text) {
  process.stderr.write(`compasso: ${text}\n`)
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await setup()
