/**
 * Tests the package as users get it, outside the checkout: from `npm pack`, in a project and globally, and from git.
 * Each starts a cluster. A TypeScript project compiles against it, and every example in docs/client.md prints what
 * the page shows. The dependencies come from npm's cache or its registry, in the versions that users get.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { type Cluster, startCluster, waitFor } from '../../support/cluster.ts'
import { freeOffset } from '../../support/ports.ts'
import { leftToSoak } from '../../support/soak.ts'

const root = join(import.meta.dirname, '..', '..', '..', '..')
const run = promisify(execFile)
const LIMIT_MS = 60_000
const OLDEST_NODE = '20.15.0'

const home = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-package-')))
const project = join(home, 'from-file')
const fromGit = join(home, 'from-git')
const elsewhere = join(home, 'elsewhere')
const prefix = join(home, 'global')
/** The variables of a user's shell: without those of the npm that runs this test. */
const shell: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_'))),
  PATH: process.env
    .PATH!.split(delimiter)
    .filter((folder) => !folder.includes('node_modules/.bin'))
    .join(delimiter),
}

let files: string[]
let cluster: Cluster
before(async () => {
  for (const folder of [project, fromGit, elsewhere]) {
    await run('git', ['init', '--quiet', folder])
    writeFileSync(join(folder, 'package.json'), '{"private":true,"type":"module"}')
  }
  await Promise.all([installFromFile(), leftToSoak || installFromGit()])
  cluster = await startCluster({ asShipped: true })
  await cluster.ready
})
after(async () => {
  await cluster?.stop()
  rmSync(home, { recursive: true, force: true })
})

const install = (cwd: string, ...words: string[]): Promise<unknown> =>
  run('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', ...words], { cwd, env: shell })

async function installFromFile(): Promise<void> {
  const { stdout } = await run('npm', ['pack', '--json', '--pack-destination', home], { cwd: root, env: shell })
  const [packed] = JSON.parse(stdout) as [{ filename: string; files: { path: string }[] }]
  files = packed.files.map(({ path }) => path)
  await install(project, join(home, packed.filename))
  if (!leftToSoak) await install(elsewhere, '--global', '--prefix', prefix, join(home, packed.filename))
}

/** The repository has the checkout's files as they are, committed or not. It lacks the tests, to compile sooner. */
async function installFromGit(): Promise<void> {
  const repository = join(home, 'repository.git')
  await run('git', ['init', '--quiet', '--bare', repository])
  const git = (...words: string[]): Promise<unknown> =>
    run('git', ['--git-dir', repository, '--work-tree', root, ...words], { cwd: root })
  const manifests = ['package.json', 'package-lock.json', 'tsconfig.json', '.npmrc', '.gitignore']
  await git('add', ...manifests, '.env.example', 'bin', 'docs', 'scripts', 'src')
  await git('-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '--no-gpg-sign', '-m', 'Test')
  await install(fromGit, `git+file://${repository}`)
}

function link(folder: string, packages: readonly string[]): void {
  for (const name of packages) {
    const path = join(folder, 'node_modules', name)
    mkdirSync(dirname(path), { recursive: true })
    symlinkSync(join(root, 'node_modules', name), path)
  }
}

/** The code blocks of a language, each with the content of the text block that follows it, or null. */
function examples(language: string): { code: string; output: string | null }[] {
  const text = readFileSync(join(root, 'docs', 'client.md'), 'utf8')
  const blocks = text.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\`\n(?:\n\`\`\`text\n(.*?)\`\`\`\n)?`, 'gs'))
  return [...blocks].map(([, code, output]) => ({ code: code!, output: output ?? null }))
}

/** Replaces the default endpoints in an example with those of this cluster. */
const here = (code: string): string =>
  code
    .replaceAll('tcp://127.0.0.1:5555', cluster.config.brokerUrls[0]!)
    .replaceAll('tcp://127.0.0.1:5558', cluster.config.proxyOutUrls[0]!)

test('the package contains only the files that it needs', () => {
  for (const path of ['dist/src/client/client.js', 'dist/src/client/client.d.ts', 'bin/compasso.mjs', 'README.md'])
    assert.ok(files.includes(path), `${path} is missing`)
  const strange = files.filter(
    (path) => !/^(bin|scripts|docs|examples|dist\/src)\/|^[A-Z].*(\.md)?$|^(package\.json|\.env\.example)$/.test(path),
  )
  assert.deepEqual(strange, [])
  const declarations = files.filter((path) => path.endsWith('.d.ts'))
  assert.ok(declarations.length < 30, `${declarations.length} declarations`)
  assert.deepEqual(
    declarations.filter((path) => !/^dist\/src\/(client|protocol|services)\//.test(path)),
    [],
  )
})

test('a TypeScript project compiles against it, with library checks enabled', async () => {
  link(project, ['@types/node', 'undici-types'])
  const sources = examples('ts').map(({ code }, i) => ({ name: `example-${i + 1}.ts`, code }))
  assert.ok(sources.length > 0)
  // If a declaration did not resolve, it would be `any`, and everything would compile. So one call is wrong on purpose.
  const wrong = "import { connect } from 'compasso-cluster'\nconnect({ broker: 'x' }).call('login', { user: 7 })\n"
  for (const { name, code } of [...sources, { name: 'wrong.ts', code: wrong }]) writeFileSync(join(project, name), code)
  const compilerOptions = { strict: true, noEmit: true, module: 'nodenext', target: 'es2022', skipLibCheck: false }
  writeFileSync(
    join(project, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: { ...compilerOptions, types: ['node'] }, include: ['*.ts'] }),
  )
  const compiler = join(root, 'node_modules/typescript/bin/tsc')
  const compiled = run(process.execPath, [compiler, '-p', project, '--pretty', 'false'], { cwd: project })
  const { stdout } = await compiled.then(
    () => ({ stdout: '' }),
    (error: { stdout: string }) => error,
  )
  assert.match(stdout, /^wrong\.ts\(2,\d+\): error TS2322: Type 'number' is not assignable to type 'string'\.\n$/)
})

