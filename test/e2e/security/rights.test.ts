/** Limited keys as people and programs meet them. rights-table.test.ts goes through all services. */

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { runPython } from '../../support/clients/python.ts'
import { CHECKOUT, packageIsMissing } from '../../support/clients/python-package.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { plantKey } from '../../support/cluster/keys.ts'
import { makeKey } from '../../support/cluster/limited.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const folder = mkdtempSync(join(tmpdir(), 'compasso-rights-'))
const SETTINGS = { ACCESS: 'keys', BROKER_ROUTES: 'mean=5566' }
const PLUGIN = `export const plugin = ({ z, statelessService }) => {
  const service = (name, more) =>
    statelessService({ name, summary: 'Greets.', schema: z.object({ to: z.string() }), answer: () => ({ data: {} }), ...more })
  return { services: [
    service('silent'),
    service('greet', { needs: ({ to }) => ({ send: [to] }) }),
    service('misspelt', { needs: ({ to }) => ({ sned: [to] }) }),
    service('late', { needs: async ({ to }) => ({ send: [to] }) }),
  ] }
}`
const NO_RIGHT = { code: 'unauthorised', reason: 'no_right' }
let cluster: Cluster
let operator: Client

const asOperator = (...words: string[]) =>
  compasso(words, { ...SETTINGS, DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) })

function connectAs(t: TestContext, ...key: [name: string, rights: object | null, serves?: string]): Client {
  const client = connect({ key: makeKey(cluster.config, ...key) })
  t.after(() => client.close(0))
  return client
}

const audited = (event: string): string[] =>
  cluster.records().flatMap(({ audit, msg }) => (audit === event ? String(msg) : []))

before(async () => {
  writeFileSync(join(folder, 'greetings.mjs'), PLUGIN)
  cluster = await startCluster({ env: { ...SETTINGS, SERVICES_DIR: folder } })
  await cluster.ready
  operator = withFreshReads(connect({ key: makeKey(cluster.config, 'operator', null) }))
  for (const queue of ['orders.new', 'payroll', 'orders.paid', 'café', 'emails'])
    await operator.call('queue.set', { queue }, { deadlineMs: 60_000 })
})
after(async () => {
  await operator?.close(0)
  await cluster?.stop()
  rmSync(folder, { recursive: true })
})

test('keys add limits a key, keys list shows that, and keys set changes it for an open connection', async (t) => {
  const file = join(folder, 'shop.key')
  const added = await asOperator('keys', 'add', 'shop', '-o', file, '--send', 'orders.*', '--send', 'emails')
  assert.deepEqual([added.code, added.errors], [0, ''])
  assert.match(
    (await asOperator('keys', 'list')).out,
    /shop +\w{8} +a client, only --send 'orders\.\*' --send emails\n/,
  )
  const shop = connect({ key: file })
  t.after(() => shop.close(0))
  const maySend = (channel: string) =>
    shop.call('publish', { user: 'ana', channel, message: 'olá' }).then(Boolean, ({ reason }) => {
      assert.equal(reason, 'no_right')
      return false
    })
  assert.deepEqual([await maySend('orders.paid'), await maySend('payroll')], [true, false])
  const refused = await compasso(['enqueue', 'payroll', '1'], { KEY_FILE: file })
  assert.match(refused.errors, /key shop lacks the right --send for "payroll" — .* keys set\n/)

  assert.equal((await asOperator('keys', 'set', 'shop', '--all')).out, 'the key of shop has all rights\n')
  await waitFor(() => shop.call('users', {}).catch(() => false), 'all rights')
  assert.equal((await asOperator('keys', 'set', 'shop', '--read', 'emails')).code, 0)
  await waitFor(async () => !(await maySend('orders.paid')), 'the narrower rights')
  const isNarrowed = (line: string) => line.endsWith('of shop was changed, and has only --read emails')
  await waitFor(() => audited('key_changed').some(isNarrowed), 'the record')
})

