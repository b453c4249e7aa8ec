/** What the reads of queues add on request: why jobs wait, and the steps of a workflow. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Rights } from '../../../src/protocol/rights.ts'
import { findSteps } from '../../../src/server/queues/steps.ts'
import { listJobs } from '../../../src/services/queues/reads/reads.ts'
import { LeasedSpans, type Span, stepIn } from '../../../src/services/queues/steps/search.ts'
import type { Readable } from '../../../src/store/files/lines.ts'
import { createBench } from './harness.ts'

const queue = 'a'

function benchWith(settings: object) {
  const bench = createBench()
  bench.call('queue.set', { queue, lease_ms: 1000, ...settings })
  for (const payload of [1, 2]) bench.call('enqueue', { channel: queue, payload })
  const why = (): unknown => {
    const [view] = bench.call('queues', { queue, details: true }).queues
    return view.limited_by ?? view.untaken_ms
  }
  return { bench, why }
}

test('jobs count as untaken since a dead worker was last heard, even if its lease fills the concurrency', () => {
  const { bench, why } = benchWith({ concurrency: 1 })
  bench.now += 9000
  assert.equal(why(), 9000)
  bench.call('queue.take', { queue, worker: 'w' })
  assert.equal(why(), 'concurrency')
  bench.now += 7000
  assert.equal(why(), 7000)
})

test('a rate explains waiting jobs only until its window has room', () => {
  const { bench, why } = benchWith({ rate: { max: 1, per_ms: 5000 } })
  const { lease, jobs } = bench.call('queue.take', { queue })
  bench.call('queue.finish', { queue, lease, done: [{ n: jobs[0].n }] })
  assert.equal(why(), 'rate')
  bench.now += 6000
  assert.equal(why(), 6000)
})

test('jobs that are delayed or behind a dead one are not untaken', () => {
  const { bench, why } = benchWith({ serial: true })
  const { lease, jobs } = bench.call('queue.take', { queue })
  bench.call('queue.finish', { queue, lease, failed: [{ n: jobs[0].n, error: 'no', final: true }] })
  bench.now += 9000
  assert.equal(why(), undefined)
  bench.call('queue.purge', { queue })
  bench.call('enqueue', { channel: queue, payload: 3, delay_ms: 1000 })
  assert.equal(why(), undefined)
})

test('options that do not go together are refused', () => {
  const { call } = benchWith({}).bench
  assert.match(call('queue.jobs', { queue, finished: true, state: 'dead' }).description, /finished takes no state/)
  assert.match(call('queue.jobs', { queue, older: '1.0' }).description, /older needs finished/)
  assert.match(call('queue.jobs', { queue, finished: true, older: 'x' }).description, /^older: must be the value/)
})

test('previews are refused if the rights were checked before the server knew the channel of the queue', () => {
  const { state, call, now } = createBench()
  const request = { queue, previews: true }
  assert.deepEqual(listJobs.needs!(request, state), { read: [queue, queue] })
  call('queue.set', { queue, channel: 'secret' })
  const reasonFor = (read: string[], more: object): string | undefined => {
    const rights: Rights = { send: [], work: [], manage: [], read }
    const answer = listJobs.read({ ...request, ...more }, state, now, rights)
    return 'refusal' in answer ? answer.refusal.reason : undefined
  }
  for (const finished of [false, true]) {
    assert.equal(reasonFor([queue], { finished }), 'no_right')
    assert.equal(reasonFor([queue], { finished, previews: false }), undefined)
    assert.equal(reasonFor([queue, 'secret'], { finished }), undefined)
  }
})

test('steps are sought only where their parent may have had a lease', () => {
  const spans = new LeasedSpans(5)
  assert.deepEqual(spans.all(0, 0, 99), [])
  spans.add({ n: 110, op: 'finish', lease: 100, failed: [{ n: 5, attempt: 1 }] })
  assert.equal(spans.all(2, 200, 299).join(' '), '100,110 200,299')
  // The second lease has run out, and has left no line.
  spans.add({ n: 310, op: 'finish', lease: 300, done: [{ n: 5, attempt: 3 }] })
  assert.equal(spans.all(0, 0, 999).join(' '), '100,110 110,310')
})

test('the search for steps reads a part of a long file at a time, and finds each step once', async () => {
  const names = Array.from({ length: 250 }, (_, index) => `step ${index}`)
  const messages = names.flatMap((name, index) => [
    { dedupe: `7/p/${name}`, payload: 1 },
    { dedupe: `70/p/${name}`, payload: 1 },
    { dedupe: `7/other/${name}`, payload: { dedupe: '7/p/no', text: 'x'.repeat(index < 90 ? 250_000 : 1) } },
  ])
  const lines = messages.map((message, index) => `${JSON.stringify({ n: index + 1, channel: queue, ...message })}\n`)
  const bytes = Buffer.from(lines.join(''))
  const file = { length: bytes.length, read: async (from, to) => bytes.subarray(from, to) } as Readable
  const upTo = lines.length
  const search = { parent: 7, spans: [[0, upTo] as Span], upTo, stepOf: (item: never) => stepIn(item, 'p', 7) }
  const pages = [await findSteps(file, { ...search, after: 0 })]
  while (pages.at(-1)!.more) pages.push(await findSteps(file, { ...search, after: pages.at(-1)!.after }))
  assert.deepEqual(
    pages.flatMap(({ found }) => found.map(({ name }) => name)),
    names,
  )
  assert.ok(pages[0]!.found.length < 90)
  assert.equal(pages[1]!.found.length, 100)
})
