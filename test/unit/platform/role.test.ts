import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { seemingly } from '../../support/cluster/container.ts'
import { testKeysDir } from '../../support/cluster/keys.ts'

const roleModule = new URL('../../../src/platform/process/role.js', import.meta.url).href

type Run = { child: ChildProcess; records: Record<string, unknown>[]; errors: string[]; closed: Promise<number | null> }

/** A process whose role does what the script says; `context` and `StartError` are there for it. */
function run(script: string, env: Record<string, string> = {}, ipc = false): Run {
  const program = `
    const { runRole } = await import(process.argv[1])
    const { StartError } = await import(new URL('../base/start-error.js', process.argv[1]))
    runRole('broker', async (context) => { ${script} })`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program, roleModule], {
    env: { ...process.env, HEALTH_PORT: '0', KEYS_DIR: testKeysDir(), LOG_FORMAT: 'json', ...env },
    stdio: ['ignore', 'pipe', 'pipe', ...(ipc ? ['ipc' as const] : [])],
  })
  const records: Record<string, unknown>[] = []
  const errors: string[] = []
  createInterface({ input: child.stdout! }).on('line', (line) => records.push(JSON.parse(line)))
  createInterface({ input: child.stderr! }).on('line', (line) => errors.push(line))
  // 'close' comes once all output is read, but not at all where this side ends the channel.
  const closed = once(child, ipc ? 'exit' : 'close').then(([code]) => code)
  return { child, records, errors, closed }
}

const messages = (started: Run): unknown[] => started.records.map(({ msg }) => msg)

for (const signal of ['SIGTERM', 'SIGINT'] as const)
  test(`${signal} stops all parts in reverse order and exits with 0; a second signal has no effect`, async () => {
    const started = run(`
      context.onStop(() => context.logger.info('first'))
      context.onStop(async () => { await new Promise((done) => setTimeout(done, 200)); context.logger.info('second') })
      context.logger.info('up')`)
    await once(started.child.stdout!, 'data')
    started.child.kill(signal)
    started.child.kill(signal)
    assert.equal(await started.closed, 0)
    assert.deepEqual(messages(started), ['up', 'stopping', 'second', 'first'])
  })

test('a process stops when its parent is gone', async () => {
  const started = run(`context.logger.info('up')`, {}, true)
  await once(started.child.stdout!, 'data')
  started.child.disconnect()
  assert.equal(await started.closed, 0)
})

test('a process stops if its parent was gone before it started', async () => {
  const orphan = new URL('../../support/programs/orphan.js', import.meta.url)
  const started = run('process.exit(7)', { NODE_OPTIONS: `--import=${orphan}` }, true)
  assert.equal(await started.closed, 0)
})

test('a failing stopper is logged, the others still run, and the exit code is 1', async () => {
  const started = run(`
    context.onStop(() => context.logger.info('first'))
    context.onStop(() => { throw new Error('no') })
    context.logger.info('up')`)
  await once(started.child.stdout!, 'data')
  started.child.kill('SIGTERM')
  assert.equal(await started.closed, 1)
  assert.deepEqual(messages(started), ['up', 'stopping', 'an error while stopping', 'first'])
})

test('an invalid variable is reported in one line with exit code 1', async () => {
  const started = run('', { REPLICAS: '0' })
  assert.equal(await started.closed, 1)
  assert.deepEqual(started.errors, ['REPLICAS must be a whole number from 1 to 99, got "0"'])
  assert.deepEqual(started.records, [])
})

for (const [what, script] of [
  ['a StartError', `throw new StartError('the data is corrupt')`],
  ['fatal', `context.fatal('the data is corrupt')`],
] as const)
  test(`${what} logs one record without a stack and exits with 1`, async () => {
    const started = run(script)
    assert.equal(await started.closed, 1)
    assert.equal(started.records.length, 1)
    assert.equal(started.records[0]!.msg, 'the data is corrupt')
    assert.equal(started.records[0]!.startError, true)
    assert.equal(started.records[0]!.err, undefined)
  })