test('wrong rights get a clear error, and make no key', async () => {
  const file = join(folder, 'wrong.key')
  const many = Array.from({ length: 101 }, (_, i) => ['--read', `channel-${i}`]).flat()
  const cases: [string[], RegExp][] = [
    [['--send', '*.new'], /'\*\.new'.* a pattern may have \* only at its end/],
    [['--work', ''], /a pattern must have 1 to 64 characters/],
    [['--send', 'a', 'b'], /unexpected argument "b": repeat an option/],
    [['--send', 'a,b', '--work', ''], /"a,b" is taken literally/],
    [many, /at most 100 patterns, got 101/],
    [['--worker', 'mean', '--send', 'a'], /takes no rights/],
  ]
  for (const [words, error] of cases)
    assert.match((await asOperator('keys', 'add', 'wrong', '-o', file, ...words)).errors, error)
  assert.ok(!existsSync(file))
  assert.match((await asOperator('keys', 'set', 'operator')).errors, /give either --all, or the rights/)
})

test('lists show only what a key may read, on every page', async (t) => {
  const reader = connectAs(t, 'reader', { read: ['orders.*'], work: ['payroll'] })
  const first = await reader.call('channels', { limit: 1 })
  const second = await reader.call('channels', { after: first.next })
  assert.deepEqual([first.channels, second.channels, second.next], [['orders.new'], ['orders.paid'], null])
  await assert.rejects(reader.call('channels', { after: 'payroll' }), { code: 'unknown_channel' })
  const { queues } = await reader.call('queues', {})
  assert.deepEqual(
    queues.map(({ queue }) => queue),
    ['orders.new', 'orders.paid'],
  )
  assert.equal((await operator.call('channels', {})).channels.length, 5)
})

test('a right holds for every spelling of a name, and no spelling widens it', async (t) => {
  const speller = connectAs(t, 'speller', { send: ['café', 'payroll *'], read: ['cafe*'] })
  await speller.call('enqueue', { channel: 'cafe\u0301', payload: 1 })
  await speller.call('publish', { user: 'ana', channel: 'caf\u200bé', message: 'olá' })
  await assert.rejects(speller.call('enqueue', { channel: 'payroll \u200b', payload: 1 }), NO_RIGHT)
  await assert.rejects(speller.call('publish', { channel: 'payroll \u200b', payload: 1 }), NO_RIGHT)
  await assert.rejects(speller.call('history', { channel: 'cafe\u0301' }), NO_RIGHT)
  await assert.rejects(speller.call('queue.jobs', { queue: 'cafe\u0301' }), NO_RIGHT)
})

test('a limited key writes under the name of a user as the files spell it', async (t) => {
  await operator.call('login', { user: 'Zoé' })
  const writer = connectAs(t, 'speller', { send: ['emails'] })
  await writer.call('channels', {})
  const { n } = await writer.call('enqueue', { user: 'Zoe\u0301', channel: 'emails', payload: 1 })
  assert.equal((await operator.call('history', { channel: 'emails', after: n - 1 })).items[0]!.user, 'Zoé')
})

test('no right opens direct messages, the proxy, or a channel through a queue of its own', async (t) => {
  const spy = connectAs(t, 'spy', { read: ['*'], manage: ['spy*'], work: ['spy*'] })
  await assert.rejects(spy.call('history', { user: 'ana' }), NO_RIGHT)
  await assert.rejects(spy.call('queue.set', { queue: 'spy', channel: 'payroll' }), NO_RIGHT)
  await operator.call('queue.set', { queue: 'spy-given', channel: 'payroll' })
  // A server that does not know the queue yet refuses only when it applies the event.
  await assert.rejects(spy.call('queue.set', { queue: 'spy-given', limit: 1 }), { code: /unauthorised|already_exists/ })
  await operator.call('queue.delete', { queue: 'spy-given' })
  await waitFor(() => cluster.log().includes('of spy is limited'), 'the proxy to refuse')
})

const firstOf = async (subscription: AsyncIterable<Data>): Promise<unknown> => {
  for await (const { message } of subscription) return message
  return null
}

