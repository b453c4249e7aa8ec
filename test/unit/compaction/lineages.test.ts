/** K37: an erasure knows whose a result is after the job's message has expired. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { hashOf } from '../../../src/protocol/hash.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { lineageBelow } from '../../../src/protocol/lineage.ts'
import { createCompletion } from '../../../src/server/queues/completion.ts'
import { encodeManifest, readManifest } from '../../../src/store/compaction/manifest.ts'
import { ROOT } from '../../runner/files.ts'
import { History, HOUR } from './history.ts'

const JOBS: Record<string, Data> = {
  plain: {},
  keyed: { key: 'customer-1' },
  other: { key: 'customer-2', user: 'rui' },
  written: { user: 'ana' },
  scheduled: { schedule: 'nightly' },
  step: { lineage: lineageBelow({ n: 1, channel: 'orders', key: hashOf('customer-3') }) },
  last: {},
}

/** A queue that keeps ten hours. */
function begin(level?: number) {
  const history = new History(level)
  const queue = (op: string, fields = {}): number =>
    history.add('queues', { op, queue: 'jobs', now: history.time, ...fields })
  history.add('channels', { channel: 'jobs' })
  queue('set', { from: 'last' })
  history.event('keep', { default: true, ms: 10 * HOUR })
  const names: string[] = []
  /** @returns a function that finishes the jobs */
  const add = (jobs: Record<string, Data>): (() => number) => {
    names.push(...Object.keys(jobs))
    const done = Object.entries(jobs).map(([name, fields]) => ({
      n: history.add('publications', { channel: 'jobs', ...fields, payload: 'payload.' }),
      result: `result of ${name}.`,
    }))
    return () =>
      queue('finish', { lease: queue('take', { worker: 'w', max: done.length, until: history.time + 1000 }), done })
  }
  const erase = (subject: Data, terms: Data = {}): void => {
    history.event('erase', subject)
    for (let cuts = 0; !history.cut(terms).isErased; cuts++) assert.ok(cuts < 100)
  }
  const lacking = (): string[] => names.filter((name) => history.traces(`result of ${name}.`).length === 0)
  const recorded = (): number => history.base!.lineages![0]!.jobs.flatMap(([, text]) => text.split(',')).length
  return { history, add, erase, lacking, recorded }
}

/** The jobs end six hours after their addition, and six more pass. */
function outlive(jobs: Record<string, Data>) {
  const scene = begin()
  const finish = scene.add(jobs)
  scene.history.age(6 * HOUR)
  finish()
  scene.history.age(6 * HOUR)
  assert.deepEqual([scene.history.traces('payload.'), scene.lacking()], [[], []])
  return scene
}

for (const [name, subject] of Object.entries({
  keyed: { kind: 'key', channel: 'jobs', key: 'customer-1' },
  written: { kind: 'user', user: 'ana' },
  scheduled: { kind: 'schedule', schedule: 'nightly', channel: 'jobs' },
  step: { kind: 'key', channel: 'orders', key: 'customer-3' },
}))
  test(`an erasure takes only the result of the job "${name}", and its record`, () => {
    const { history, erase, lacking, recorded } = outlive(JOBS)
    assert.deepEqual(['customer-', 'nightly', '"ana"'].flatMap(history.traces), [])
    const before = recorded()
    erase(subject)
    assert.deepEqual([lacking(), recorded()], [[name], before - 1])
  })

test('while an erasure is open, reads hide only the results of its own jobs', async () => {
  const { history } = outlive(JOBS)
  const jobs = history.all.filter(({ log }) => log === 'publications')
  const withoutMessages = {
    manifest: () => history.base,
    readable: () => null,
    isBehind: () => false,
    query: async () => ({ items: [], next: null, stale: false }),
  }
  const { hiddenAmong } = createCompletion(withoutMessages, history.state)
  const hidden = (): Promise<number[]> =>
    hiddenAmong(
      jobs.map(({ n }) => n),
      history.all.length,
    )
  history.event('erase', { kind: 'key', channel: 'jobs', key: 'customer-1' })
  assert.deepEqual(await hidden(), [jobs[1]!.n])
  history.event('erase', { kind: 'message', message: jobs[0]!.n })
  history.event('erase', { kind: 'user', user: 'ana' })
  assert.deepEqual(await hidden(), [jobs[0]!.n, jobs[1]!.n, jobs[3]!.n])
})

