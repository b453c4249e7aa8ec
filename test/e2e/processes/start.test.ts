/** `npm start`: the whole cluster with bots, and all cases in which it must refuse to start. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { NEWEST_LEVEL, type RulesStatus } from '../../../src/protocol/levels.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { areEqual, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { seemingly } from '../../support/cluster/container.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { publicFilesIn } from '../../support/files.ts'

const project = join(import.meta.dirname, '..', '..', '..', '..')
const root = mkdtempSync(join(tmpdir(), 'compasso-start-'))
after(() => rmSync(root, { recursive: true, force: true }))

type Ended = { code: number | null; out: string; errors: string[] }

/** Runs the launcher until it ends. */
async function launch(args: string[], env: Record<string, string>): Promise<Ended> {
  const launcher = join(project, 'dist', 'src', 'run', 'launcher', 'main.js')
  const child = spawn(process.execPath, [launcher, ...args], { env: { ...process.env, ...env }, timeout: 30_000 })
  let out = ''
  let errors = ''
  child.stdout.on('data', (bytes) => {
    out += bytes
  })
  child.stderr.on('data', (bytes) => {
    errors += bytes
  })
  const [code] = await once(child, 'close')
  return { code, out, errors: errors.split('\n').filter((line) => line !== '') }
}