test('a limited key follows a channel that it may read, and nothing else', async (t) => {
  const follower = connectAs(t, 'follower', { read: ['emails'] })
  // The client learns only now that its key is limited.
  const early = [follower.subscribe('emails', { live: true }), follower.subscribe('emails', { from: 'last' })]
  const [other, messages] = [
    follower.subscribe('payroll', { live: true }),
    follower.subscribe({ user: 'ana' }, { live: true }),
  ]
  await assert.rejects(other.ready, NO_RIGHT)
  await assert.rejects(firstOf(messages), NO_RIGHT)
  const subscriptions = [...early, follower.subscribe('emails', { live: true })]
  await Promise.all(subscriptions.map(({ ready }) => ready))
  await operator.call('publish', { user: 'ana', channel: 'emails', message: 'olá' })
  assert.deepEqual(await Promise.all(subscriptions.map(firstOf)), ['olá', 'olá', 'olá'])
})

test('tail goes on when its key is limited, and ends when that loses the right', async (t) => {
  const tail = startCommand(['tail', 'emails'], { KEY_FILE: makeKey(cluster.config, 'tailer', null) })
  t.after(() => tail.child.kill('SIGKILL'))
  await tail.printed('listening to emails')
  await asOperator('keys', 'set', 'tailer', '--read', 'emails')
  await waitFor(() => cluster.log().includes('of tailer is limited'), 'the proxy')
  const publish = () => operator.call('publish', { user: 'ana', channel: 'emails', message: 'still here' })
  await waitFor(() => publish().then(() => tail.out().includes('still here')), 'a message')
  await asOperator('keys', 'set', 'tailer', '--read', 'other')
  assert.match((await tail.ended).errors, /key tailer lacks the right --read for "emails"/)
})

test('tail of all channels shows a limited key those that it may read, also new ones', async (t) => {
  await operator.call('channel', { channel: 'seen.old' })
  await operator.call('publish', { channel: 'seen.old', payload: 'before' })
  const rights = { send: [], work: [], read: ['seen.*'], manage: [] }
  const tail = startCommand(['tail'], { KEY_FILE: makeKey(cluster.config, 'all-tailer', rights) })
  t.after(() => tail.child.kill('SIGKILL'))
  await tail.printed('listening to all channels')
  await operator.call('channel', { channel: 'seen.new' })
  for (const channel of ['seen.old', 'seen.new']) await operator.call('publish', { channel, payload: `in ${channel}` })
  for (const text of ['in seen.old', 'in seen.new']) await tail.printed(text)
  assert.doesNotMatch(tail.out(), /before/)
})

test('a follow-up without the right kills only its own job', async (t) => {
  await operator.call('queue.set', { queue: 'steps' })
  const worker = connectAs(t, 'stepper', { work: ['steps'], send: ['orders.paid'] })
  const jobs = ['orders.paid', 'payroll'].map((payload) => operator.call('enqueue', { channel: 'steps', payload }))
  const [good, bad] = await Promise.all(jobs)
  worker.work<string>('steps', { concurrency: 2, onError() {} }, (job) => void job.send(job.payload, 'next'))
  await operator.result('steps', good!.n)
  await assert.rejects(operator.result('steps', bad!.n), /key stepper lacks the right --send for "payroll"/)
  assert.deepEqual((await operator.call('history', { channel: 'payroll' })).items, [])
})

test('in Python too, and a subscription works there', { skip: packageIsMissing() }, async () => {
  await operator.call('queue.set', { queue: 'snakes' })
  const key = makeKey(cluster.config, 'python', { work: ['snakes'], read: ['snakes'], send: ['snakes'] })
  const { n } = await operator.call('enqueue', { channel: 'snakes', payload: 1 })
  const program = `import sys, threading
sys.path.insert(0, ${JSON.stringify(join(CHECKOUT, 'clients/python'))})
import compasso
client = compasso.Client(key=${JSON.stringify(key)})
threading.Thread(target=lambda: client.work("snakes", lambda job: job.send("payroll", 1)), daemon=True).start()
try:
    client.result("snakes", ${n}, deadline_ms=30_000)
except compasso.CallError as error:
    print(error)
with client.subscribe("snakes", live=True) as subscription:
    client.call("publish", {"user": "ana", "channel": "snakes", "message": "hiss"})
    print(next(subscription)["message"])
try:
    client.subscribe("payroll")
except compasso.CallError as error:
    print(error.reason)`
  const { stdout, stderr } = await runPython(['-c', program])
  assert.match(stdout, /key python lacks the right --send for "payroll".*\nhiss\nno_right\n$/, stderr)
})

