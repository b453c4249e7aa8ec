/** RPC workers on a real cluster with two brokers: in Python, with the library, and as a command. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Dealer } from 'zeromq'
import { CallError, type Client, connect, type Data } from '../../../src/client/client.ts'
import type { Envelope } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { PORTS } from '../../../src/protocol/ports.ts'
import { plainClient } from '../../support/clients/clients.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { runPython, startPython } from '../../support/clients/python.ts'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { healthProbe, repeatIfStalled } from '../../support/stalls.ts'
import { freePorts, local, pythonIsMissing, type Running, startRole } from '../processes/broker-harness.ts'

const skip = pythonIsMissing()
const TAB = join(import.meta.dirname, '..', '..', '..', 'src', 'cli', 'tab.js')
const JSON_TYPE = { 'content-type': 'application/json' }
const PATIENT = { deadlineMs: 60_000 }
let cluster: Cluster
let second: Running
let brokers: string[]
let client: Client

before(async () => {
  const [front, back] = (await freePorts(2)) as [number, number]
  second = startRole('broker', { BROKER_PORT: front, BROKER_BACK_PORT: back })
  const portOffset = await freeOffset({ REPLICAS: '1' })
  const env = { BROKER_BACK_URL: [local(PORTS.brokerBack + portOffset), local(back)].join(',') }
  cluster = await startCluster({ servers: 1, portOffset, env })
  await cluster.ready
  brokers = [cluster.config.brokerUrls[0]!, local(front)]
  client = connect({ broker: brokers[0]! })
})
after(async () => {
  await client?.close(0)
  second?.child.kill('SIGKILL')
  await cluster?.stop()
})

function connectTo(t: TestContext, broker: string | string[]): Client {
  const other = connect({ broker })
  t.after(() => other.close(0))
  return other
}

const workersOf = async (name: string, asker = client): Promise<number | undefined> =>
  (await asker.call('services', {}, PATIENT)).services.find((one) => one.name === name)?.workers
const hasWorkers = (name: string, count: number, asker = client): Promise<true> =>
  waitFor(async () => (await workersOf(name, asker)) === count, `${count} workers of ${name}`)
const linesFor = (name: string): Data[] =>
  readFileSync(join(cluster.dataDir, 'server-1', 'services.jsonl'), 'utf8')
    .split('\n')
    .filter((line) => line.includes(`"name":"${name}"`))
    .map((line) => JSON.parse(line))
const settings = (): Record<string, string> => ({ PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir })
const gateway = (): string => `http://127.0.0.1:${cluster.config.httpPort}`

async function rpc(method: string, params: unknown): Promise<{ result?: Data; error?: { data: Data } }> {
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
  const response = await fetch(`${gateway()}/rpc`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  })
  return response.json() as never
}

/** Takes as many seconds for a call as the call says. It speaks MessagePack or JSON. */
const SLEEPER = `
import json, os, sys, time, msgpack, zmq
pack, unpack = (msgpack.packb, msgpack.unpackb) if sys.argv[2] == "msgpack" else (lambda v: json.dumps(v).encode(), json.loads)
socket = zmq.Context().socket(zmq.REQ)
socket.connect(sys.argv[1])
answer = {}
while True:
    socket.send(pack({"service": "serve", "data": {"name": "sleep", "wait_ms": 20000, **answer}}))
    got = unpack(socket.recv())["data"]
    answer = {}
    if "call" in got:
        print("running", got["request"]["what"])
        time.sleep(got["request"]["seconds"])
        answer = {"call": got["call"], "reply": {"pid": os.getpid(), "seconds": got["request"]["seconds"]}}
`

const CALLER = `
import sys, msgpack, zmq
socket = zmq.Context().socket(zmq.REQ)
socket.connect(sys.argv[1])
nap = {"service": "sleep", "data": {"what": "nap", "seconds": 0.0}}
socket.send(msgpack.packb([{"service": "sum", "data": {"a": 1, "b": 2}}, nap, nap, {"service": "serve", "data": {"name": "x"}}]))
print([one["data"].get("seconds", one["data"].get("result", one["data"].get("code"))) for one in msgpack.unpackb(socket.recv())])
`

