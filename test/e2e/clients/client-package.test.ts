/**
 * Tests both packages as users get them, outside the checkout. `compasso-cluster` comes from `npm pack`, in a project
 * and globally, and from git; each starts a cluster and runs a job. `compasso-client` is installed without its optional
 * peers. A TypeScript project compiles, and every example in the client's README prints what the page shows. The
 * dependencies come from npm's cache or its registry, in the versions that users get.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  cpSync,
  existsSync,
  globSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import * as library from '../../../src/client/client.ts'
import { endProcess } from '../../support/child.ts'
import { makeRepository, USER_ENV as shell } from '../../support/clients/installing.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { freeOffset } from '../../support/cluster/ports.ts'

const root = join(import.meta.dirname, '..', '..', '..', '..')
const run = promisify(execFile)
const LIMIT_MS = 60_000

const home = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-package-')))
const project = join(home, 'from-file')
/** It has only `compasso-client`. */
const light = join(home, 'light client')
const fromGit = join(home, 'from-git')
const elsewhere = join(home, 'elsewhere')
const prefix = join(home, 'global')

let files: string[]
let cluster: Cluster
before(async () => {
  for (const folder of [project, light, fromGit, elsewhere]) {
    await run('git', ['init', '--quiet', folder])
    writeFileSync(join(folder, 'package.json'), '{"private":true,"type":"module"}')
  }
  // The examples read what they have just written. With one server, such a read is never stale.
  cluster = await startCluster({ asShipped: true, servers: 1 })
  await Promise.all([cluster.ready, installFromFile(), installClient(), installFromGit()])
  // There the client finds its optional peers, which came with the cluster's package.
  cpSync(join(light, 'node_modules/compasso-client'), join(project, 'node_modules/compasso-client'), {
    recursive: true,
  })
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
  await install(elsewhere, '--global', '--prefix', prefix, join(home, packed.filename))
}

async function installClient(): Promise<void> {
  const words = [
    'run',
    '--silent',
    '--prefix',
    root,
    'pack:client',
    '--',
    '--json',
    '--pack-destination',
    'light client',
  ]
  const { stdout } = await run('npm', words, { cwd: home, env: shell })
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }]
  await install(light, `./${filename}`)
}

async function installFromGit(): Promise<void> {
  const repository = join(home, 'repository.git')
  await makeRepository(repository)
  await install(fromGit, `git+file://${repository}`)
}

const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'))

/** Runs an ES module in a project. @returns what it prints */
const runModule = async (cwd: string, code: string): Promise<string> =>
  (await run(process.execPath, ['--input-type=module', '-e', here(code)], { cwd, timeout: LIMIT_MS })).stdout

/** Compiles the TypeScript files of a project strictly, and without Node's types. @returns the compiler's errors */
async function compile(cwd: string): Promise<string> {
  const compilerOptions = { strict: true, skipLibCheck: false, module: 'nodenext', target: 'es2022', types: [] }
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.ts'] }))
  const compiler = join(root, 'node_modules/typescript/bin/tsc')
  const compiled = run(process.execPath, [compiler, '--pretty', 'false'], { cwd })
  return (await compiled.catch((error: { stdout: string }) => error)).stdout
}

/** The code blocks of a language, each with the content of the text block that follows it, or null. */
function examples(language: string): { code: string; output: string | null }[] {
  const text = readFileSync(join(root, 'clients', 'node', 'README.md'), 'utf8')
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
    (path) =>
      !/^(bin|clients|scripts|deploy|docs|examples|dist\/src)\/|^[A-Z].*(\.md)?$|^(package\.json|\.env\.example)$/.test(
        path,
      ),
  )
  assert.deepEqual(strange, [])
  assert.deepEqual(
    files.filter((path) => /\.(map|tsbuildinfo)$/.test(path)),
    [],
  )
  const declarations = files.filter((path) => path.endsWith('.d.ts'))
  assert.ok(declarations.length <= 50, `${declarations.length} declarations`)
  assert.deepEqual(
    declarations.filter((path) => !/^dist\/src\/(client|protocol|services)\//.test(path)),
    ['dist/src/run/testing/job.d.ts', 'dist/src/run/testing/testing.d.ts'],
  )
})