test('a subscription in Python goes on when its key is limited', { skip: packageIsMissing() }, async () => {
  const key = makeKey(cluster.config, 'adder', null)
  const program = `import sys
sys.path.insert(0, ${JSON.stringify(join(CHECKOUT, 'clients/python'))})
import compasso
client = compasso.Client(key=${JSON.stringify(key)})
with client.subscribe("orders.new", live=True) as subscription:
    client.call("channel", {"channel": "adder-listens"})
    print(next(subscription)["message"])`
  let ended: { stdout: string; stderr: string } | undefined
  const running = runPython(['-c', program]).then((result) => (ended = result))
  await waitFor(async () => (await operator.call('channels', {})).channels.includes('adder-listens'), 'the subscriber')
  await asOperator('keys', 'set', 'adder', '--read', 'orders.*')
  await waitFor(() => cluster.log().includes('of adder is limited'), 'the proxy')
  await waitFor(
    () => operator.call('publish', { user: 'ana', channel: 'orders.new', message: 'hiss' }).then(() => ended),
    'its end',
  )
  assert.equal((await running).stdout, 'hiss\n', ended?.stderr)
})

test('a take that waits gets no job once its key has lost the right', async (t) => {
  await operator.call('queue.set', { queue: 'slow' })
  const waiter = connectAs(t, 'waiter', { work: ['slow'] })
  await waiter.call('queue.take', { queue: 'slow' })
  const refused = assert.rejects(waiter.call('queue.take', { queue: 'slow', wait_ms: 30_000 }), NO_RIGHT)
  await asOperator('keys', 'set', 'waiter', '--work', 'other')
  await waitFor(() => waiter.call('queue.take', { queue: 'slow' }).then(() => false, Boolean), 'the change')
  await operator.call('enqueue', { channel: 'slow', payload: 1 })
  await refused
})

test("the id of another key's take gives none of its jobs", async (t) => {
  for (const queue of ['secret', 'own']) await operator.call('queue.set', { queue })
  const thief = connectAs(t, 'thief', { work: ['own'] })
  await operator.call('enqueue', { channel: 'secret', payload: 'salary' })
  assert.equal((await operator.call('queue.take', { queue: 'secret' }, { id: 'guessed' })).jobs.length, 1)
  assert.deepEqual((await thief.call('queue.take', { queue: 'own' }, { id: 'guessed' })).jobs, [])
})

test('calls to workers need --send, and a limited key gets no reply that was meant for another', async (t) => {
  let calls = 0
  const serving = connectAs(t, 'resizer', { read: ['emails'] }, 'resize').serve('resize', {}, () => ++calls)
  await serving.ready
  const [caller, stranger] = [connectAs(t, 'caller', { send: ['resize'] }), connectAs(t, 'stranger', { send: ['x'] })]
  assert.equal((await operator.call('resize', {}, { id: 'same' })).result, 1)
  assert.equal((await caller.call('resize', {}, { id: 'same' })).result, 2)
  // In one batch, the broker refuses the first, and the servers the second.
  const batch = [stranger.call('resize', {}), stranger.call('enqueue', { channel: 'payroll', payload: 1 })]
  await Promise.all(batch.map((call) => assert.rejects(call, NO_RIGHT)))
  await assert.rejects(stranger.call('mean', { values: [1] }), NO_RIGHT)
  await serving.stop()
  await assert.rejects(stranger.call('resize', {}), NO_RIGHT)
  assert.equal(calls, 2)
})

