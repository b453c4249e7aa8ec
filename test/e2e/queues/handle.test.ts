/** `client.queue`, with batches, priorities, limits and progress, on each engine. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { checkQueues } from '../../../src/cli/commands/doctor/queues.ts'
import {
  connect,
  type FullClient,
  isQueueError,
  type Job,
  type Queue,
  type QueueSettings,
} from '../../../src/client/client.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { SERVERS, untilErased, useTool, variablesOf } from '../../support/clients/operator.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { tracesIn } from '../../support/clients/storage.ts'
import { type Cluster, waitFor } from '../../support/cluster/cluster.ts'
import { onEachEngine } from '../../support/cluster/engines.ts'

let cluster: Cluster
let client: FullClient

async function prepare(started: Cluster): Promise<void> {
  cluster = started
  client = withFreshReads(connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls }))
  await client.call('channels', {}, { deadlineMs: 60_000 })
}

async function made<Payload, Result = unknown>(
  name: string,
  settings?: QueueSettings,
): Promise<Queue<Payload, Result>> {
  const queue = client.queue<Payload, Result>(name)
  await queue.set(settings)
  return queue
}

function work<Payload, Result>(
  t: TestContext,
  queue: Queue<Payload, Result>,
  handler: (job: Job<Payload>) => Result | Promise<Result>,
  concurrency = 1,
) {
  const worker = queue.work({ concurrency, onError() {} }, handler)
  t.after(() => worker.stop(0))
}

const story = (queue: string, n: number) => client.call('queue.job', { queue, n })
const view = async (name: string) => (await client.call('queues', {})).queues.find(({ queue }) => queue === name)!
const command = (...words: string[]) => compasso(words, variablesOf(cluster))
const shows = (pattern: RegExp, ...words: string[]) =>
  waitFor(async () => pattern.test((await command(...words)).out), `${pattern} from ${words.join(' ')}`)

onEachEngine({ prepare }, () => {
  after(() => client.close(0))

  test('names end with their jobs, keys take turns, and a dead job is reported, retried and cancelled', async (t) => {
    const reports = await made<{ queue: string; n: number; error: string }>('export-reports')
    const queue = await made<string>('fair-exports', { perKey: 2, deadTo: reports.name, attempts: 2, backoffMs: 0 })
    const add = (dedupeUntil: 'taken' | 'closed') => queue.add(dedupeUntil, { dedupe: dedupeUntil, dedupeUntil })
    const burst = await Promise.all([add('taken'), add('taken'), add('taken')])
    assert.deepEqual([new Set(burst.map(({ n }) => n)).size, burst.filter(({ existed }) => existed).length], [1, 2])
    await queue.addMany(['big', 'big', 'big', 'small'].map((key) => ({ payload: key, key })))
    const { n } = await add('closed')
    const [running, lasts, reported]: [Job<string>[], boolean[], unknown[]] = [[], [], []]
    work(t, reports, ({ payload }) => reported.push(payload))
    const handler = (job: Job<string>) => {
      if (job.n === n && lasts.push(job.isLast) <= 2) throw new Error('no')
      running.push(job)
      return once(job.signal, 'abort')
    }
    work(t, queue, handler, 10)
    await waitFor(() => reported.length > 0 && running.length >= 4, 'the report')
    assert.deepEqual(running.map(({ payload }) => payload).sort(), ['big', 'big', 'small', 'taken'])
    assert.deepEqual([lasts, reported], [[false, true], [{ queue: queue.name, n, error: 'no' }]])
    assert.deepEqual([(await add('taken')).existed, (await add('closed')).n], [false, n])
    await waitFor(async () => (await queue.counts()).dead === 1, 'the count')
    await queue.retry(n)
    const again = await waitFor(() => running.find((job) => job.n === n), 'the retry')
    await queue.drop([n])
    await waitFor(() => again.signal.aborted, 'the signal')
    const next = await add('closed')
    await waitFor(async () => (await queue.get({ dedupe: 'closed' }))?.n === next.n, 'the newest job with the name')
    assert.deepEqual([next.existed, await queue.get({ dedupe: 'none' })], [false, undefined])
    for (const method of [queue.get, queue.drop, queue.retry])
      await assert.rejects(method(next as never), /^TypeError: give the job's number, job\.n, and not the job/)
    await queue.declare({ attempts: 3 })
    const { per_key, dead_to, backoff_ms } = await view(queue.name)
    assert.deepEqual([per_key, dead_to, backoff_ms], [undefined, undefined, 1000])
  })

  test('one declaration types sender, worker, follow-up and result', async (t) => {
    const emails = await made<{ to: string }, string>('emails')
    const bills = await made<number>('bills')
    const heard = client.subscribe('emails')
    await heard.ready
    work(t, emails, (job) => {
      job.sendTo(bills, job.n, { dedupe: 'the only bill' })
      // @ts-expect-error: the payload has the wrong type
      void (() => job.sendTo(bills, 'text'))
      return `${job.payload.to} ${job.priority} ${JSON.stringify(job.meta)}`
    })
    const meta = { trace: 'é', payload: { message: 1 } }
    const job = await emails.add({ to: 'ana' }, { priority: 3, meta, dedupe: 'welcome' })
    const result: string = await job.result()
    assert.deepEqual([result, job.existed], [`ana 3 ${JSON.stringify(meta)}`, false])
    for await (const publication of heard) {
      assert.deepEqual([publication.meta, publication.payload], [meta, { to: 'ana' }])
      break
    }
    const again = await emails.add({ to: 'rui' }, { dedupe: 'welcome' })
    assert.deepEqual([again.n, again.existed], [job.n, true])
    assert.equal(await (await emails.add({ to: 'eva' })).result(), 'eva 0 undefined')
    assert.deepEqual((await client.call('history', { channel: 'emails' })).items[0]!.meta, meta)
    assert.equal((await client.call('history', { channel: 'bills' })).items.length, 1)
    // @ts-expect-error: the payload has a misspelt field
    void (() => emails.add({ too: 'ana' }))
    // @ts-expect-error: the option is delayMs
    await assert.rejects(emails.add({ to: 'ana' }, { delay: 5 }), /no option "delay"/)
    // @ts-expect-error: the option is perMs
    await assert.rejects(emails.set({ rate: { max: 1, per_ms: 1 } }), /no option "per_ms"/)
    // @ts-expect-error: the option is concurrency
    assert.throws(() => emails.work({ concurency: 8 }, () => ''), /no option "concurency"/)
    // @ts-expect-error: the options come first
    assert.throws(() => emails.work(() => '', { concurrency: 8 }), /options come first/)
    // @ts-expect-error: a signal ends the wait
    await assert.rejects(emails.result(1, { deadlineMs: 200 }), /no option "deadlineMs"; there are signal/)
    // @ts-expect-error: settings go to set
    assert.throws(() => client.queue('emails', { attempts: 3 }), /takes only a name/)
    const error = await client
      .queue('missing')
      .add(1)
      .catch((thrown: unknown) => thrown)
    assert.ok(isQueueError(error))
    // @ts-expect-error: the code is misspelt
    assert.ok(error.code !== 'not_fond' && error.code === 'not_found')
  })

  test('the jobs of concurrent batches get their own numbers, in order, also when a request is repeated', async () => {
    await made('batches')
    const batch = (name: string) => ({
      channel: 'batches',
      jobs: Array.from({ length: 300 }, (_, i) => ({
        payload: `${name} ${i}`,
        dedupe: i % 100 === 7 ? `shared ${i}` : null,
      })),
    })
    const names = ['a', 'b', 'c', 'd']
    const send = (id: string) =>
      client.call('enqueue', batch(id), { id: `batch-${id}`, alone: true, deadlineMs: 60_000 })
    const replies = await Promise.all(names.map(send))
    const items = []
    for (let after: number | null = 0; after !== null;) {
      const page: { items: { n: number; payload?: unknown }[]; next: number | null } = await client.call('history', {
        channel: 'batches',
        after,
        limit: 1000,
      })
      items.push(...page.items)
      after = page.next
    }
    const payloads = new Map(items.map(({ n, payload }) => [n, String(payload)]))
    assert.equal(payloads.size, 4 * 297 + 3)
    for (const [index, { ns, existed }] of replies.entries()) {
      const own = ns!.filter((_, i) => !existed!.includes(i))
      assert.deepEqual(
        own,
        own.toSorted((a, b) => a - b),
      )
      for (const [i, n] of ns!.entries())
        assert.match(payloads.get(n)!, new RegExp(`^${existed!.includes(i) ? '.' : names[index]} ${i}$`))
      const again = await send(names[index]!)
      assert.deepEqual([again.ns, again.existed], [ns, existed])
    }
  })

  test('the adds of one turn share a request, and each gets its own job or its own error', async (t) => {
    const own = connect({ broker: cluster.config.brokerUrls })
    t.after(() => own.close(0))
    await made('gathered', { limit: 10 })
    const queue = own.queue('gathered')
    const addAll = async (...jobs: Parameters<typeof queue.add>[]) =>
      (await Promise.allSettled(jobs.map((job) => queue.add(...job)))).map((outcome) =>
        outcome.status === 'fulfilled' ? outcome.value.n : outcome.reason.description,
      )
    // The first adds make the client ask whether the cluster takes many.
    await made('first-adds')
    await waitFor(async () => {
      await Promise.all([0, 0].map((payload) => own.queue('first-adds').add(payload)))
      return (await client.call('history', { channel: 'first-adds' })).items.some((item) => 'index' in item)
    }, 'adds that are gathered')
    const changed = { to: 'ana' }
    const adding = addAll([changed], [new Set()], ['b', { dedupe: 'x' }], ['c', { dedupe: 'x' }], ['d', { key: 'k' }])
    changed.to = 'rui'
    const [a, unfit, b, c, d] = await adding
    assert.match(unfit, /^payload cannot be sent/)
    const { items } = await client.call('history', { channel: 'gathered', after: a - 1 })
    assert.deepEqual(
      [c, ...items.map(({ n, payload, index }: Record<string, unknown>) => [n, payload, index])],
      [b, [a, { to: 'ana' }, 0], [b, 'b', 1], [d, 'd', undefined]],
    )
    const [good, bad] = await addAll(['e'], ['f', { priority: 300 }])
    assert.deepEqual([typeof good, bad.split(':')[0]], ['number', 'priority'])
    // The queue has room for six more, and `close` waits for them.
    const last = addAll(...Array.from({ length: 8 }, (): [string] => ['g']))
    await own.close(60_000)
    assert.deepEqual((await last).map((outcome) => typeof outcome).sort(), [
      ...Array(6).fill('number'),
      'string',
      'string',
    ])
    await assert.rejects(queue.add('h'), /the client is closed/)
  })

  test('addMany splits a long list, and says how far it came', async () => {
    const queue = await made<unknown>('parts', { limit: 1500 })
    const large = await queue.addMany(Array(6).fill({ payload: Array(30_000).fill(false) }))
    assert.equal(new Set(large.map(({ n }) => n)).size, 6)
    assert.deepEqual(await queue.addMany([]), [])
    const error = await queue.addMany(Array(2000).fill({ payload: 1 })).catch((thrown) => thrown)
    assert.match(error.message, /^full: the first 1000 jobs were added/)
    assert.deepEqual([error.added.length, (await view('parts')).waiting], [1000, 1006])
  })

  test('a repeated request whose lines are too large gets the same reason, so that clients still split it', async () => {
    const queue = await made<number>('repeated')
    await queue.add(1)
    const { lease, jobs } = await client.call('queue.take', { queue: 'repeated' })
    const large = Array(6).fill({ payload: Array(30_000).fill(false) })
    const send = large.map((job) => ({ channel: 'repeated', ...job }))
    const requests = {
      enqueue: { channel: 'repeated', jobs: large },
      'queue.finish': { queue: 'repeated', lease, done: [{ n: jobs[0]!.n }], send },
    }
    const refusal = { code: 'too_large', reason: 'lines_too_large', description: /bytes in the files/ }
    for (const [service, request] of Object.entries(requests))
      for (let copy = 0; copy < 2; copy++)
        await assert.rejects(client.call(service, request, { id: `repeated ${service}` }), refusal, service)
  })

  test('an urgent job overtakes a backlog in the files, and a purge ends that backlog', async (t) => {
    const queue = await made<string, string>('long')
    const backlog = await queue.addMany(Array(14_000).fill({ payload: 'usual' }))
    const urgent = await queue.add('urgent', { priority: 1 })
    const result = urgent.result()
    const { lease, jobs } = await client.call('queue.take', { queue: 'long', wait_ms: 30_000 })
    assert.equal(jobs[0]!.n, urgent.n)
    await client.call('queue.finish', { queue: 'long', lease: lease!, done: [{ n: urgent.n, result: 'first' }] })
    assert.deepEqual([await result, await urgent.result()], ['first', 'first'])

    const waiting = backlog
      .at(-1)!
      .result()
      .catch(({ code }) => code)
    assert.match(
      (await command('queue', 'purge', 'long')).errors,
      /has 14000 open jobs, so nothing was dropped — add --yes/,
    )
    assert.equal((await command('queue', 'purge', 'long', '--yes')).code, 0)
    assert.equal(await waiting, 'job_dropped')
    assert.deepEqual(
      [(await story('long', backlog[0]!.n)).state, (await story('long', urgent.n)).state],
      ['dropped', 'done'],
    )
    await assert.rejects(story('long', lease!), { code: 'not_found' })
    work(t, queue, ({ payload }) => payload)
    assert.equal(await (await queue.add('next')).result(), 'next')
    const { done, dropped, waiting: left } = await view('long')
    assert.deepEqual([done, dropped, left], [2, 14_000, 0])
  })

  test('a purge is not blamed for jobs that it has not closed', async () => {
    await client.call('channel', { channel: 'late' })
    await client.call('publish', { channel: 'late', payload: 'before the queue' })
    const [before] = await waitFor(async () => {
      const { items } = await client.call('history', { channel: 'late' })
      return items.length > 0 && items
    }, 'the message')
    const queue = await made<number>('late', { from: 'last' })
    const [open, erased, done] = await queue.addMany([{ payload: 0, delayMs: 1e6 }, { payload: 1 }, { payload: 2 }])
    const { lease } = await client.call('queue.take', { queue: 'late', max: 2, wait_ms: 30_000 })
    await client.call('queue.finish', { queue: 'late', lease: lease!, done: [{ n: erased!.n }, { n: done!.n }] })
    await queue.purge()
    assert.equal((await story('late', open!.n)).state, 'dropped')
    await assert.rejects(story('late', before!.n), { code: 'not_found' })
    await untilErased(
      cluster,
      (await useTool(cluster, 'erase', { kind: 'message', message: erased!.n, files_only: true })).erasure,
    )
    await assert.rejects(done!.result(), { code: 'not_found' })
  })

  test('a replay finds its steps, also those with long names', async (t) => {
    const double = await made<number, number>('double')
    const ran: number[] = []
    work(t, double, ({ payload }) => ran.push(payload) && 2 * payload, 4)
    const sums = client.workflow<number[], number>('sums')
    await sums.set()
    const worker = sums.work(async (job) => {
      const steps = job.payload.map((value, i) => job.step(`${'long '.repeat(i * 20)}${i}`, double, value))
      const [a, b, c] = await Promise.all(steps)
      await job.sleep('replay', 300)
      return job.step('join', double, a! + b! + c!)
    })
    t.after(() => worker.stop(0))
    assert.equal(await (await sums.start('a', [1, 2, 3])).result(), 24)
    assert.deepEqual(
      ran.sort((a, b) => a - b),
      [1, 2, 3, 12],
    )
  })

  test('a hung handler fails at the time limit, and its place is free for the next job', async (t) => {
    const queue = await made<string>('hung', { timeoutMs: 1000, attempts: 1 })
    let aborted: unknown
    work(t, queue, ({ payload, signal }) => {
      if (payload === 'quick') return 'done'
      signal.addEventListener('abort', () => (aborted = signal.reason.code))
      return new Promise(() => {})
    })
    const [hung, quick] = await queue.addMany([{ payload: 'hang' }, { payload: 'quick' }])
    await assert.rejects(hung!.result(), { code: 'job_dead' })
    await waitFor(async () => /time limit/.test(String((await story('hung', hung!.n)).error)), 'the error')
    assert.doesNotMatch(String(readFileSync(join(cluster.dataDir, 'server-1/queues.jsonl'))), /"extend","queue":"hung"/)
    await queue.set({ timeoutMs: 0 })
    if ((await quick!.result().catch(() => null)) === null)
      await client.call('queue.retry', { queue: 'hung', jobs: [quick!.n] })
    assert.deepEqual([await quick!.result(), aborted], ['done', 'timeout'])
  })

  test('the commands set these limits, and work kills a command at the time limit', async (t) => {
    await command('queue', 'set', 'shell', '--timeout', '1', '--attempts', '1', '--rate', '10/m', '--concurrency', '2')
    await shows(/shell .* rate 10\/60s, concurrency 2, timeout 1s\n/, 'queues')
    const n = (await command('enqueue', 'shell', '1', '--priority', '4', '--meta', '{"trace": "4bf9"}')).out.trim()
    const worker = startCommand(['work', 'shell', '--', 'sleep', '600'], variablesOf(cluster))
    t.after(() => worker.child.kill('SIGKILL'))
    await worker.printed(/has failed in attempt 1: .*time limit/)
    await shows(/is dead\npayload: 1\npriority: 4\nmeta: {"trace":"4bf9"}\n/, 'job', 'shell', n)
    worker.child.kill('SIGTERM')
    await worker.ended
    assert.match((await command('queue', 'set', 'shell', '--rate', '10')).errors, /such as 10\/1s/)
  })

  test('the concurrency holds over several workers, and those that a rate holds back are woken', async (t) => {
    const queue = await made<number>('paced', { concurrency: 2, rate: { max: 4, perMs: 300 } })
    let [running, most] = [0, 0]
    for (const _ of [1, 2, 3])
      work(
        t,
        queue,
        async () => {
          most = Math.max(most, ++running)
          await new Promise((resolve) => setTimeout(resolve, 20))
          running--
        },
        4,
      )
    const jobs = await queue.addMany(Array(12).fill({ payload: 1 }))
    await Promise.all(jobs.map((job) => job.result()))
    assert.ok(most <= 2, `${most} jobs ran at once`)
  })

  test('queue.job shows the newest progress, and an erasure removes it with the job', async (t) => {
    const queue = await made<string>('slow')
    const release = new AbortController()
    work(t, queue, async (job) => {
      assert.throws(() => job.progress('x'.repeat(1023)), /at most 1024 bytes/)
      job.progress('secret 0')
      await waitFor(async () => (await story('slow', job.n)).progress === 'secret 0', 'the first value')
      for (let step = 1; step <= 100; step++) job.progress({ step: `secret ${step}` })
      await once(release.signal, 'abort')
    })
    const job = await queue.add('secret payload', { meta: { note: 'secret meta' } })
    await waitFor(
      async () => /progress: {"step":"secret 100"}/.test((await command('job', 'slow', String(job.n))).out),
      'the last value',
    )
    release.abort()
    await job.result()
    const { history, progress } = await story('slow', job.n)
    assert.deepEqual([history.map(({ event }) => event), progress], [['done'], undefined])
    assert.notDeepEqual(tracesIn(cluster.dataDir, ['secret 0', 'secret 100', 'secret meta']), [])
    const { erasure } = await useTool(cluster, 'erase', { kind: 'message', message: job.n, files_only: true })
    await untilErased(cluster, erasure)
    assert.deepEqual(tracesIn(cluster.dataDir, ['secret 0', 'secret 100', 'secret meta']), [])
  })

  test('a shared poll never gives an erased result, and agrees with queue.job about its neighbours', async () => {
    const queue = await made<number>('awaited')
    const jobs = await queue.addMany([0, 1, 2].map((payload) => ({ payload })))
    const read = () => Promise.all(jobs.map((job) => job.result().catch(({ code }) => code)))
    const waiting = read()
    const { lease } = await client.call('queue.take', { queue: 'awaited', max: 3, wait_ms: 30_000 })
    await client.call('queue.finish', { queue: 'awaited', lease, done: jobs.map(({ n }, result) => ({ n, result })) })
    assert.deepEqual(await waiting, [0, 1, 2])
    const { erasure } = await useTool(cluster, 'erase', { kind: 'message', message: jobs[1]!.n, files_only: true })
    assert.equal((await read())[1], 'not_found')
    await untilErased(cluster, erasure)
    const alone = jobs.map(({ n }) =>
      story('awaited', n).then(
        ({ result }) => result,
        ({ code }) => code,
      ),
    )
    assert.deepEqual(await read(), await Promise.all(alone))
  })

  test('a schedule fires each time once while servers are killed, and goes with its erased key', async () => {
    const queue = await made<unknown>('nightly')
    const set = () =>
      queue.schedule('tick', { everyMs: 1000 }, { note: 'secret plan', pdf: Buffer.of(1) }, { key: 'one' })
    const jobs = async () =>
      (await client.call('history', { channel: 'nightly', after: 0, limit: 1000 }, { deadlineMs: 60_000 }))
        .items as unknown as { payload: { pdf: Uint8Array }; meta: { due: number; missed: number } }[]
    const more = async (count: number) => {
      const { length } = await jobs()
      await waitFor(async () => (await jobs()).length >= length + count, 'further jobs', 90_000)
    }
    await set()
    await more(2)
    await set()
    const starts = SERVERS.map((name) => cluster.starts(name))
    for (const name of SERVERS) cluster.kill(name)
    await Promise.all(SERVERS.map((name, index) => cluster.back(name, starts[index]!)))
    await more(2)
    const all = await jobs()
    assert.deepEqual([...all[0]!.payload.pdf], [1])
    for (const [index, { meta }] of all.slice(1).entries())
      assert.equal(meta.due, all[index]!.meta.due + (all[index]!.meta.missed + 1) * 1000)
    await shows(/\ntick +nightly +every 1 s +\S.* \d+\n/, 'schedules')

    const { erasure } = await useTool(cluster, 'erase', {
      kind: 'key',
      channel: 'nightly',
      key: 'one',
      files_only: true,
    })
    await untilErased(cluster, erasure)
    assert.deepEqual(
      [tracesIn(cluster.dataDir, ['secret plan', '"tick"']), (await client.call('schedules', {})).schedules],
      [[], []],
    )
  })

  test('the erasure of a deleted schedule removes its name, its payload, its jobs and their results', async () => {
    const queue = await made<unknown>('reminders')
    const { times } = await queue.schedule('remind-maria', { everyMs: 1000 }, 'maria@example.org')
    assert.deepEqual(
      times.map((time) => time.getTime() - times[0]!.getTime()),
      [0, 1000, 2000],
    )
    const take = () => client.call('queue.take', { queue: 'reminders', max: 1, wait_ms: 10_000 })
    const { lease, jobs } = await take()
    await client.call('queue.finish', {
      queue: 'reminders',
      lease,
      done: [{ n: jobs[0]!.n, result: 'sent to maria@' }],
    })
    await take()
    await queue.unschedule('remind-maria')
    const other = await queue.add('for somebody else')
    const { out } = await command('erase', '--schedule', 'remind-maria', '--files-only', '--yes', '--json')
    await untilErased(cluster, JSON.parse(out).erasure)
    assert.deepEqual(tracesIn(cluster.dataDir, ['remind-maria', 'maria@']), [])
    const open = async () => (await client.call('queue.jobs', { queue: 'reminders' })).jobs.map(({ n }) => n)
    await waitFor(async () => String(await open()) === String(other.n), 'only the other job to be open')
  })

  test('two queues have a schedule with one name, and the commands ask which one is meant', async () => {
    for (const name of ['east', 'west']) {
      await made(name)
      await command('schedule', 'set', 'sync', name, `"to the ${name}"`, '--every', '1', '--dedupe-until', 'closed')
    }
    const views = async () => (await client.call('schedules', { search: 'sync' })).schedules
    await waitFor(
      async () => (await views()).filter(({ problem }) => problem?.reason === 'dedupe').length === 2,
      'both to wait',
    )
    await shows(/! sync \(west\): it waits, because job \d+ holds the name "sync"/, 'schedules')
    const erase = ['erase', '--schedule', 'sync', '--files-only', '--yes', '--json']
    for (const words of [['schedule', 'pause', 'sync'], erase])
      assert.match((await command(...words)).errors, /exists for 2 channels \("east", "west"\)/)
    await command('schedule', 'pause', 'sync', '--channel', 'west')
    const { code, out, errors } = await command(...erase, '--channel', 'east')
    assert.equal(code, 0, errors)
    await untilErased(cluster, JSON.parse(out).erasure)
    assert.deepEqual(tracesIn(cluster.dataDir, ['to the east']), [])
    assert.deepEqual(
      (await views()).map((one) => [one.channel, one.paused, one.dedupe_until]),
      [['west', true, 'closed']],
    )
    assert.equal((await client.call('history', { channel: 'west' })).items.length, 1)
    await client.call('schedule.delete', { schedule: 'sync' })
  })

  test('a printed command can be pasted if a name begins with a dash', async (t) => {
    const queue = client.queue('--yes')
    await queue.set({ attempts: 1, serial: true })
    const worker = queue.work({ onError() {} }, () => assert.fail('no'))
    t.after(() => worker.stop(0))
    const job = await queue.add(1)
    await assert.rejects(job.result(), { code: 'job_dead' })
    await worker.stop()
    await queue.add(2)
    const advice = (await checkQueues(client)).map((finding) => JSON.stringify(finding)).join()
    assert.ok(advice.includes(`queue retry -- --yes ${job.n},`), advice)
    const { errors } = await command('queue', 'dead', '--', '--yes')
    const printed = /compasso'? (queue retry .*)/.exec(errors)![1]!
    assert.match(printed, /^queue retry --group \w+ -- --yes$/)
    assert.equal((await command(...printed.replace('retry', 'retry --yes').split(' '))).code, 0)
    assert.equal((await queue.get(job.n))?.state, 'waiting')
  })

  test('the commands set, list and delete a schedule, and say what is wrong with one', async () => {
    await made('digests')
    const set = (...words: string[]) => command('schedule', 'set', 'digest', 'digests', '{"size": 21.0}', ...words)
    assert.match((await set('--cron', '0 7 29 2 *', '--timezone', 'JST')).errors, /"JST" is an abbreviation/)
    assert.match((await set('--cron', '0 0 31 2 *')).errors, /"0 0 31 2 \*" matches no time in the future/)
    assert.match((await set()).errors, /give either --cron or --every/)
    const { out } = await set('--cron', '0 7 29 2 *', '--timezone', 'America/Sao_Paulo', '--no-overlap')
    assert.match(out, /^schedule digest is set\n( {2}\w{3} \d{4}-02-29 07:00:00 UTC-03:00\n){3}$/)
    const next = await waitFor(async () => (await client.call('schedules', {})).schedules[0]?.next, 'its next time')
    assert.match(new Date(next).toISOString(), /-02-29T10:00:00.000Z$/)
    assert.equal((await command('schedule', 'pause', 'digest')).code, 0)
    await shows(/"overlap": ?false.*"paused": ?true.*"size": ?21\.0/s, 'schedules', '--json')
    assert.equal((await command('schedule', 'delete', 'digest')).code, 0)
    await assert.rejects(client.queue('digests').unschedule('digest'), { code: 'not_found' })
  })
})
