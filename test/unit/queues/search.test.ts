/** The search, the groups of dead jobs, and how a body of AMQP is shown. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { showPayload } from '../../../src/protocol/payload/shown.ts'
import { createCompletion, type Files } from '../../../src/server/queues/completion.ts'
import { readDeadGroups } from '../../../src/server/queues/dead-groups.ts'
import { askedJob } from '../../../src/server/queues/read-replies.ts'
import { search } from '../../../src/server/queues/search.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { patternOf } from '../../../src/services/queues/reads/matching.ts'
import type { DeadPage, FoundPage } from '../../../src/services/queues/view.ts'
import type { Manifest } from '../../../src/store/compaction/manifest.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import type { WholeLog } from '../../../src/store/files/whole.ts'
import { createBench } from './harness.ts'

function setUp(...options: Parameters<typeof createBench>) {
  const bench = createBench(...options)
  const { call, state, lines } = bench
  call('queue.set', { queue: 'q', attempts: 2, backoff_ms: 0 })
  const [queue, position] = [state.queues.byName.get('q')!, () => lines.length]
  const open = (floor = 0) => {
    const whole = lines.map((line, at) => `{"n":${at + 1},${line.slice(1)}`)
    const having = (text: string) => Buffer.from(whole.filter((line) => line.includes(text)).join(''))
    const bytes = { publications: having('"payload":'), queues: having('"queue":') }
    const readable = (log: string) => ({ ...inMemory(log, bytes[log as 'queues']), declared: CATALOG.of(log) })
    const manifest = { cut: 0, position: 0, files: { publications: { floors: [['q', floor]] } } }
    const files: Files = {
      readArchived: assert.fail,
      manifest: () => manifest as unknown as Manifest,
      readable,
      isBehind: () => false,
      query: async (query, upTo) => ({
        ...(await queryLines(readable(query.log) as WholeLog, query, upTo)),
        stale: false,
      }),
    }
    const see = (n: number) => askedJob(queue, n, bench.now)
    return { files, completion: createCompletion(files, state), queue, see, position }
  }
  const pages = async (text: string, floor = 0): Promise<FoundPage[]> => {
    const searched = open(floor)
    const all = [await search(searched, text, null)]
    while (all.at(-1)!.next !== null) all.push(await search(searched, text, all.at(-1)!.next))
    return all
  }
  const take = (max = 1) => call('queue.take', { queue: 'q', max })
  return {
    bench,
    call,
    take,
    pages,
    add: (payload: unknown, more: Data = {}): number => call('enqueue', { channel: 'q', payload, ...more }).n,
    find: async (text: string, floor = 0) =>
      (await pages(text, floor)).flatMap(({ jobs }) => jobs.map(({ n, state }) => `${n} ${state}`)),
    groups: (after = 0) => readDeadGroups(open().completion, queue, after, bench.now),
    kill(max: number, errorOf: (n: number) => string): void {
      const { lease, jobs } = take(max)
      const failed = (jobs as { n: number }[]).map(({ n }) => ({ n, error: errorOf(n), final: true }))
      assert.equal(call('queue.finish', { queue: 'q', lease, failed }).status, 'OK')
    },
  }
}

test('a search ignores case, accents and escapes, and sees only messages of its queue', async () => {
  const { add, call, find } = setUp()
  const bytes = Buffer.concat([Buffer.of(255), Buffer.from('joão')])
  const ns = [{ to: 'JOÃO' }, 'Joa\u0303o', '{"to": "Jo\\u00e3o"}', bytes].map((payload) => add(payload))
  for (const payload of [bytes, '["Jo\\u00e3o"]']) {
    const alone = setUp()
    alone.add(payload)
    assert.equal((await alone.find('joao')).length, 1)
  }
  const other = add('C:\\new "Straße"', { key: 'maria', dedupe: 'order-7', meta: { shop: 'Évora' } })
  for (const text of ['maria', 'order-7', 'evora']) assert.deepEqual(await find(text), [`${other} waiting`])
  call('queue.set', { queue: 'r' })
  add('joao', { channel: 'r' })
  for (const text of ['joao', 'JoÃo']) assert.deepEqual(await find(text), ns.map((n) => `${n} waiting`).reverse())
  assert.deepEqual(await find('"to": "joão"'), [`${ns[2]} waiting`])
  assert.deepEqual(await find('c:\\new "strasse'), [`${other} waiting`])
  for (const text of ['.*', 'payload']) assert.deepEqual(await find(text), [])
  for (const bad of [{ text: ' \u0303' }, { text: 7 }, { text: 'x'.repeat(201) }, { text: 'a', before: 'b' }])
    assert.match(call('queue:search', { queue: 'q', ...bad }).description, /^(text|before): must be/)
})

test('a search finds jobs in every state and in the backlog, unless they are erased or have expired', async () => {
  const { add, bench, call, find, kill, take } = setUp({ ready: 1 })
  const [dead, dropped, done, leased, next] = [1, 2, 3, 4, 5].map(() => add('word'))
  const far = add('word', { user: 'eva' })
  for (const _ of [dead, dropped]) kill(1, () => 'Refused\n--- stack ---\nat send')
  call('queue.drop', { queue: 'q', jobs: [dropped] })
  call('queue.finish', { queue: 'q', lease: take().lease, done: [{ n: done }] })
  take()
  const all = [
    `${far} waiting`,
    `${next} waiting`,
    `${leased} leased`,
    `${done} done`,
    `${dropped} dropped`,
    `${dead} dead`,
  ]
  assert.deepEqual([await find('word'), await find('refused'), await find('send')], [all, all.slice(4), []])
  assert.deepEqual([await find('word', done), await find('refused', done)], [all.toSpliced(3, 2), all.slice(5)])
  bench.now += 3_600_000
  assert.deepEqual(await find('lease ran out'), [`${leased} waiting`])
  const last = Array.from({ length: 9 }, (_, index) => add(`late ${index}`, { user: 'eva' })).at(-1)!
  assert.ok(!bench.state.queues.byName.get('q')!.jobs.has(last))
  assert.deepEqual(await find('late 8'), [`${last} waiting`])
  call('(erase)', { kind: 'user', user: 'eva' })
  assert.deepEqual([await find('late'), (await find('word')).length], [[], 5])
})

test('pages are bounded, and miss no job, also within one line of errors', async () => {
  const { add, kill, pages } = setUp()
  const ns = Array.from({ length: 60 }, () => add(1))
  kill(60, () => 'needle')
  for (let count = 0; count < 30; count++) ns.push(add(`${'x'.repeat(200_000)} needle`))
  const all = await pages('needle')
  assert.deepEqual(
    all.flatMap(({ jobs }) => jobs.map(({ n }) => n)),
    ns.reverse(),
  )
  assert.ok(all.every(({ jobs, searched }, at) => jobs.length <= 25 && searched >= (all[at - 1]?.searched ?? 0)))
  assert.equal((await pages('nothing')).length, 2)
})

test('errors that differ only in numbers and ids have one pattern', () => {
  const kinds = [
    ['order 7 costs 1,200.50', 'order 1234 costs -3'],
    ['no user 550e8400-e29b-41d4-a716-446655440000', 'no user abcdefab-face-4bad-beef-00000000000a'],
    ['no customer cus_NffrFeUfNVaHib', 'no customer cus_9s6XKzkNRiz8i3'],
    ['ana@a.example bounced at 2027-01-01T10:00:00Z', 'joão.b@b.example bounced at 2027-01-02T11:00:00.5+01:00'],
    ['ECONNREFUSED 10.0.0.1:5432', 'ECONNREFUSED 10.0.0.22:5433'],
    ['ETIMEDOUT 10.0.0.1:5432'],
    ["KeyError: 'name'"],
    ["KeyError: 'price'"],
    ['S3Error'],
    ['EC2Error'],
    ['status 12ab at HTTP 10.0.0.1, zip code 123', 'status 345678 at HTTP 192.168.0.1, zip code 456'],
    ...[
      'HTTP N',
      'HTTP Error N:',
      'SMTP N',
      'status code N.',
      '{"statusCode":N}',
      'N Client Error',
      'exit code N',
    ].flatMap((form) =>
      ['404', '429'].map((code) => [101, 102].map((order) => `${form.replace('N', code)} for order ${order}`)),
    ),
  ]
  for (const errors of kinds) assert.equal(patternOf(errors[0]!), patternOf(errors.at(-1)!))
  assert.equal(new Set(kinds.flat().map(patternOf)).size, kinds.length)
})

test('the pages of groups have each dead job once, whether errors are alike or not', async () => {
  const { add, kill, groups } = setUp()
  const ns = Array.from({ length: 1301 }, () => add(1))
  for (let count = 0; count < 11; count++) kill(100, (n) => `order ${n} failed`)
  kill(200, (n) => String.fromCharCode(0x4e00 + n))
  const all: DeadPage[] = [await groups()]
  while (all.at(-1)!.next !== null) all.push(await groups(all.at(-1)!.next!))
  assert.deepEqual(
    all.map((page) => page.groups.length),
    [1, 101, 100],
  )
  assert.equal(all[0]!.groups[0]!.group, all[1]!.groups[0]!.group)
  assert.deepEqual(
    all.flatMap((page) => page.groups.flatMap(({ jobs }) => jobs)),
    ns.slice(0, -1),
  )
})

test('an action on a group touches no job that has lived since it was counted', async () => {
  const { add, bench, call, kill, groups, take } = setUp()
  const jobs = [add(1), add(2)]
  kill(2, () => 'no')
  const counted = { queue: 'q', jobs, dead_since: (await groups()).dead_since }
  const { log, body } = bench.prepare('queue.drop', counted)
  assert.equal(JSON.stringify(body), '{"op":"drop","queue":"q","now":1800000000000,"jobs":[3,4],"dead_since":6}')
  for (const change of [() => call('queue.retry', { queue: 'q', jobs: [jobs[0]] }), () => kill(1, () => 'other')]) {
    change()
    assert.match(call('queue.drop', counted).description, /has not stayed dead/)
    assert.equal(bench.apply(log, body), 'not_found')
  }
  jobs.push(add(3))
  for (const _ of [1, 2]) {
    take()
    bench.now += 3_600_000
  }
  assert.equal(call('queue.retry', { ...counted, dead_since: (await groups()).dead_since }).status, 'OK')
})

test('only a JSON body from AMQP loses its quotes', () => {
  const meta = { exchange: '', routing_key: 'q' }
  assert.equal(
    showPayload({ meta, payload: '{\n  "id": 9007199254740993, "t": 1.0}' }),
    '{ "id": 9007199254740993, "t": 1.0}',
  )
  assert.equal(showPayload({ meta, large: { bytes: 300_000, preview: '"{\\"a\\": \\' } }), '(300000 bytes) {"a":…')
  for (const item of [{ payload: '{}' }, { meta, payload: '{no' }, { meta, payload: '7' }])
    assert.equal(showPayload(item), JSON.stringify(item.payload))
})