test('a job whose message expires while it is open is known from the moment of its end', () => {
  const { history, add, erase, lacking } = begin()
  const finish = add(JOBS)
  history.age(11 * HOUR)
  finish()
  erase({ kind: 'key', channel: 'jobs', key: 'customer-1' })
  assert.deepEqual([lacking(), history.traces('payload.')], [['keyed'], []])
  erase({ kind: 'user', user: 'ana' })
  assert.deepEqual(lacking(), ['keyed', 'written'])
})

test('messages that expire in several routine compactions are all recorded, and an erasure needs little room', () => {
  const { history, add, erase, lacking } = begin()
  const routine = { eager: false, piece: 600 }
  const finishes = Array.from({ length: 8 }, (_, hour) => {
    const finish = add({ [`ana ${hour}`]: { key: 'ana' }, [`rui ${hour}`]: { key: 'rui' } })
    history.age(HOUR, routine)
    return finish
  })
  history.age(HOUR, routine)
  for (const finish of finishes) finish()
  for (let hour = 0; hour < 9; hour++) history.age(HOUR, routine)
  history.cut()
  assert.deepEqual(history.traces('payload.'), [])
  erase({ kind: 'key', channel: 'jobs', key: 'ana' }, { room: 700 })
  assert.deepEqual(
    lacking(),
    finishes.map((_, hour) => `ana ${hour}`),
  )
})

test('results from before the rise of the level are known if their messages were still there', () => {
  const { history, add, erase, lacking } = begin(LEVELS.removals - 1)
  const finish = add({ plain: {}, keyed: { key: 'ana' }, other: { key: 'rui' } })
  history.age(6 * HOUR)
  finish()
  assert.equal(history.cut().lineages, undefined)
  history.add('_rules', { level: LEVELS.removals })
  history.age(6 * HOUR)
  assert.deepEqual(history.traces('payload.'), [])
  erase({ kind: 'key', channel: 'jobs', key: 'ana' })
  assert.deepEqual(lacking(), ['keyed'])
})

test('a channel without keys or users needs no record, and loses nothing', () => {
  const { erase, lacking, recorded } = outlive({ first: {}, second: {} })
  assert.equal(recorded(), 0)
  erase({ kind: 'key', channel: 'jobs', key: 'ana' })
  assert.deepEqual(lacking(), [])
})

test('the records end with their results', () => {
  const { history, recorded } = outlive(JOBS)
  assert.equal(recorded(), 6)
  history.age(6 * HOUR)
  assert.equal(recorded(), 0)
})

test('a manifest without room records no further job, whose result then goes with any key', () => {
  const { history, add, erase, lacking } = begin()
  const finish = add({ keyed: { key: 'ana' }, other: { key: 'rui' } })
  history.age(6 * HOUR)
  const until = finish()
  history.cut().lineages![0]!.jobs.push([until, `1 ${'k'.repeat(8 << 20)}`])
  history.age(6 * HOUR)
  erase({ kind: 'key', channel: 'jobs', key: 'ana' })
  assert.deepEqual(lacking(), ['keyed', 'other'])
})

test('the same history gives the lineages of the stored manifest', () => {
  const { history, add } = outlive(JOBS)
  add({ recent: { key: 'ana' } })()
  const manifest = history.cut()
  const fixture = join(ROOT, 'test/vectors/manifest-level-19.bin')
  if (process.env.UPDATE === '1') writeFileSync(fixture, encodeManifest(manifest))
  const { lineages } = readManifest(readFileSync(fixture))
  assert.ok(lineages!.some(({ spans, jobs }) => spans.length > 0 && jobs.length > 0))
  assert.deepEqual(manifest.lineages, lineages)
})