test('Python workers: a slow call runs once, and that of a killed worker goes to the other', { skip }, async (t) => {
  const workers = ['msgpack', 'json'].map((format) => startPython('the worker', [brokers[0]!, format], SLEEPER))
  for (const worker of workers) t.after(worker.end)
  const runs = (what: string): number =>
    workers.flatMap(({ lines }) => lines).filter((line) => line === `running ${what}`).length
  await hasWorkers('sleep', 2)
  assert.equal((await runPython(['-c', CALLER, brokers[0]!])).stdout, "[3, 0.0, 0.0, 'bad_request']\n")
  await client.call('sleep', { what: 'slow', seconds: 2 }, PATIENT)
  assert.equal(runs('slow'), 1)

  const reply = client.call('sleep', { what: 'cut', seconds: 2 }, PATIENT)
  const first = await waitFor(() => workers.find(({ lines }) => lines.includes('running cut')), 'the call to begin')
  first.end()
  assert.equal((await reply).pid, workers.find((one) => one !== first)!.child.pid)
  assert.equal(runs('cut'), 2)
})

test('the example in Python answers, and refuses a request without its field', { skip }, async (t) => {
  t.after(startPython('serve.py', ['--broker', brokers[0]!]).end)
  await hasWorkers('shout', 1)
  assert.equal((await client.call('shout', { text: 'olá' }, PATIENT)).text, 'OLÁ')
  await assert.rejects(client.call('shout', {}, PATIENT), { code: 'bad_request' })
})

test('a worker serves both brokers within its concurrency, and a slow call does not move to the other', async (t) => {
  const runs: unknown[] = []
  let [running, most] = [0, 0]
  connectTo(t, brokers).serve<{ ms: number }>('wait', { concurrency: 2 }, async ({ ms }, { id }) => {
    runs.push(id)
    most = Math.max(most, ++running)
    await sleep(ms)
    running--
    return id
  })
  const callers = brokers.map((broker) => connectTo(t, broker))
  for (const caller of callers) await hasWorkers('wait', 1, caller)
  const ids = Array.from({ length: 12 }, (_, i) => `call ${i}`)
  const replies = await Promise.all(ids.map((id, i) => callers[i % 2]!.call('wait', { ms: 50 }, { id, ...PATIENT })))
  assert.deepEqual([replies.map(({ result }) => result), runs.length, most], [ids, 12, 2])

  // A client rightly leaves a broker that stalls. unit/client/calls-retry has the exact times.
  let attempts = 0
  await repeatIfStalled([healthProbe(cluster.healthUrl('broker'))], async () => {
    const id = `slow ${++attempts}`
    const caller = connectTo(t, brokers)
    await caller.call('wait', { ms: 0 }, PATIENT)
    await caller.call('wait', { ms: 1500 }, { id, ...PATIENT })
    assert.equal(runs.filter((one) => one === id).length, 1)
  })
})

const STAYING = `
import sys, compasso
try:
    compasso.Client(sys.argv[1:]).call("endless", deadline_ms=14_000)
except compasso.CallError as error:
    print(error.reason)
`

test('the Python client stays with the broker whose worker has its call', { skip: packageIsMissing() }, async (t) => {
  let runs = 0
  connectTo(t, brokers).serve('endless', { concurrency: 2 }, () => new Promise(() => runs++))
  for (const broker of brokers) await hasWorkers('endless', 1, connectTo(t, broker))
  const { stdout } = await promisify(execFile)(PYTHON, ['-c', STAYING, ...brokers], { env: PYTHON_ENV })
  assert.deepEqual([stdout, runs], ['call_running\n', 1])
})

test('a reason reaches the caller in a batch, after a repeated id, and through the gateway', async (t) => {
  const plain = plainClient(brokers[0]!)
  t.after(plain.close)
  assert.equal((await plain.ask('queue.take', { queue: 'none' })).reason, 'unknown_queue')
  assert.equal((await rpc('queue.take', { queue: 'none' })).error?.data.reason, 'unknown_queue')
  const body = JSON.stringify({ user: 'nobody', password: 'not the password' })
  const login = await fetch(`${gateway()}/session`, { method: 'POST', headers: JSON_TYPE, body })
  assert.equal(((await login.json()) as Data).reason, 'wrong_password')

  // The libraries would find the reason in the sentence too, so this reads the replies themselves.
  const socket = new Dealer({ linger: 0 })
  t.after(() => socket.close())
  socket.connect(brokers[0]!)
  await client.call('queue.set', { queue: 'short' })
  // Both are accepted before either is applied, so only the code of the second refusal is stored for its id.
  const batch = ['a', 'b'].map((id) => ({ service: 'queue.delete', id: `delete-${id}`, data: { queue: 'short' } }))
  for (const attempt of ['first', 'repeated']) {
    await socket.send(['', encode(batch)])
    const replies = decode((await socket.receive())[1]!) as Envelope[]
    assert.deepEqual(
      replies.map(({ data }) => data.reason),
      [undefined, 'unknown_queue'],
      attempt,
    )
  }
})

