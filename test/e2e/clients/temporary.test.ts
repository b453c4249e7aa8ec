/** Tests `startCluster()` of compasso-cluster/testing, and `compasso start --temporary`. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../../src/run/testing/testing.ts'
import { endProcess } from '../../support/child.ts'
import { plainClient } from '../../support/clients/clients.ts'
import { compasso, PROGRAM } from '../../support/clients/command.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const LIMIT_MS = 90_000
const COMMAND = [process.execPath, PROGRAM, 'start', '--temporary']
const ONE_LINE = /^\{"broker":"tcp:\/\/127\.0\.0\.1:\d+","proxy":"tcp:\/\/127\.0\.0\.1:\d+"\}\n$/

/** The command line of a user's test, which has `startCluster` in scope. */
const script = (code: string): string[] => {
  const entry = new URL('../../../src/run/testing/testing.js', import.meta.url)
  return [process.execPath, '--input-type=module', '-e', `import { startCluster } from '${entry}'\n${code}`]
}

type Run = {
  child: ChildProcess
  /** Resolves with the first line of standard output. */
  line(): Promise<string>
  ended(): Promise<{ code: number | null; out: string; errors: string }>
  folders(): string[]
  /** The processes that this program has started, directly or not, and the program itself. */
  pids(): number[]
  clusterPid(): Promise<number>
  leavesNothing(): Promise<void>
}

/** Runs a program with a TMPDIR of its own, by which its processes are recognised too. */
function run(t: TestContext, [program, ...words]: string[], env: Record<string, string> = {}, cwd?: string): Run {
  const tmp = temporaryFolder(t)
  const child = spawn(program!, words, { cwd, env: { ...process.env, TMPDIR: tmp, ...env } })
  t.after(() => endProcess(child))
  const printed = { out: '', errors: '' }
  child.stdout.on('data', (bytes) => (printed.out += bytes))
  child.stderr.on('data', (bytes) => (printed.errors += bytes))
  let isClosed = false
  void once(child, 'close').then(() => (isClosed = true))
  const wait = <T>(condition: () => T, what: string) =>
    waitFor(condition, () => `${what}; printed\n${printed.out}${printed.errors}`, LIMIT_MS)
  const folders = (): string[] => readdirSync(tmp).filter((name) => name.startsWith('compasso'))
  const pids = (): number[] =>
    readdirSync('/proc')
      .map(Number)
      .filter((pid) => readProc(pid, 'environ').includes(`TMPDIR=${tmp}\0`))
  return {
    child,
    folders,
    pids,
    line: () => wait(() => /^.*\n/.exec(printed.out)?.[0], 'a line'),
    ended: () => wait(() => isClosed && { code: child.exitCode, ...printed }, 'the end of the program'),
    clusterPid: () =>
      wait(() => pids().find((pid) => readProc(pid, 'cmdline').endsWith('temporary-cluster\0')), 'the cluster'),
    async leavesNothing() {
      await wait(() => pids().length === 0, 'the end of all processes')
      assert.deepEqual(folders(), [])
    },
  }
}

function readProc(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'latin1')
  } catch {
    return ''
  }
}

test('two clusters at once are separate, and take jobs, schedules, steps and subscriptions at once', async (t) => {
  const start = async (): Promise<{ broker: string; proxy: string }> => {
    const cluster = await startCluster()
    const client = connect(cluster)
    // Unlike the library, this client does not repeat a refused request.
    const plain = plainClient(cluster.broker)
    t.after(async () => {
      plain.close()
      await client.close(0)
      await cluster.stop()
    })
    const requests = {
      'queue.set': { queue: 'orders', timeout_ms: 600_000, workflow: true },
      enqueue: { channel: 'orders', payload: 20, priority: 1, dedupe: 'first' },
      'schedule.set': { schedule: 'weekly', channel: 'orders', payload: 0, every_ms: 604_800_000 },
    }
    for (const [service, data] of Object.entries(requests)) {
      const reply = await plain.ask(service, data)
      assert.equal(reply.status, 'OK', JSON.stringify(reply))
    }
    const doubles = client.queue<number, number>('doubles')
    await doubles.set()
    doubles.work(({ payload }) => 2 * payload)
    client.workflow<number>('orders').work((job) => job.step('double', doubles, job.payload + 1))
    const { n } = await client.call('queue.job', { queue: 'orders', dedupe: 'first' })
    assert.equal(await client.result('orders', n), 42)

    await client.call('login', { user: 'ana' })
    await client.call('channel', { channel: 'samba' })
    const subscription = client.subscribe('samba', { signal: AbortSignal.timeout(LIMIT_MS) })
    await subscription.ready
    await client.call('publish', { user: 'ana', channel: 'samba', message: 'oi' })
    assert.equal((await subscription[Symbol.asyncIterator]().next()).value?.message, 'oi')
    return cluster
  }
  const clusters = await Promise.all([start(), start()])
  assert.equal(new Set(clusters.flatMap(({ broker, proxy }) => [broker, proxy])).size, 4)
})

