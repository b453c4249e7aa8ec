/** The commands of `work` and `serve` live and die with their jobs and calls. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { after, before, describe, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { type Client, connect } from '../../../src/client/client.ts'
import { compasso, PROGRAM, startCommand } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { hasEnded, isAlive, pidOf, writeScript } from '../../support/scripts.ts'
import { pythonIsMissing } from '../processes/broker-harness.ts'

const PATIENT = { deadlineMs: 60_000 }
const STUBBORN = `trap '' TERM; read line; echo $$ >$0.pid; exec sleep 100`
/** Runs a worker in a terminal, closes that during the first job, and prints the exit code. */
const IN_TERMINAL = `
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0: os.execv(sys.argv[1], sys.argv[1:])
seen = b""
while b"begins" not in seen: seen += os.read(terminal, 1000)
os.close(terminal)
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`
let cluster: Cluster
let client: Client
let env: Record<string, string>

before(async () => {
  cluster = await startCluster({ servers: 1, bots: 0 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  env = { PORT_OFFSET: String(cluster.portOffset) }
})
after(async () => {
  await client?.close(0)
  await cluster?.stop()
})

const setQueue = (queue: string, attempts = 1) => client.call('queue.set', { queue, attempts, backoff_ms: 0 }, PATIENT)

/** Makes a queue with one job. @returns a function that reads the job */
async function addJob(queue: string, attempts = 1) {
  await setQueue(queue, attempts)
  const { n } = await client.call('enqueue', { channel: queue, payload: 1 }, PATIENT)
  return () => client.call('queue.job', { queue, n }, PATIENT)
}

function start(t: TestContext, ...words: string[]) {
  const worker = startCommand(words, env)
  t.after(() => worker.child.kill('SIGKILL'))
  return worker
}

describe('a worker of the command line', { concurrency: 3 }, () => {
  test('ends a command whose caller has given up, and takes the next call', async (t) => {
    const script = writeScript(t, 'if grep -q hang; then echo $$ >$0.pid; exec sleep 100; fi; echo fine')
    const worker = start(t, 'serve', 'hanging', '--', script)
    await worker.printed('serving hanging')
    const ending = new AbortController()
    client.call('hanging', { hang: true }, { signal: ending.signal }).catch(() => {})
    const pid = await pidOf(t, script)
    ending.abort()
    assert.equal((await client.call('hanging', {}, PATIENT)).result, 'fine')
    await worker.printed('no caller waits')
    await hasEnded(pid)
  })

  test('takes its commands along when its group is killed', async (t) => {
    await addJob('killed')
    const script = writeScript(t, STUBBORN)
    const command = process.platform === 'linux' ? ['sh', '-c', 'timeout 100 $0; :', script] : [script]
    const options = { env: { ...process.env, ...env }, detached: true, stdio: 'ignore' } as const
    const worker = spawn(process.execPath, [PROGRAM, 'work', 'killed', '--', ...command], options)
    t.after(() => worker.kill('SIGKILL'))
    const pid = await pidOf(t, script)
    process.kill(-worker.pid!, 'SIGKILL')
    await hasEnded(pid)
  })

  test('takes two signals at once for one, and says that it finishes its job', async (t) => {
    const read = await addJob('twice')
    const script = writeScript(t, 'echo $$ >$0.pid; until [ -e $0.go ]; do sleep 0.1; done; echo whole')
    const worker = start(t, 'work', 'twice', '--', script)
    await pidOf(t, script)
    for (const signal of ['SIGSTOP', 'SIGINT', 'SIGTERM', 'SIGCONT'] as const) worker.child.kill(signal)
    await worker.printed('stopping after 1 running job')
    writeFileSync(`${script}.go`, '')
    await worker.ended
    assert.equal((await read()).result, 'whole')
  })

  test('ends its command after a later signal, and only then gives the job back', async (t) => {
    const read = await addJob('hurried')
    const script = writeScript(t, STUBBORN)
    const worker = start(t, 'work', 'hurried', '--', script)
    const pid = await pidOf(t, script)
    await waitFor(async () => {
      if (!worker.errors().includes('giving back')) worker.child.kill('SIGINT')
      return (await read()).state === 'waiting'
    }, 'the job')
    assert.deepEqual([isAlive(pid), (await worker.ended).code], [false, 130])
  })

  test('outlives SIGHUP if it has no terminal', async (t) => {
    await setQueue('nohup')
    const worker = start(t, 'work', 'nohup', '--', 'cat')
    await worker.printed('waiting for jobs')
    worker.child.kill('SIGHUP')
    await addJob('nohup')
    await worker.printed('has ended well')
    worker.child.kill('SIGTERM')
    assert.equal((await worker.ended).code, 143)
  })

  test('finishes its job and ends when its terminal is closed', { skip: pythonIsMissing() }, async (t) => {
    const read = await addJob('closed')
    const script = writeScript(t, 'for i in 1 2 3; do sleep 0.4; echo . >&2; done; echo whole')
    const words = ['-c', IN_TERMINAL, process.execPath, PROGRAM, 'work', 'closed', '--', script]
    const { stdout } = await promisify(execFile)('python3', words, { env: { ...process.env, ...env }, timeout: 90_000 })
    // A write to the terminal may fail before the signal arrives.
    assert.match(stdout, /^(129|1)\n$/)
    assert.equal((await read()).result, 'whole')
  })

  test('finishes its job if nobody reads its output any more', async (t) => {
    const read = await addJob('unread')
    const worker = start(t, 'work', 'unread', '--', writeScript(t, 'for i in 1 2 3; do sleep 0.4; echo . >&2; done'))
    await worker.printed('begins')
    worker.child.stderr!.destroy()
    await waitFor(async () => (await read()).state === 'done', 'the job')
  })

  test('refuses a script with CRLF', async (t) => {
    const worker = start(t, 'serve', 'crlf', '--', writeScript(t, '#!/bin/sh\r\ncat\r\n'))
    await worker.printed('line ends')
    assert.equal((await worker.ended).code, 2)
  })

  test('stops when its program is gone, and neither job nor call pays for that', async (t) => {
    await setQueue('gone')
    const script = writeScript(t, 'cat')
    const workers = ['work', 'serve'].map((verb) => start(t, verb, 'gone', '--', script))
    for (const worker of workers) await worker.printed(/waiting for jobs|serving/)
    rmSync(script)
    const read = await addJob('gone')
    const reply = client.call('gone', {}, PATIENT).catch(String)
    for (const worker of workers) {
      await worker.printed('there is no file')
      assert.equal((await worker.ended).code, 1)
    }
    await waitFor(async () => (await read()).state === 'waiting', 'the job')
    assert.equal((await read()).attempt, 0)
    client.serve('gone', {}, () => 'from another')
    assert.match(JSON.stringify(await reply), /from another/)
  })

  test('runs a command once whose output is too large together with its follow-up', async (t) => {
    const read = await addJob('large', 3)
    await setQueue('next')
    const worker = start(t, 'work', 'large', '--send', 'next', '--', 'sh', '-c', "printf '%262000s' x")
    await waitFor(async () => (await read()).state === 'dead', 'the job')
    assert.equal((await read()).attempt, 1)
    await worker.printed('is dead')
  })

  test('a queue is emptied beyond the jobs in memory, and is deleted without a warning', async () => {
    const queue = 'flooded'
    await addJob(queue)
    await client.call('queue.take', { queue }, PATIENT)
    await client.call('queue.set', { queue, paused: true }, PATIENT)
    const add = () => client.call('enqueue', { channel: queue, payload: 1 }, PATIENT)
    for (let i = 0; i < 12; i++) await Promise.all(Array.from({ length: 1000 }, add))
    assert.match((await compasso(['queue', 'empty', queue], env)).errors, /12001 open jobs, so nothing was dropped/)
    assert.equal((await compasso(['queue', 'empty', queue, '--yes'], env)).out, '12001 jobs will not run\n')
    const { code, errors } = await compasso(['queue', 'delete', queue], env)
    assert.deepEqual([code, errors], [0, ''])
    await client.call('queue.set', { queue }, PATIENT)
    const { n } = await add()
    const { jobs } = await client.call('queue.take', { queue, wait_ms: 20_000 }, PATIENT)
    assert.equal(jobs[0]!.n, n, 'the queue that is made again has only the new job')
  })
})

test('a worker says once that the cluster is away', async (t) => {
  await setQueue('away')
  const worker = start(t, 'work', 'away', '--', 'cat')
  await worker.printed('waiting for jobs')
  await client.close(0)
  await cluster.stop()
  await worker.printed(/cluster.*answer/)
  assert.equal(worker.errors().match(/cluster.*answer/g)!.length, 1)
})