test("a handler's errors reach the caller with a code, and a stop lets the running call finish", async (t) => {
  let release: ((reply: Data) => void) | undefined
  const serving = connectTo(t, brokers[0]!).serve('moody', { concurrency: 3 }, ({ how }) => {
    if (how === 'throw') throw new Error('it broke\nat line 1')
    if (how === 'refuse') throw new CallError('too_dark', 'no light', false)
    if (how === 'large') return 'x'.repeat(2 << 20)
    return new Promise((resolve) => {
      release = resolve
    })
  })
  await serving.ready
  await assert.rejects(client.call('moody', { how: 'throw' }), { code: 'internal', description: 'it broke' })
  await assert.rejects(client.call('moody', { how: 'refuse' }), { code: 'too_dark', retriable: false })
  await assert.rejects(client.call('moody', { how: 'large' }), { code: 'too_large' })
  const reply = client.call('moody', {}, PATIENT)
  await waitFor(() => release, 'the call to begin')
  const stopped = serving.stop(60_000)
  await hasWorkers('moody', 0)
  release!({ done: true })
  assert.equal((await reply).done, true)
  await stopped
})

test('a worker may have the name of a later built-in service, which the tools still reach', async (t) => {
  const names = ['routes', 'routes.set', 'listener', 'listener.hold', 'channel.delete', 'queue.purge']
  const own = connectTo(t, brokers[0]!)
  const schema = { properties: { city: { type: 'string' } } }
  const env = { DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) }
  for (const name of [...names, 'schedules', 'schedule.set', 'schedule.delete']) {
    await own.serve(name, { schema }, ({ city }) => ({ city })).ready
    assert.equal((await client.call(name, { city: 'Recife' })).city, 'Recife')
  }
  assert.equal((await rpc('routes', ['Natal'])).result?.city, 'Natal')
  assert.match((await compasso(['call', 'routes', 'city=Belém'], env)).out, /Belém/)

  const queue = client.queue('timetable')
  await queue.set()
  await queue.schedule('new year', { cron: '@yearly' }, 1)
  assert.match((await compasso(['schedules'], env)).out, /new year/)
  await queue.unschedule('new year')
  assert.deepEqual((await rpc('compasso:schedules', {})).result?.schedules, [])
  const job = await queue.add(1)
  await queue.purge()
  await assert.rejects(job.result(), { code: 'job_dropped' })

  await own.close()
  await hasWorkers('schedules', 0)
  assert.deepEqual((await client.call('schedules', {})).schedules, [])
  const retry = new AbortController()
  const options = { signal: retry.signal, onRetry: (refusal: CallError) => retry.abort(refusal) }
  await assert.rejects(client.call('schedules' as string, { city: 'Recife' }, options), { reason: 'no_worker' })
})

test("the servers' own names and bad descriptions are refused, and so is serve at the gateway", async () => {
  for (const name of ['publish', 'soma', 'online', 'serve'])
    await assert.rejects(client.serve(name, {}, () => {}).ready, { code: 'reserved_name' })
  const describing = (options: Data): Promise<void> => client.serve('bad', options, () => {}).ready
  await assert.rejects(describing({ summary: 'x'.repeat(257) }), { code: 'bad_request' })
  await assert.rejects(describing({ schema: { title: 'x'.repeat(16 * 1024 - 11) } }), { code: 'too_large' })
  await assert.rejects(describing({ schema: { default: Buffer.of(255) } }), { code: 'bad_request' })
  assert.throws(() => client.serve('Bad Name', {}, () => {}), TypeError)
  assert.match(String((await rpc('serve', { name: 'bad' })).error?.data.description), /connection of its own/)
  await assert.rejects(client.call('bad', {}), { code: 'unknown_service' })
})