for (const [what, script] of [
  ['an exception', `setImmediate(() => { throw new Error('boom') })`],
  ['a rejection', `Promise.reject(new Error('boom'))`],
  ['a failing start', `throw new Error('boom')`],
] as const)
  test(`${what} logs one fatal record with its stack and exits with 1`, async () => {
    const started = run(script)
    assert.equal(await started.closed, 1)
    const [record] = started.records
    assert.equal(started.records.length, 1)
    assert.equal(record!.level, 60)
    assert.match((record!.err as { stack: string }).stack, /Error: boom\n/)
  })

test('health answers 503 until ready, then 200 with the detail and the clock; every record has the clock', async () => {
  const port = await freePort()
  const started = run(
    `context.logger.info('up')
     process.on('SIGUSR2', () => { context.setHealth(true, { workers: 2 }); context.setClock(() => 41); context.logger.info('ready') })`,
    { HEALTH_PORT: String(port) },
  )
  const url = `http://127.0.0.1:${port}/healthz`
  await once(started.child.stdout!, 'data')
  const before = await fetch(url)
  assert.equal(before.status, 503)
  assert.deepEqual(await before.json(), { role: 'broker', ready: false, clock: 0 })
  started.child.kill('SIGUSR2')
  await once(started.child.stdout!, 'data')
  const after = await fetch(url)
  assert.equal(after.status, 200)
  assert.deepEqual(await after.json(), { role: 'broker', ready: true, workers: 2, clock: 41 })
  assert.equal((await fetch(`http://127.0.0.1:${port}/etc/passwd`)).status, 404)
  assert.equal((await fetch(url, { method: 'POST' })).status, 404)
  started.child.kill('SIGTERM')
  assert.equal(await started.closed, 0)
  assert.deepEqual(
    started.records.map(({ msg, clock }) => [msg, clock]),
    [
      ['up', 0],
      ['ready', 41],
      ['stopping', 41],
    ],
  )
})

const PLACES = { 'in a container': true, 'on a machine': false }
for (const [place, inContainer] of Object.entries(PLACES))
  test(`listening beyond loopback ${place} logs ${inContainer ? 'no warning' : 'one warning'}`, async () => {
    const env = { ...seemingly(inContainer), ACCESS: 'open' }
    const warnings = async (host: string): Promise<unknown[]> => {
      const started = run(`context.fatal('enough')`, { ...env, BIND_HOST: host })
      await started.closed
      assert.equal(started.records.at(-1)?.msg, 'enough')
      return started.records.filter(({ level }) => level === 40).map(({ msg }) => msg)
    }
    assert.deepEqual(await warnings('127.0.0.1'), [])
    const found = await warnings('0.0.0.0')
    assert.equal(found.length, inContainer ? 0 : 1)
    if (!inContainer)
      assert.match(String(found[0]), /^ACCESS=open lets everybody who reaches 0\.0\.0\.0 read and write/)
  })

test('listening beyond loopback without ACCESS is refused in one line that explains both choices', async () => {
  const started = run(`context.fatal('started')`, { BIND_HOST: '0.0.0.0' })
  assert.equal(await started.closed, 1)
  assert.deepEqual(started.records, [])
  assert.match(started.errors.join('\n'), /^BIND_HOST=0\.0\.0\.0 .* ACCESS=keys \(.*\) or ACCESS=open \(.*\)$/)
})

test('a port in use is reported in one line with its number and a hint', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as { port: number }
  const started = run('', { HEALTH_PORT: String(port) })
  assert.equal(await started.closed, 1)
  assert.deepEqual(messages(started), [
    `address 127.0.0.1:${port} is in use by another process; set that port's variable, such as HEALTH_PORT, or move a whole cluster with PORT_OFFSET=100`,
  ])
  server.close()
})

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as { port: number }
  await new Promise((resolve) => server.close(resolve))
  return port
}