test('a plug-in is open to a limited key only as far as it declares', async (t) => {
  const greeter = connectAs(t, 'greeter', { send: ['ana', 'silent'] })
  await greeter.call('greet', { to: 'ana' })
  await assert.rejects(greeter.call('greet', { to: 'rui' }), NO_RIGHT)
  await assert.rejects(greeter.call('silent', { to: 'ana' }), NO_RIGHT)
  for (const service of ['misspelt', 'late'])
    await assert.rejects(greeter.call(service, { to: 'rui' }), { code: 'internal', description: /needs must return/ })
  await operator.call('silent', { to: 'ana' })
})

test('the commands work with the rights for their task, and delete no queue unseen', async (t) => {
  await operator.call('queue.set', { queue: 'shell' })
  const [first, second] = await Promise.all(
    [1, 2].map((payload) => operator.call('enqueue', { channel: 'shell', payload })),
  )
  const manager = { KEY_FILE: makeKey(cluster.config, 'manager', { manage: ['shell'] }) }
  assert.match((await compasso(['queue', 'delete', 'shell'], manager)).errors, /lacks the right --read for "shell"/)
  assert.equal((await compasso(['queue', 'drop', 'shell', String(first!.n)], manager)).code, 0)
  const sender = { KEY_FILE: makeKey(cluster.config, 'sender', { send: ['shell'] }) }
  assert.match((await compasso(['enqueue', 'shell', '3', '--wait'], sender)).errors, /lacks the right --read/)
  assert.equal((await operator.call('queue.jobs', { queue: 'shell' })).jobs.length, 1)
  const cat = { KEY_FILE: makeKey(cluster.config, 'cat', { work: ['shell'], send: ['emails'] }) }
  const mistaken = await compasso(['work', 'shell', '--send', 'payroll', '--', 'cat'], cat)
  assert.match(mistaken.errors, /lacks the right --send for "payroll"/)
  const worker = startCommand(['work', 'shell', '--send', 'emails', '--', 'cat'], cat)
  t.after(() => worker.child.kill('SIGKILL'))
  assert.equal(await operator.result('shell', second!.n), 2)
  // A slow request is repeated, and each copy is refused.
  assert.equal(new Set(audited('right_refused').filter((line) => line.includes('key cat'))).size, 1)
  for (const list of ['queues', 'channels'])
    assert.match((await compasso([list], sender)).errors, /that this key may list/)
  assert.match((await compasso(['tail', 'shell'], sender)).errors, /lacks the right --read for "shell"/)
  await operator.call('enqueue', { channel: 'shell', payload: 3, delay_ms: 3_600_000 })
  const keeper = { KEY_FILE: makeKey(cluster.config, 'keeper', { manage: ['shell'], read: ['shell'] }) }
  assert.equal((await compasso(['queue', 'empty', 'shell', '--yes'], keeper)).code, 0)
  assert.deepEqual((await operator.call('queue.jobs', { queue: 'shell' })).jobs, [])
  assert.equal((await compasso(['queue', 'delete', 'shell', '--yes'], manager)).code, 0)
  await waitFor(() => audited('queue_deleted').includes('key manager deleted queue "shell"'), 'the record')
  assert.ok(audited('jobs_dropped').includes('key manager dropped 1 job of queue "shell"'))
})

test('a key learns its rights, and following a channel is no refusal', async (t) => {
  const rights = { send: [], work: [], read: ['emails'], manage: [] }
  const polite = connectAs(t, 'polite', rights)
  assert.deepEqual((await polite.call('key:rights', {})).rights, rights)
  assert.equal((await operator.call('key:rights', {})).rights, null)
  await polite.subscribe('emails', { live: true }).ready
  assert.doesNotMatch(audited('key_refused').join(), /is limited/)
  assert.deepEqual(
    audited('right_refused').filter((line) => line.includes('key polite')),
    [],
  )
})