test('the launcher starts nothing and ends if the process that started it is already gone', async (t) => {
  const cluster = await startCluster({
    asShipped: true,
    servers: 1,
    preload: new URL('../../support/programs/orphan.js', import.meta.url).href,
  })
  t.after(() => cluster.stop())
  await assert.rejects(cluster.ready, /ended before the cluster was ready \(code 0,/)
  assert.equal(cluster.starts('ref'), 0)
})

test('while bots chat, each file is a prefix of the longest copy; after Ctrl-C all are equal', async (t) => {
  const cluster = await startCluster({ asShipped: true, servers: 3, bots: 2 })
  t.after(() => cluster.stop())
  await cluster.ready
  await waitFor(
    () => {
      cluster.assertPrefixes()
      return linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl').length >= 10
    },
    () => `10 publications\n${cluster.log().slice(-4000)}`,
  )
  await cluster.stop({ keepData: true })
  assert.ok(areEqual(cluster.publicFiles()), 'after a clean stop all servers have the same files')
  rmSync(cluster.dataDir, { recursive: true })
})

test('npm start prints when it is ready and where to connect, and Ctrl-C ends it with 0', async (t) => {
  const dataDir = join(root, 'made', 'by-start')
  const offset = await freeOffset({ REPLICAS: '1', BOTS: '0' })
  const child = spawn('npm', ['start', '--', '--servers', '1', '--bots', '0'], {
    cwd: project,
    // A process group of its own: a signal reaches the whole group, like Ctrl-C in a terminal.
    detached: true,
    env: { ...process.env, DATA_DIR: dataDir, PORT_OFFSET: String(offset), NO_COLOR: '1', LOG_FORMAT: '' },
  })
  t.after(() => child.exitCode === null && process.kill(-child.pid!, 'SIGKILL'))
  let out = ''
  child.stdout.on('data', (bytes) => {
    out += bytes
  })
  await waitFor(
    () => out.includes('cluster ready') && out.includes('Ctrl-C'),
    () => `cluster ready\n${out}`,
  )
  assert.match(out, /^\d\d:\d\d:\d\d {2}cluster {3}cluster ready$/m)
  for (const line of out.split('\n').filter((line) => /^\d/.test(line))) assert.ok(line.length <= 100, line)
  assert.match(out, new RegExp(`tcp://127.0.0.1:${5555 + offset}`))
  assert.match(out, new RegExp(`tcp://127.0.0.1:${5558 + offset}`))
  assert.ok(existsSync(join(dataDir, 'server-1')))
  const from = Date.now()
  process.kill(-child.pid!, 'SIGINT')
  const [code] = await once(child, 'close')
  assert.equal(code, 0)
  assert.ok(Date.now() - from < 10_000)
})

test('if the cluster is open to the network, there is one warning for all processes', async (t) => {
  const env = { ...seemingly(false), BIND_HOST: '0.0.0.0', ACCESS: 'open', ADVERTISE_HOST: '127.0.0.1' }
  const cluster = await startCluster({ asShipped: true, servers: 1, env })
  t.after(() => cluster.stop())
  await cluster.ready
  const isWarning = ({ msg }: { msg?: unknown }): boolean => String(msg).startsWith('ACCESS=open lets everybody')
  await waitFor(() => cluster.records().some(isWarning), 'the warning')
  assert.equal(cluster.records().filter(isWarning).length, 1)
})

test('a process that dies is started again; if the launcher dies, all processes end', async (t) => {
  const cluster = await startCluster({ asShipped: true, servers: 1, bots: 1 })
  t.after(() => cluster.killAll())
  await cluster.ready
  for (const name of ['proxy', 'bot-1']) {
    const starts = cluster.starts(name)
    cluster.kill(name)
    await cluster.back(name, starts)
  }
  const ended = cluster.records().filter(({ msg }) => msg === 'ended unexpectedly')
  assert.deepEqual(
    ended.map(({ child, signal }) => [child, signal]),
    [
      ['proxy', 'SIGKILL'],
      ['bot-1', 'SIGKILL'],
    ],
  )
  const names = ['ref', 'broker', 'proxy', 'console', 'server-1', 'bot-1']
  const pids = names.map((name) => cluster.pid(name)!)
  process.kill(cluster.launcherPid, 'SIGKILL')
  const isThere = (pid: number): boolean => existsSync(`/proc/${pid}`)
  await waitFor(() => !pids.some(isThere), 'every process to end after the launcher')
  rmSync(cluster.dataDir, { recursive: true })
})

const file = join(root, 'a-file')
writeFileSync(file, 'text')
const refusals: [what: string, args: string[], env: Record<string, string>, line: RegExp][] = [
  ['an unknown option', ['--server', '3'], {}, /^error: unknown option '--server'$/],
  ['an argument too many', ['3'], {}, /^compasso: put -- before the options: npm start -- --servers 5$/],
  ['no servers', ['--servers', '0'], {}, /^compasso: --servers must be a whole number from 1 to 99, got "0"$/],
  ['an invalid number of bots', ['--bots', 'x'], {}, /^compasso: --bots must be a whole number from 0 to 99, got "x"$/],
  ['REPLICAS=0', [], { REPLICAS: '0' }, /^compasso: REPLICAS must be a whole number from 1 to 99, got "0"$/],
  ['REPLICAS=abc', [], { REPLICAS: 'abc' }, /^compasso: REPLICAS must be .*, got "abc"$/],
  [
    'a data directory that is a file',
    [],
    { DATA_DIR: file },
    /^compasso: data directory .*a-file is a file, not a directory$/,
  ],
  [
    'a data directory below a file',
    [],
    { DATA_DIR: join(file, 'x') },
    /^compasso: data directory .* lies under a file$/,
  ],
]
for (const [what, args, env, line] of refusals)
  test(`${what} is reported in one line, and no file is created`, async () => {
    const dataDir = join(root, 'never-made')
    const ended = await launch(args, { DATA_DIR: dataDir, PORT_OFFSET: String(await freeOffset({})), ...env })
    assert.equal(ended.code, 'DATA_DIR' in env ? 1 : 2)
    assert.equal(ended.out, '')
    assert.equal(ended.errors.length, 1, ended.errors.join('\n'))
    assert.match(ended.errors[0]!, line)
    assert.ok(!existsSync(dataDir))
    assert.equal(readFileSync(file, 'utf8'), 'text')
  })

test('a data directory that is not writable is reported in one line with exit code 1', async (t) => {
  let dataDir = '/proc/compasso'
  if (process.getuid?.() !== 0) {
    dataDir = join(root, 'sealed')
    mkdirSync(dataDir, { mode: 0o500 })
  } else if (process.platform !== 'linux') return t.skip('root may write everywhere')
  const ended = await launch([], { DATA_DIR: dataDir, PORT_OFFSET: String(await freeOffset({})) })
  assert.equal(ended.code, 1)
  assert.equal(ended.errors.length, 1)
  assert.match(
    ended.errors[0]!,
    /^compasso: data directory .* (cannot be read and written by this user|cannot be created)$/,
  )
})

test('options that npm consumed are reported', async () => {
  const hint = ['compasso: put -- before the options: npm start -- --servers 5']
  for (const [args, env] of [
    [['5'], {}],
    [[], { npm_config_servers: '5' }],
  ] as const) {
    const { code, errors } = await launch([...args], env)
    assert.deepEqual([code, errors], [2, hint])
  }
})

test('a cluster stops without an error when the reader of its output is gone', async () => {
  const env = { DATA_DIR: join(root, 'unread'), PORT_OFFSET: String(await freeOffset({ REPLICAS: '1', BOTS: '0' })) }
  const launcher = join(project, 'dist', 'src', 'run', 'launcher', 'main.js')
  const child = spawn(process.execPath, [launcher, '--servers', '1', '--bots', '0'], {
    env: { ...process.env, ...env },
  })
  const errors: Buffer[] = []
  child.stderr.on('data', (bytes: Buffer) => errors.push(bytes))
  child.stdout.once('data', () => child.stdout.destroy())
  const [code] = await once(child, 'close')
  assert.deepEqual([code, Buffer.concat(errors).toString()], [0, ''])
})

test('a port in use is reported, with a hint how to avoid it', async () => {
  const offset = await freeOffset({})
  const server = createServer().listen(5558 + offset, '127.0.0.1')
  await once(server, 'listening')
  const dataDir = join(root, 'never-made')
  const ended = await launch([], { DATA_DIR: dataDir, PORT_OFFSET: String(offset) })
  server.close()
  assert.equal(ended.code, 1)
  assert.deepEqual(ended.errors, [
    `compasso: port ${5558 + offset} (proxy) is in use by another process; PORT_OFFSET=100 moves all ports`,
  ])
  assert.ok(!existsSync(dataDir))
})

test("a taken health port, such as node_exporter's, costs only a warning", async (t) => {
  const env = { DATA_DIR: join(root, 'beside-exporter'), PORT_OFFSET: String(await freeOffset({})), BOTS: '0' }
  const usual = 9100 + Number(env.PORT_OFFSET)
  const exporter = createServer().listen(usual, '127.0.0.1')
  t.after(() => exporter.close())
  await once(exporter, 'listening')
  assert.match((await compasso(['doctor'], env)).out, /✓ ports/)
  const launcher = startCommand(['start', '--servers', '1'], { ...env, LOG_FORMAT: 'pretty' })
  t.after(() => launcher.child.kill() && launcher.ended)
  await launcher.printed(/cluster (is )?ready/)
  const [, port] = new RegExp(`port ${usual} is in use, .* ref are on port (\\d+)`).exec(launcher.out())!
  assert.equal((await fetch(`http://127.0.0.1:${port}/healthz`)).status, 200)
  assert.equal((await compasso(['status'], env)).code, 0)
})

test('a data directory in use by another cluster is refused, and that cluster goes on', async (t) => {
  const cluster = await startCluster({ asShipped: true, servers: 1 })
  t.after(() => cluster.stop())
  await cluster.ready
  const ended = await launch([], { DATA_DIR: cluster.dataDir, PORT_OFFSET: String(await freeOffset({})) })
  assert.equal(ended.code, 1)
  assert.equal(ended.errors.length, 1)
  assert.match(
    ended.errors[0]!,
    /^compasso: data directory .* is in use by another cluster \(pid \d+ on .*\); choose another directory with DATA_DIR/,
  )
  assert.ok(await cluster.isReady('server-1'))
  await cluster.stop()
})

test('a corrupt ref_servers.json is reported in one line with exit code 1, and is not changed', async () => {
  const dataDir = join(root, 'corrupt')
  const path = join(dataDir, 'ref', 'ref_servers.json')
  mkdirSync(join(dataDir, 'ref'), { recursive: true })
  writeFileSync(path, '{"oops": [')
  const ended = await launch(['--servers', '1', '--bots', '0'], {
    DATA_DIR: dataDir,
    PORT_OFFSET: String(await freeOffset({})),
  })
  assert.equal(ended.code, 1)
  assert.equal(ended.errors.length, 1)
  assert.match(ended.errors[0]!, /^compasso: ref: .*ref_servers\.json/)
  assert.equal(readFileSync(path, 'utf8'), '{"oops": [')
  assert.deepEqual(
    readdirSync(join(dataDir, 'ref')).filter((name) => !name.includes('lock')),
    ['ref_servers.json'],
  )
  for (const files of Object.values(publicFilesIn(dataDir)))
    for (const bytes of Object.values(files)) assert.equal(bytes.length, 0)
})

test('a server that starts again no longer holds the rules once HOLD_RULES has left .env', async (t) => {
  const cwd = mkdtempSync(join(root, 'held-'))
  writeFileSync(join(cwd, '.env'), 'HOLD_RULES=1\n')
  const cluster = await startCluster({ servers: 1, cwd })
  t.after(() => cluster.stop())
  await cluster.ready
  const rules = () =>
    cluster.records().findLast(({ msg }) => msg === 'level of rules')?.rules as RulesStatus | undefined
  await waitFor(() => rules()?.holding.length === 1, cluster.log)
  writeFileSync(join(cwd, '.env'), '')
  cluster.kill('server-1', 'SIGTERM')
  await waitFor(() => rules()!.level === NEWEST_LEVEL, cluster.log)
})
