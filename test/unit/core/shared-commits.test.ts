/** When a `take` shares the commit of the request before it, on real replicas. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { requestOf, startReplicas } from './replicas.ts'

function start(settings: Data = {}) {
  const { servers, ask, settle } = startReplicas(3)
  let ids = 0
  /** @returns the answer to the last request, the commits of its server, and the operations that were stored */
  const run = (...requests: [string, Data][]) => {
    const { effects, files } = servers[0]!
    const before = files.get('queues')?.length ?? 0
    effects.length = 0
    ask(1, ...requests.map(([service, data]) => requestOf(`id${++ids}`, service, data)))
    settle()
    const reply = effects.find((effect) => effect.type === 'reply' && effect.replyTo === `id${ids}`)
    const { data } = (reply as { outcome: { data?: Data } }).outcome
    return {
      data: data as { lease: number; jobs: { n: number }[]; full?: true },
      commits: effects.filter(({ type }) => type === 'commit').length,
      ops: files
        .get('queues')!
        .slice(before)
        .map((line) => JSON.parse(line).op),
    }
  }
  run(['queue.set', { queue: 'q', ...settings }])
  run(['queue.set', { queue: 'other' }])
  return run
}

const add = (fields: Data = {}): [string, Data] => ['enqueue', { channel: 'q', payload: 1, ...fields }]
const TAKE: [string, Data] = ['queue.take', { queue: 'q' }]
const finish = ({ lease, jobs }: { lease: number; jobs: { n: number }[] }): [string, Data] => [
  'queue.finish',
  { queue: 'q', lease, done: jobs.map(({ n }) => ({ n })) },
]

test('a take directly after an enqueue gets its job in the same commit', () => {
  const run = start()
  for (const request of [
    add(),
    add({ key: 'k' }),
    add({ dedupe: 'a' }),
    add({ payload: undefined, jobs: [{ payload: 1 }] }),
  ]) {
    const { data, commits } = run(request, TAKE)
    assert.deepEqual([data.jobs.length, commits], [1, 1])
  }
})

test('so it does behind the jobs of other queues, but not behind a take of its own queue, or a duplicate', () => {
  const run = start()
  const { data, commits, ops } = run(
    add({ dedupe: 'a' }),
    add({ channel: 'other' }),
    ['queue.take', { queue: 'other' }],
    TAKE,
  )
  assert.deepEqual([data.jobs.length, commits, ops], [1, 1, ['take', 'take']])
  assert.deepEqual(run(add(), TAKE, add({ channel: 'other' }), TAKE).ops, ['take'])
  assert.deepEqual(run(add({ payload: undefined, jobs: [{ payload: 1, dedupe: 'a' }] }), TAKE).ops, ['add'])
})

const HELD: [string, Data, Data][] = [
  ['is delayed', {}, { delay_ms: 60_000 }],
  ['is for another channel', {}, { channel: 'other' }],
  ['waits behind its key', {}, { key: 'k' }],
  ['waits in a serial queue', { serial: true }, {}],
  ['is held back by the concurrency', { concurrency: 1 }, {}],
  ['is held back by the rate', { rate: { max: 1, per_ms: 60_000 } }, {}],
  ['is in a paused queue', { paused: true }, {}],
]
for (const [what, settings, fields] of HELD)
  test(`a take is not stored after the enqueue of a job that ${what}`, () => {
    const run = start(settings)
    run(add({ key: 'k' }), TAKE)
    const { data, ops } = run(add(fields), TAKE)
    assert.deepEqual([data.jobs, ops], [[], []])
  })

const BEHIND: [string, Data, Data][] = [
  ['any job', {}, {}],
  ['the next job of its key', {}, { key: 'k' }],
  ['the next job of a serial queue', { serial: true }, {}],
  ['a job that the concurrency has held back', { concurrency: 1 }, {}],
]
for (const [what, settings, fields] of BEHIND)
  test(`a take directly after a finish gets ${what} in the same commit, and is not stored if none is left`, () => {
    const run = start(settings)
    run(add(fields), add(fields))
    const second = run(finish(run(TAKE).data), TAKE)
    assert.deepEqual([second.data.jobs.length, second.commits, second.ops], [1, 1, ['finish', 'take']])
    assert.deepEqual(run(finish(second.data), TAKE).ops, ['finish'])
  })

test('a lease says whether it had no room for the next job', () => {
  const run = start()
  for (let i = 0; i < 4; i++) run(add({ payload: 'x'.repeat(150_000) }))
  const take = () => run(['queue.take', { queue: 'q', max: 10 }]).data
  assert.deepEqual(
    [take(), take()].map(({ jobs, full }) => [jobs.length, full]),
    [
      [2, true],
      [2, undefined],
    ],
  )
})