test('no script of a package refers to a source map, which bundlers would look for', () => {
  for (const name of ['compasso-cluster', 'compasso-client']) {
    const cwd = join(project, 'node_modules', name)
    const refersToMap = (path: string): boolean =>
      /^\/\/# sourceMappingURL=/m.test(readFileSync(join(cwd, path), 'utf8'))
    assert.deepEqual(globSync('dist/**/*.{js,cjs}', { cwd }).filter(refersToMap).slice(0, 5), [])
  }
})

test('the client has at most 10 packages and 15 MB, in the versions of package.json', () => {
  const modules = join(light, 'node_modules')
  const packages = Object.keys(readJson(modules, '.package-lock.json').packages)
  assert.ok(packages.length <= 10, packages.join(' '))
  const paths = readdirSync(modules, { recursive: true, encoding: 'utf8' })
  const bytes = paths.reduce((sum, path) => sum + statSync(join(modules, path)).size, 0)
  assert.ok(bytes <= 15_000_000, `${bytes} bytes`)
  for (const name of ['LICENSE', 'README.md']) assert.ok(paths.includes(`compasso-client/${name}`), name)
  assert.doesNotMatch(readFileSync(join(modules, 'compasso-client/README.md'), 'utf8'), /\]\(\.\.\//)

  const whole = readJson(root, 'package.json')
  const { version, dependencies, peerDependencies } = readJson(modules, 'compasso-client/package.json')
  assert.equal(version, whole.version)
  assert.deepEqual({ ...whole.dependencies, ...dependencies }, whole.dependencies)
  assert.deepEqual(peerDependencies, { 'sodium-native': '^5.0.1', zeromq: '^6.4.1' })
})

test('with only the client, a program compiles in strict TypeScript, does a job and serves a call', async () => {
  const program = `import { connect } from 'compasso-client'
    const client = connect({ broker: 'tcp://127.0.0.1:5555', proxy: 'tcp://127.0.0.1:5558' })
    await client.call('queue.set', { queue: 'doubles' })
    client.work<number, number>('doubles', (job) => 2 * job.payload)
    const { n } = await client.call('enqueue', { channel: 'doubles', payload: 21 })
    await client.serve<{ text: string }>('shout', {}, ({ text }) => text.toUpperCase()).ready
    console.log(await client.result<number>('doubles', n), (await client.call('shout', { text: 'oi' })).result)
    await client.close()`
  writeFileSync(join(light, 'job.ts'), here(program))
  const typed = examples('ts')
  assert.ok(typed.length > 0)
  for (const [i, { code }] of typed.entries()) writeFileSync(join(light, `example-${i + 1}.ts`), code)
  // If a declaration did not resolve, it would be `any`, and everything would compile. So one call is wrong on purpose.
  const wrong = "import { connect } from 'compasso-client'\nconnect({ broker: 'x' }).call('login', { user: 7 })\n"
  writeFileSync(join(light, 'wrong.ts'), wrong)
  const errors = await compile(light)
  assert.match(errors, /^wrong\.ts\(2,\d+\): error TS2322: Type 'number' is not assignable to type 'string'\.\n$/)
  assert.equal(await runModule(light, "import './job.js'"), '42 OI\n')
})

test('the client has all exports, and subscribe and key name the package that they lack', async () => {
  const program = `import * as library from 'compasso-client'
    console.log(Object.keys(library).join())
    const client = library.connect({ broker: 'tcp://127.0.0.1:5555', proxy: 'tcp://127.0.0.1:5558' })
    for (const use of [() => client.subscribe('samba'), () => library.connect({ key: 'ana.key' })])
      try { use() } catch (error) { console.log(error.message) }
    await client.close()`
  const { dependencies } = readJson(root, 'package.json')
  const advice = (name: string): string =>
    `the package ${name}; install it with: npm install ${name}@${dependencies[name]}`
  assert.deepEqual((await runModule(light, program)).trimEnd().split('\n'), [
    Object.keys(library).join(),
    `subscribe needs ${advice('zeromq')}`,
    `the option key needs ${advice('sodium-native')}`,
  ])
})

test('a program that is bundled as CommonJS calls and subscribes', async () => {
  const program = `import { connect } from 'compasso-client'
    const client = connect({ broker: 'tcp://127.0.0.1:5555', proxy: 'tcp://127.0.0.1:5558' })
    client.subscribe('samba')
    client.call('channels', {}).then(({ channels }) => console.log(Array.isArray(channels))).finally(() => client.close())`
  writeFileSync(join(project, 'unbundled.js'), here(program))
  const esbuild = join(root, 'node_modules/esbuild/bin/esbuild')
  const flags = ['--bundle', '--platform=node', '--format=cjs', '--outfile=bundled.cjs']
  await run(esbuild, ['unbundled.js', ...flags], { cwd: project })
  const { stdout } = await run(process.execPath, ['bundled.cjs'], { cwd: project, timeout: LIMIT_MS })
  assert.equal(stdout, 'true\n')
})

test('both packages have the same declarations of the library, so these need to be compiled only once', () => {
  const declarationsOf = (name: string): string[][] => {
    const folder = join(project, 'node_modules', name)
    const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.d.ts'))
    return paths.sort().map((path) => [path, readFileSync(join(folder, path), 'utf8')])
  }
  const ofLibrary = declarationsOf('compasso-cluster').filter(([path]) => !path!.startsWith('dist/src/run/testing/'))
  assert.deepEqual(ofLibrary, declarationsOf('compasso-client'))
})

test("only the cluster's package has startCluster, with strict types, and also for require", async () => {
  const program = `import { connect } from 'compasso-cluster'
    import { startCluster, type TemporaryCluster } from 'compasso-cluster/testing'
    const cluster: TemporaryCluster = await startCluster()
    connect(cluster)
    // @ts-expect-error: an endpoint is a text
    const port: number = cluster.broker`
  writeFileSync(join(project, 'temporary.ts'), program)
  assert.equal(await compile(project), '')
  const code = `try { console.log(typeof require('compasso-cluster/testing').startCluster) }
    catch (error) { console.log(error.message) }`
  const { stdout } = await run(process.execPath, ['--input-type=commonjs', '-e', code], { cwd: project })
  assert.equal(stdout, 'function\n')
  const { exports } = readJson(light, 'node_modules/compasso-client/package.json')
  assert.deepEqual(Object.keys(exports), ['.', './package.json'])
})

test("every example in the client's README runs, ends by itself, and prints what the page shows", async () => {
  const all = examples('js')
  assert.ok(all.length >= 4, `${all.length} examples`)
  for (const [i, { code, output }] of all.entries()) {
    assert.ok(output !== null, `example ${i + 1} does not say what it prints`)
    const file = join(project, `example-${i + 1}.js`)
    writeFileSync(file, here(code))
    const { stdout, stderr } = await run(process.execPath, [file], { cwd: project, timeout: LIMIT_MS })
    const form = output.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replaceAll('…', '\\S+')
    assert.match(stdout, new RegExp(`^${form}$`), `example ${i + 1}:\n${code}`)
    assert.equal(stderr, '')
  }
})

test("the README's job needs only the client, in both languages", async () => {
  for (const name of ['README.md', 'README.pt-BR.md']) {
    const [, job] = /```js\n(.*?)```/s.exec(readFileSync(join(root, name), 'utf8'))!
    assert.equal(await runModule(light, job!), 'sent to ana\n')
  }
})

for (const [name, cwd] of Object.entries({
  'compasso-cluster': fromGit,
  'compasso-client': light,
}))
  test(`require('${name}') gives the library, also if Node cannot require an ES module`, async () => {
    const code = `try { console.log(typeof require('${name}').connect) } catch (error) { console.log(error.message) }`
    const load = async (...flags: string[]): Promise<string> =>
      (await run(process.execPath, [...flags, '--input-type=commonjs', '-e', code], { cwd })).stdout
    assert.equal(await load(), 'function\n')
    assert.equal(await load('--no-experimental-require-module'), 'function\n')
  })

for (const { name, cwd, oldest, dependency } of [
  { name: 'compasso-cluster', cwd: project, oldest: '26.0.0', dependency: 'fastify' },
  { name: 'compasso-client', cwd: light, oldest: '22.14.0', dependency: 'msgpackr' },
])
  test(`${name}, and every package that npm installs with it, supports Node ${oldest}`, async () => {
    const npm = realpathSync((await run('sh', ['-c', 'command -v npm'], { env: shell })).stdout.trim())
    const semver = createRequire(npm)('semver') as { satisfies(version: string, range: string): boolean }
    const lock = readJson(cwd, 'package-lock.json')
    for (const one of [name, dependency]) assert.ok(`node_modules/${one}` in lock.packages, one)
    const packages = Object.entries<{ engines?: { node?: string } }>(lock.packages)
    const refusing = packages.filter(([, { engines }]) => !semver.satisfies(oldest, engines?.node ?? '*'))
    assert.deepEqual(refusing, [])
  })

const WAYS = [
  { way: 'from the file', cwd: project, command: 'npx compasso', links: join(project, 'node_modules', '.bin') },
  { way: 'from git', cwd: fromGit, command: 'npx compasso', links: join(fromGit, 'node_modules', '.bin') },
  { way: 'globally', cwd: elsewhere, command: 'compasso', links: join(prefix, 'bin') },
]

for (const { way, cwd, command, links } of WAYS)
  test(`installed ${way}, it runs a job on its own cluster, gives hints that work, and keeps its data out of git`, async (t) => {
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
    const named = `${help}${out}`.match(/[^\s(]*(docs\/[\w/-]+\.md|\.env\.example)/g) ?? []
    assert.ok(named.length > 1)
    for (const path of named) assert.ok(existsSync(resolve(cwd, path)), `${path} does not exist`)

    const type = async (...words: string[]): Promise<string> =>
      (await run('compasso', words, { cwd, env, timeout: LIMIT_MS })).stdout
    await type('queue', 'set', 'shouts')
    const worker = spawn('compasso', ['work', 'shouts', '--', 'tr', 'a-z', 'A-Z'], { cwd, env, stdio: 'ignore' })
    const result = await type('enqueue', 'shouts', '"hello"', '--wait').finally(() => endProcess(worker, 'SIGTERM'))
    assert.match(result, /HELLO/)

    const page = await fetch(`http://127.0.0.1:${8080 + offset}`, { headers: { accept: 'text/html' } })
    assert.ok((await page.text()).includes(`name="command" content="${encodeURIComponent(command)}"`))
    for (const file of ['main.js', 'all.css', 'icon.svg', 'lib/preact.js', 'lib/serif-normal.woff2'])
      assert.equal((await fetch(`http://127.0.0.1:${8080 + offset}/page/${file}`)).status, 200, file)
    assert.ok(existsSync(join(cwd, 'data', 'keys', 'cluster.json')))
    assert.equal((await run('git', ['status', '--porcelain', 'data'], { cwd })).stdout, '')
  })

test("a server's command line, which ps shows, ends with its name", () => {
  assert.match(readFileSync(`/proc/${cluster.pid('server-1')}/cmdline`, 'utf8'), /server\/main\.js\0server-1\0$/)
})