test('a command is a service for call, status, the gateway and the metrics', async (t) => {
  const properties = { width: { type: 'integer' }, odd: { anyOf: 5, items: null } }
  const schema = JSON.stringify({ properties, required: ['width'], additionalProperties: false })
  const script =
    'read line; case $line in *unlucky*) echo unlucky >&2; exit 3;; *words*) echo plain text;; *) echo "$line";; esac'
  const words = ['serve', 'mirror', '--summary', 'Says it \u001b[2Jback.', '--schema', schema, '--', 'sh', '-c', script]
  const worker = startCommand(words, settings())
  t.after(() => worker.child.kill('SIGKILL'))
  await worker.printed('serving mirror')
  // The gateway gives its last list if the cluster is slow.
  const method = await waitFor(async () => {
    const { methods } = (await (await fetch(`${gateway()}/openrpc.json`)).json()) as { methods: Data[] }
    return methods.find(({ name }) => name === 'mirror')
  }, 'the method')
  assert.equal(method['x-workers'], 1)
  assert.equal((await rpc('mirror', [80])).result?.width, 80)
  assert.equal((await client.call('mirror', { odd: 'words' })).result, 'plain text')
  await assert.rejects(client.call('mirror', { odd: 'unlucky' }), { description: 'sh ended with exit code 3: unlucky' })

  const run = (...given: string[]) => compasso(given, settings())
  assert.equal(JSON.parse((await run('call', 'mirror', '80', '--json')).out).width, 80)
  assert.match((await run('call', 'mirror', 'widht=80')).errors, /there is no field widht; did you mean width\?/)
  assert.match((await run('call', 'mirror')).errors, /the field width is missing/)
  const listed = (await run('call')).out
  assert.ok(/mirror +<width> \[odd\] +Says it/.test(listed) && !listed.includes('\u001b'), listed)
  assert.equal(execFileSync(process.execPath, [TAB, 'call', 'mirror', 'w'], { env: settings() }).toString(), 'width=\n')
  assert.match((await run('status')).out, /^workers by name: .*mirror 1/m)
  assert.match(await (await fetch(`${gateway()}/metrics`)).text(), /^compasso_workers\{.*name="mirror".*\} 1$/m)
  assert.match((await run('serve', 'typo', '--', './no-such-file')).errors, /there is no file "\.\/no-such-file"/)

  worker.child.kill('SIGTERM')
  assert.equal((await worker.ended).code, 143)
  await hasWorkers('mirror', 0)
})

test("a worker acts as its caller, also through a second worker, but cannot take the caller's account", async (t) => {
  const user = 'rita'
  const { token: full } = await client.call('login', { user, password: 'a long password' }, PATIENT)
  const worker = connectTo(t, brokers[0]!)
  await worker.serve('inner', {}, ({ token }) => ({ token })).ready
  await worker.serve('outer', {}, ({ token }) => worker.call('inner', { user, token }, PATIENT)).ready
  const token = (await client.call('outer', { user, token: full }, PATIENT)).token as string
  assert.equal((await rpc('inner', { user, token: full })).result?.token, token)
  const call = (service: string, more: Data = {}) => worker.call(service, { user, token, ...more }, PATIENT)

  await assert.rejects(call('account.erase'), { code: 'unauthorised', description: /given to a worker/ })
  for (const change of [{ new_password: 'another password' }, { release: true }])
    await assert.rejects(call('login', change), { code: 'unauthorised' })
  assert.equal((await call('login')).token, undefined)

  await call('message', { src: user, dst: user, message: 'a private note' })
  assert.match(JSON.stringify(await call('history')), /a private note/)
  const session = await fetch(`${gateway()}/session`, { headers: { authorization: `Bearer ${token}` } })
  assert.deepEqual(await session.json(), { user: null, required: false })
})

test('after a restart of broker and server, a worker is back, and a name without one is still known', async (t) => {
  const serveAs = (name: string, schema: Data) =>
    connectTo(t, brokers[0]!).serve(name, { summary: 'Same.', schema }, () => name)
  await serveAs('stays', { a: 1, b: 2 }).ready
  await serveAs('stays', { b: 2, a: 1 }).ready
  const leaving = serveAs('leaves', {})
  await leaving.ready
  await leaving.stop()
  const starts = ['broker', 'server-1'].map((name) => [name, cluster.starts(name)] as const)
  for (const [name] of starts) cluster.kill(name)
  for (const [name, count] of starts) await cluster.back(name, count)
  assert.equal((await client.call('stays', {}, PATIENT)).result, 'stays')
  await hasWorkers('stays', 2)
  const refusal = await new Promise<CallError>((onRetry, reject) =>
    client.call('leaves', {}, { onRetry }).catch(reject),
  )
  assert.deepEqual([refusal.code, refusal.description], ['unavailable', 'no worker for leaves'])
  assert.equal(linesFor('stays').length, 1)
})