test("it ignores the developer's settings, prints nothing, and is gone after any number of stops", async (t) => {
  const project = temporaryFolder(t)
  mkdirSync(join(project, 'data'))
  writeFileSync(join(project, '.env'), 'REQUEST_TIMEOUT_MS=wrong\n')
  writeFileSync(join(project, 'setup.cjs'), '')
  const env = {
    DATA_DIR: join(project, 'data'),
    KEYS_DIR: join(project, 'data', 'keys'),
    KEY_FILE: 'missing.key',
    ACCESS: 'keys',
    LOG_URL: 'wrong',
    PORT_OFFSET: 'wrong',
    HOLD_RULES: '1',
    NODE_OPTIONS: '--require ./setup.cjs',
  }
  const code = `import { readdirSync } from 'node:fs'
    const cluster = await startCluster()
    console.log(readdirSync(process.env.TMPDIR).length)
    await Promise.all([cluster.stop(), cluster.stop()])
    console.log(readdirSync(process.env.TMPDIR).length)
    await cluster.stop()`
  const program = run(t, script(code), env, project)
  assert.deepEqual(await program.ended(), { code: 0, out: '1\n0\n', errors: '' })
  assert.deepEqual(program.pids(), [])
  assert.deepEqual(readdirSync(project, { recursive: true }).sort(), ['.env', 'data', 'setup.cjs'])
})

test('a program that forgets to stop its cluster ends, and leaves nothing', async (t) => {
  const program = run(t, script('await startCluster()'))
  assert.deepEqual(await program.ended(), { code: 0, out: '', errors: '' })
  await program.leavesNothing()
})

test('a program that is killed while its cluster starts leaves nothing', async (t) => {
  const program = run(t, script('await startCluster(); setInterval(() => {}, 1000)'))
  await program.clusterPid()
  program.child.kill('SIGKILL')
  await program.leavesNothing()
})

test('a start that fails says why', async (t) => {
  const code = 'await startCluster().catch((error) => console.log(error.message))'
  const missing = join(temporaryFolder(t), 'missing')
  const { out } = await run(t, script(code), { TMPDIR: missing }).ended()
  assert.ok(out.startsWith(`the temporary cluster could not start: no folder can be made in ${missing} (ENOENT)`), out)

  // The program can make the folder, but the cluster cannot write a byte.
  const limited = run(t, ['sh', '-c', 'ulimit -f 0; exec "$@"', 'sh', ...script(code)])
  assert.match((await limited.ended()).out, /^the temporary cluster could not start: .*(EFBIG|too large)/s)
  await limited.leavesNothing()
})

test('a cluster that dies says so, and can still be stopped', async (t) => {
  const code = `const cluster = await startCluster()
    console.log('ready')
    process.stdin.on('end', cluster.stop).resume()`
  const program = run(t, script(code))
  await program.line()
  process.kill(await program.clusterPid(), 'SIGKILL')
  await waitFor(() => program.folders().length === 0, 'the removal of the folder')
  program.child.stdin!.end()
  const errors = 'compasso: the temporary cluster has ended: its process got SIGKILL\n'
  assert.deepEqual(await program.ended(), { code: 0, out: 'ready\n', errors })
})

for (const signal of ['SIGTERM', 'SIGINT', 'SIGKILL'] as const)
  test(`start --temporary prints only its addresses, and leaves nothing after ${signal}`, async (t) => {
    const command = run(t, COMMAND, { PORT_OFFSET: 'wrong', ACCESS: 'keys' })
    const client = connect(JSON.parse(await command.line()))
    t.after(() => client.close(0))
    await client.queue('orders').set()
    assert.equal(command.folders().length, 1)
    command.child.kill(signal)
    const { code, out, errors } = await command.ended()
    assert.match(out, ONE_LINE)
    assert.deepEqual([code, errors], [signal === 'SIGKILL' ? null : 0, ''])
    await command.leavesNothing()
  })

const quoted = COMMAND.map((word) => `'${word}'`).join(' ')
for (const [how, line] of Object.entries({ directly: quoted, 'through npx': `npx --offline -c "${quoted}"` }))
  test(`start --temporary, run ${how}, ends when its caller is killed`, async (t) => {
    const caller = run(t, ['sh', '-c', `${line} & wait`])
    assert.match(await caller.line(), ONE_LINE)
    caller.child.kill('SIGKILL')
    await caller.leavesNothing()
  })

test('start --temporary exits with 1 if its cluster dies', async (t) => {
  const command = run(t, COMMAND)
  await command.line()
  process.kill(await command.clusterPid(), 'SIGKILL')
  const { code, errors } = await command.ended()
  assert.deepEqual([code, errors], [1, 'compasso: the temporary cluster has ended: its process got SIGKILL\n'])
  await command.leavesNothing()
})

test('start --temporary refuses more servers, and bots', async () => {
  const ends = await Promise.all(['--servers', '--bots'].map((flag) => compasso(['start', '--temporary', flag, '3'])))
  assert.deepEqual(ends, [
    { code: 2, out: '', errors: 'compasso: --temporary starts one server, so leave out --servers\n' },
    { code: 2, out: '', errors: 'compasso: --temporary starts no bots, so leave out --bots\n' },
  ])
})