test('a cluster takes 1,000 keys and no more, and commands work while it is down', async (t) => {
  const dataDir = temporaryFolder(t)
  const keysDir = join(dataDir, 'keys')
  plantKey(keysDir)
  mkdirSync(join(keysDir, 'clients'))
  for (let i = 1; i < 1000; i++)
    writeFileSync(join(keysDir, 'clients', `${String(i).padStart(64, '0')}.json`), `{"name":"k${i}","worker":null}`)
  const env = { ACCESS: 'keys', DATA_DIR: dataDir, PORT_OFFSET: String(await freeOffset({})) }
  const last = await compasso(['keys', 'add', 'last', '--http'], env)
  assert.deepEqual([last.code, last.errors], [0, 'compasso: the key of last has all rights\n'])
  assert.match((await compasso(['keys', 'add', 'more', '--http'], env)).errors, /at most 1000 keys/)
})

test('a flood of refusals fills few lines, and hides no other key', async (t) => {
  const [noisy, quiet] = [connectAs(t, 'noisy', { send: ['x'] }), connectAs(t, 'quiet', { send: ['x'] })]
  await Promise.all(Array.from({ length: 1000 }, () => assert.rejects(noisy.call('users', {}), NO_RIGHT)))
  await assert.rejects(quiet.call('users', {}), NO_RIGHT)
  await waitFor(() => audited('right_refused').some((line) => line.includes('key quiet')), 'the record')
  assert.ok(audited('right_refused').filter((line) => line.includes('key noisy')).length <= 30)
})

test('a schedule belongs to its key, stops with it, says so, and can be taken over', async (t) => {
  await operator.call('queue.set', { queue: 'ticks' })
  const [own, other] = ['ticker', 'rival'].map((name) => connectAs(t, name, { send: ['ticks'] }).queue('ticks'))
  const view = async () => (await operator.call('schedules', { channel: 'ticks' })).schedules[0]!
  await own!.schedule('tick', { everyMs: 1000 }, 1)
  await assert.rejects(other!.schedule('tick', { everyMs: 1000 }, 2), NO_RIGHT)
  await assert.rejects(other!.unschedule('tick'), NO_RIGHT)
  await waitFor(async () => (await view()).job, 'a job')

  await asOperator('keys', 'set', 'ticker', '--read', 'ticks')
  const warnings = () => cluster.records().filter(({ msg }) => String(msg).includes('key ticker has lost the right'))
  await waitFor(() => warnings().length === 3, 'a warning of each server')
  assert.match((await asOperator('schedules')).out, / ticker\n! tick: it is stopped, because its key ticker has lost/)
  const { job } = await view()
  await asOperator('keys', 'remove', 'ticker')
  assert.match((await asOperator('doctor')).out, /tick: it is stopped/)
  await waitFor(async () => (await view()).problem?.description.endsWith('has been removed'), 'the removal')
  assert.equal((await view()).job, job)

  await asOperator('schedule', 'resume', 'tick')
  await waitFor(async () => (await view()).job !== job, 'a further job')
  await operator.queue('ticks').unschedule('tick')
})

test('large values need only the usual rights, and reach live and ordered subscribers', async (t) => {
  const [name, payload] = ['scans', { text: 'João '.repeat(60_000) }]
  const [sender, worker, reader] = ['send', 'work', 'read'].map((right) =>
    connectAs(t, `large-${right}`, { [right]: [name] }),
  )
  await operator.queue(name).set()
  const subscriptions = [operator.subscribe(name, { live: true }), reader!.subscribe(name, { from: 'last' })]
  await Promise.all(subscriptions.map(({ ready }) => ready))
  await assert.rejects(reader!.queue(name).add(payload), NO_RIGHT)
  const { n } = await sender!.queue(name).add(payload)
  worker!.work(name, (job) => job.payload)
  assert.deepEqual(await reader!.result(name, n), payload)
  await sender!.queue(name).add('small')
  for (const subscription of subscriptions)
    for await (const item of subscription) {
      assert.ok(isDeepStrictEqual(item.payload, payload))
      break
    }
})
