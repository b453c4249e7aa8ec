/** Queues as a program meets them, on each engine. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Request } from 'zeromq'
import { connect } from '../../../src/client/client.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { assertSettled } from '../../support/clients/history.ts'
import { type Cluster, linesOf, waitFor } from '../../support/cluster/cluster.ts'
import { onEachEngine } from '../../support/cluster/engines.ts'

let cluster: Cluster
let client: ReturnType<typeof connect>

function prepare(started: Cluster): void {
  cluster = started
  client = connect({ broker: cluster.config.brokerUrls })
}

// biome-ignore lint/suspicious/noExplicitAny: the tests look at replies of many shapes
const call = (service: string, data: object, id?: string): Promise<any> =>
  client.call(service, { ...data }, { deadlineMs: 60_000, ...(id && { id }) })
const codeOf = (reply: Promise<unknown>) =>
  reply.then(
    () => 'OK',
    ({ code }) => code,
  )
const fresh = (service: string, data: object) =>
  waitFor(async () => {
    const reply = await call(service, data)
    return reply.stale !== true && reply
  }, 'an up-to-date read')
const take = (queue: string, more = {}) =>
  waitFor(async () => {
    const got = await call('queue.take', { queue, wait_ms: 5000, ...more })
    return got.jobs.length > 0 && got
  }, `a job of ${queue}`)
const done = (queue: string, { lease, jobs }: { lease: number; jobs: { n: number }[] }, more = {}) =>
  call('queue.finish', { queue, lease, done: jobs.map(({ n }) => ({ n })), ...more })
const view = async (name: string) => (await fresh('queues', {})).queues.find(({ queue }: never) => queue === name)
const payloadsOf = (list: { payload: unknown }[]) => list.map(({ payload }) => payload)

onEachEngine({ prepare }, () => {
  after(() => client.close(0))

  test('a waiting worker gets a job, and a waiting caller its result', async () => {
    await call('queue.set', { queue: 'emails' })
    const taking = take('emails', { worker: 'mail-1' })
    const payload = { to: 'ana', pdf: Buffer.of(255, 0, 1) }
    const { n } = await call('enqueue', { channel: 'emails', payload, dedupe: 'receipt-1' })
    const waiting = call('queue.job', { queue: 'emails', n, wait_ms: 30_000 })
    const { lease, jobs } = await taking
    assert.deepEqual([jobs[0].n, jobs[0].attempt, [...jobs[0].payload.pdf]], [n, 1, [255, 0, 1]])
    assert.deepEqual((await view('emails')).workers, ['mail-1'])
    await call('queue.finish', { queue: 'emails', lease, done: [{ n, result: { sent: true } }] })
    const { state, result, worker } = await waiting
    assert.deepEqual({ state, result, worker }, { state: 'done', result: { sent: true }, worker: 'mail-1' })
    assert.equal((await fresh('queue.job', { queue: 'emails', dedupe: 'receipt-1' })).n, n)
    assert.equal(await codeOf(call('enqueue', { channel: 'emails', payload, dedupe: 'receipt-1' })), 'already_exists')
    assert.equal(await codeOf(call('queue.job', { queue: 'emails', n: lease })), 'not_found')
    assert.equal(await codeOf(call('queue.job', { queue: 'emails', n: n + 1000 })), 'not_found')
    assert.deepEqual((await call('queue.take', { queue: 'emails', wait_ms: 50 })).jobs, [])
    const scrape = async () => (await fetch(new URL('/metrics', cluster.healthUrl('server-1')))).text()
    const counted = 'compasso_jobs_total{queue="emails",outcome="done"} 1\n'
    await waitFor(async () => (await scrape()).includes(counted), 'a server to count the job')
  })

  test('a repeated request gets the same number and the same lease', async () => {
    await call('queue.set', { queue: 'again' })
    const enqueue = async (id: string) => (await call('enqueue', { channel: 'again', payload: id }, id)).n
    const numbers = [await enqueue('again-1'), await enqueue('again-2')]
    assert.deepEqual([await enqueue('again-1'), await enqueue('again-2')], numbers)
    const taken = async () => {
      const { lease, jobs } = await call('queue.take', { queue: 'again' }, 'again-take')
      return [lease, payloadsOf(jobs)]
    }
    const first = await taken()
    assert.deepEqual(first[1], ['again-1'])
    assert.deepEqual(await taken(), first)
  })

  test('requests that share an id, and takes that do not fit into one reply, do no harm', async () => {
    const queue = 'odd'
    await call('queue.set', { queue, lease_ms: 600_000 })
    const starts = () => ['server-1', 'server-2', 'server-3'].map((name) => cluster.starts(name))
    const before = starts()
    const socket = new Request({ receiveTimeout: 60_000, linger: 0 })
    socket.connect(cluster.config.brokerUrls[0]!)
    const taking = { service: 'queue.take', id: 'shared', data: { queue } }
    await socket.send(encode([{ service: 'enqueue', id: 'shared', data: { channel: queue, payload: 0 } }, taking]))
    await socket.receive().finally(() => socket.close())
    await take(queue)
    for (let i = 0; i < 5; i++) await call('enqueue', { channel: queue, payload: 'x'.repeat(250_000) })
    const leases = await Promise.all([1, 2, 3, 4, 5].map(() => call('queue.take', { queue })))
    assert.deepEqual(
      leases.map(({ jobs }) => jobs[0].attempt),
      [1, 1, 1, 1, 1],
    )
    assert.deepEqual(starts(), before)
  })

  test('a worker whose job was taken again is refused, and its follow-ups are not sent', async () => {
    await call('queue.set', { queue: 'step-1', lease_ms: 1000, backoff_ms: 0 })
    await call('queue.set', { queue: 'step-2' })
    const { n } = await call('enqueue', { channel: 'step-1', payload: 1 })
    const slow = await take('step-1')
    const quick = await take('step-1')
    const send = (who: string) => ({ send: [1, 2].map((part) => ({ channel: 'step-2', payload: `${who} ${part}` })) })
    assert.equal(await codeOf(done('step-1', slow, send('slow'))), 'lease_lost')
    assert.equal(await codeOf(call('queue.extend', { queue: 'step-1', lease: slow.lease })), 'lease_lost')
    await done('step-1', quick, send('quick'))
    assert.deepEqual(payloadsOf((await fresh('history', { channel: 'step-2' })).items), ['quick 1', 'quick 2'])
    assert.deepEqual(payloadsOf((await take('step-2', { max: 10 })).jobs), ['quick 1', 'quick 2'])
    const { history } = await fresh('queue.job', { queue: 'step-1', n })
    assert.deepEqual(
      history.map(({ event, attempt }: never) => `${event} ${attempt}`),
      ['expired 1', 'done 2'],
    )
  })

  test('a job that keeps failing is dead, holds back its key, and can be retried or dropped', async () => {
    const queue = 'fragile'
    await call('queue.set', { queue, attempts: 2, backoff_ms: 10 })
    const { n } = await call('enqueue', { channel: queue, payload: 'first', key: 'k' })
    await call('enqueue', { channel: queue, payload: 'second', key: 'k' })
    for (const error of ['no luck', 'none again']) {
      const { lease, jobs } = await take(queue, { max: 10 })
      assert.deepEqual(payloadsOf(jobs), ['first'])
      await call('queue.finish', { queue, lease, failed: [{ n, error }] })
    }
    const dead = await fresh('queue.jobs', { queue, state: 'dead' })
    assert.deepEqual(
      dead.jobs.map(({ n, attempt, error }: never) => [n, attempt, error]),
      [[n, 2, 'none again']],
    )
    assert.deepEqual((await call('queue.take', { queue })).jobs, [])
    await call('queue.retry', { queue, jobs: [n] })
    assert.equal((await take(queue)).jobs[0].attempt, 1)
    await call('queue.drop', { queue, jobs: [n] })
    assert.deepEqual(payloadsOf((await take(queue)).jobs), ['second'])
    const story = await fresh('queue.job', { queue, n })
    assert.equal(story.state, 'dropped')
    assert.deepEqual(
      story.history.map(({ event }: never) => event),
      ['failed', 'failed', 'retried', 'dropped'],
    )
  })

  test('a queue that begins in the past reads a long channel in order, also after all servers were killed', async () => {
    const channel = 'sensors'
    const COUNT = 13_000
    await call('channel', { channel })
    const publish = (from: number, count: number) =>
      Promise.all(Array.from({ length: count }, (_, i) => call('publish', { channel, payload: from + i })))
    await publish(0, 500)
    await call('queue.set', { queue: 'archive', channel, serial: true, lease_ms: 5000 })
    await call('queue.set', { queue: 'alarms', channel, from: 'last' })
    for (let from = 500; from < COUNT; from += 2500) await publish(from, 2500)
    const numbers: number[] = []
    const read = async (upTo: number) => {
      while (numbers.length < upTo) {
        const got = await take('archive', { max: 1000 })
        for (const { n } of got.jobs) numbers.push(n)
        await done('archive', got)
      }
    }
    await read(1000)
    const servers = ['server-1', 'server-2', 'server-3']
    const starts = servers.map((name) => cluster.starts(name))
    for (const name of servers) cluster.kill(name, 'SIGKILL')
    await Promise.all(servers.map((name, index) => cluster.back(name, starts[index]!)))
    await read(COUNT)
    assert.equal((await view('alarms')).waiting, COUNT - 500)
    const { waiting, leased, done: finished, counted } = await view('archive')
    assert.deepEqual({ waiting, leased, finished, counted }, { waiting: 0, leased: 0, finished: COUNT, counted: true })
    await assertSettled(cluster, [], [])
    const lines = linesOf(cluster.publicFiles(), 'server-1', 'publications.jsonl')
    assert.deepEqual(
      numbers,
      lines.filter((line) => line.channel === channel).map(({ n }) => n),
    )
  })
})