test('every example in docs/client.md runs, ends by itself, and prints what the page shows', async () => {
  const all = examples('js')
  assert.ok(all.length >= 9, `${all.length} examples`)
  for (const [i, { code, output }] of all.entries()) {
    assert.ok(output !== null, `example ${i + 1} does not say what it prints`)
    const file = join(project, `example-${i + 1}.js`)
    writeFileSync(file, here(code))
    const { stdout, stderr } = await run(process.execPath, [file], { cwd: project, timeout: LIMIT_MS })
    const form = output.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replaceAll('…', '\\S+')
    assert.match(stdout, new RegExp(`^${form}$`), `example ${i + 1}:\n${code}`)
    assert.match(
      stderr,
      code.includes('throw new JobError') ? /^compasso: an attempt at a job has failed: .*\n$/ : /^$/,
    )
  }
})

test('the example in the README runs on its own', async (t) => {
  const [, code] = /```js\n(.*?)```/s.exec(readFileSync(join(root, 'README.md'), 'utf8'))!
  const child = spawn(process.execPath, ['--input-type=module', '-e', here(code!)], { cwd: project })
  t.after(() => child.kill())
  const [first] = await Promise.race([once(child.stdout, 'data'), once(child.stderr, 'data')])
  assert.match(String(first), /rita Good evening/)
})

test('require() gives the library, or advice if Node cannot require an ES module', async () => {
  const code =
    "try { console.log(typeof require('compasso-cluster').connect) } catch (error) { console.log(error.message) }"
  const cwd = leftToSoak ? project : fromGit
  const load = async (...flags: string[]): Promise<string> =>
    (await run(process.execPath, [...flags, '--input-type=commonjs', '-e', code], { cwd })).stdout
  const canRequire = 'require_module' in process.features && process.features.require_module === true
  if (canRequire) assert.equal(await load(), 'function\n')
  const advice = await (canRequire ? load('--no-experimental-require-module') : load())
  assert.match(advice, /use await import\('compasso-cluster'\)/)
})

test('every package that npm installs with it supports the oldest Node that it names', async () => {
  const npm = realpathSync((await run('sh', ['-c', 'command -v npm'], { env: shell })).stdout.trim())
  const semver = createRequire(npm)('semver') as { satisfies(version: string, range: string): boolean }
  const lock = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8'))
  const packages = Object.entries<{ engines?: { node?: string } }>(lock.packages)
  assert.ok(packages.length > 50)
  const refusing = packages.filter(([, { engines }]) => !semver.satisfies(OLDEST_NODE, engines?.node ?? '*'))
  assert.deepEqual(refusing, [])
})

const WAYS = [
  { way: 'from the file', cwd: project, command: 'npx compasso', links: join(project, 'node_modules', '.bin') },
  { way: 'from git', cwd: fromGit, command: 'npx compasso', links: join(fromGit, 'node_modules', '.bin') },
  { way: 'globally', cwd: elsewhere, command: 'compasso', links: join(prefix, 'bin') },
]

for (const { way, cwd, command, links } of WAYS)
  test(`installed ${way}, it starts a cluster, gives hints that work, and keeps its data out of git`, {
    skip: cwd !== project && leftToSoak,
  }, async (t) => {
    const size = { REPLICAS: '1', BOTS: '0' }
    const offset = await freeOffset(size)
    // npx too runs the command with its links in PATH.
    const env = { ...shell, ...size, PORT_OFFSET: String(offset), PATH: `${links}${delimiter}${shell.PATH}` }
    const refused = await run('compasso', ['channels'], { cwd, env }).catch((error: { stderr: string }) => error)
    assert.ok(refused.stderr.endsWith(`Start it with ${command} start\n`), refused.stderr)
    const { stdout: help } = await run('compasso', ['start', '--help'], { cwd, env })
    assert.ok(help.includes(`\n  ${command} start --servers 5`), help)

    const child = spawn('compasso', ['start'], { cwd, env })
    const closed = once(child, 'close')
    t.after(async () => {
      child.kill('SIGINT')
      await closed
    })
    let out = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (bytes) => {
        out += bytes
      })
    await waitFor(
      () => out.includes('Ctrl-C'),
      () => `the banner\n${out}`,
      LIMIT_MS,
    )
    assert.ok(out.includes(`PORT_OFFSET=${offset} ${command} status`), out)
    const named = `${help}${out}`.match(/[^\s(]*(docs\/\w+\.md|\.env\.example)/g) ?? []
    assert.ok(named.length > 1)
    for (const path of named) assert.ok(existsSync(resolve(cwd, path)), `${path} does not exist`)

    const page = await fetch(`http://127.0.0.1:${8080 + offset}`, { headers: { accept: 'text/html' } })
    assert.ok((await page.text()).includes(`name="command" content="${encodeURIComponent(command)}"`))
    for (const file of ['main.js', 'all.css', 'icon.svg', 'lib/preact.js'])
      assert.equal((await fetch(`http://127.0.0.1:${8080 + offset}/page/${file}`)).status, 200, file)
    assert.ok(existsSync(join(cwd, 'data', 'keys', 'cluster.json')))
    assert.equal((await run('git', ['status', '--porcelain', 'data'], { cwd })).stdout, '')
  })

test("a server's command line, which ps shows, ends with its name", () => {
  assert.match(readFileSync(`/proc/${cluster.pid('server-2')}/cmdline`, 'utf8'), /server\/main\.js\0server-2\0$/)
})
