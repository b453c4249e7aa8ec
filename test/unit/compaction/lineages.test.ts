/** K37: an erasure knows whose a result is after the job's message has expired. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Folder } from '../../../sim/salvage/folder.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { hashOf } from '../../../src/protocol/hash.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { lineageBelow } from '../../../src/protocol/lineage.ts'
import { createCompletion } from '../../../src/server/queues/completion.ts'
import { lineageOf, readRecords, recordsIn } from '../../../src/store/compaction/lineage-files.ts'
import { encodeManifest, lowWaterMarkIn, readManifest } from '../../../src/store/compaction/manifest.ts'
import { ROOT } from '../../runner/files.ts'
import { compasso } from '../../support/clients/command.ts'
import { temporaryFolder } from '../../support/temporary.ts'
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
  const recorded = (): number =>
    (history.base!.lineageFiles ?? []).flatMap((file) => [...readRecords(history.access(), file)]).length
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

/** The files on a disk, without a checkpoint. */
function folderOf(t: TestContext, { files }: History): Folder {
  const folder = new Folder(temporaryFolder(t))
  mkdirSync(folder.path('archive'), { recursive: true })
  for (const [path, bytes] of files) writeFileSync(folder.path(path), bytes)
  return folder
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
    readArchived: async (name: string) => history.files.get(`archive/${name}`)!,
    isBehind: () => false,
    query: async () => ({ items: [], next: null, stale: false }),
  }
  const { hiddenAmong } = createCompletion(withoutMessages, history.state)
  const hidden = (): Promise<number[]> => hiddenAmong(jobs.map(({ n }) => n))
  history.event('erase', { kind: 'key', channel: 'jobs', key: 'customer-1' })
  assert.deepEqual(await hidden(), [jobs[1]!.n])
  history.event('erase', { kind: 'message', message: jobs[0]!.n })
  history.event('erase', { kind: 'user', user: 'ana' })
  assert.deepEqual(await hidden(), [jobs[0]!.n, jobs[1]!.n, jobs[3]!.n])
})

test('while an erasure is open, an export leaves out only the results of its own jobs', async (t) => {
  const { history, add } = begin()
  const finishEarly = add({ 'ana, recorded': { key: 'ana' }, 'rui, recorded': { key: 'rui' } })
  const finishLate = add({ 'ana, open': { key: 'ana' }, 'rui, open': { key: 'rui' } })
  history.age(6 * HOUR)
  finishEarly()
  history.age(6 * HOUR)
  finishLate()
  history.event('erase', { kind: 'key', channel: 'jobs', key: 'ana' })
  const { out, errors } = await compasso(['logs', 'export', '--data', folderOf(t, history).dataDir])
  assert.deepEqual(out.match(/(?<=result of )[^.]+/g), ['rui, recorded', 'rui, open'], errors)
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

test('any number of jobs is recorded, and the manifest does not grow with their records', () => {
  // Long lineages stand for many jobs: together they have 9 MB.
  const lineage = `m1 ${'k'.repeat(200_000)}`
  const { history, add, erase, lacking } = begin()
  const finishes = Array.from({ length: 45 }, (_, index) => add({ [`step ${index}`]: { lineage } }))
  finishes.push(add({ keyed: { key: 'ana' } }))
  history.age(6 * HOUR)
  for (const finish of finishes) finish()
  history.age(6 * HOUR)
  const manifestBytes = encodeManifest(history.base!).length
  erase({ kind: 'key', channel: 'jobs', key: 'ana' })
  assert.deepEqual(lacking(), ['keyed'])
  assert.ok(manifestBytes < 50_000)
})

/** So many jobs have records in several files. Every tenth is Ana's. */
function outliveMany() {
  const scene = begin()
  const { history, add } = scene
  const finishes = Array.from({ length: 8 }, (_, batch) => {
    const names = Array.from({ length: 50 }, (_, index) => 50 * batch + index)
    return add(Object.fromEntries(names.map((index) => [index, { user: index % 10 === 0 ? 'ana' : 'rui' }])))
  })
  history.age(6 * HOUR)
  for (const finish of finishes) finish()
  history.age(6 * HOUR)
  assert.ok(history.base!.lineageFiles!.length > 2)
  return { ...scene, ofAna: Array.from({ length: 40 }, (_, index) => String(10 * index)) }
}

test('an erasure with little room is complete only when its records are gone too', () => {
  const { history, lacking, recorded, ofAna } = outliveMany()
  history.event('erase', { kind: 'user', user: 'ana' })
  while (lacking().length < ofAna.length) history.cut({ room: 2500 })
  assert.deepEqual([history.base!.isErased, history.base!.next], [false, 'more'])
  for (let cuts = 0; !history.cut({ room: 0 }).isErased; cuts++) assert.ok(cuts < 10)
  assert.deepEqual([lacking(), recorded()], [ofAna, 360])
})

test('the erasure of a channel takes its records', () => {
  const { history, erase } = outliveMany()
  erase({ kind: 'channel', channel: 'jobs' })
  assert.equal(history.base!.lineageFiles, undefined)
})

test('a routine compaction reads no file of records, and few new records join a small file', () => {
  const { history, add, recorded } = begin()
  const finishes = Array.from({ length: 4 }, (_, hour) => {
    const finish = add({ [hour]: { key: 'ana' } })
    history.age(HOUR)
    return finish
  })
  history.age(4 * HOUR)
  for (const finish of finishes) finish()
  for (let hour = 0; hour < 7; hour++) history.age(HOUR)
  assert.deepEqual([recorded(), history.base!.lineageFiles!.length], [4, 1])
  history.cut()
  assert.ok(![...history.opened].some((path) => path.includes('lineages')))
})

test('K32: if a file of records is given up, an erasure leaves none of its subject, and the other files count', () => {
  const { history, erase, lacking, ofAna } = outliveMany()
  const [file] = history.base!.lineageFiles!
  const [path, count] = [`archive/${file!.name}`, [...readRecords(history.access(), file!)].length]
  history.files.get(path)!.fill(0)
  history.cut({ lost: [{ path, ranges: [[0, file!.bytes]] }] })
  assert.ok(!history.files.has(path))
  erase({ kind: 'user', user: 'ana' })
  const unknown = Array.from({ length: count }, (_, index) => String(index))
  assert.deepEqual(lacking(), [...new Set([...unknown, ...ofAna])])
})

test('K32: a salvage keeps the files of records that are whole or have a flipped bit, and names a lost one', async (t) => {
  const { history } = outliveMany()
  const folder = folderOf(t, history)
  const [lost, ...kept] = history.base!.lineageFiles!.map(({ name }) => `archive/${name}`)
  folder.edit(lost!, (bytes) => bytes.fill(0))
  folder.edit(kept[0]!, (bytes) => bytes.writeUInt8(bytes[9]! ^ 1, 9))
  await folder.salvage()
  assert.match(folder.report, /An erasure may take their results too/)
  const { lineageFiles } = readManifest(readFileSync(folder.path(`archive/manifest-${history.base!.cut + 1}.json`)))
  assert.deepEqual(lineageFiles, history.base!.lineageFiles!.slice(1))
  for (const path of kept) assert.deepEqual(readFileSync(folder.path(path)), history.files.get(path))
})

for (const piece of [2000, 1 << 20])
  test(`with little room and segments of ${piece} bytes, messages expire only as fast as their records fit`, () => {
    const { history, add } = begin()
    const keyed = { channel: 'jobs', key: 'rui', payload: 'payload.' }
    add({ first: { key: 'ana' }, second: { key: 'rui' } })()
    history.add('queues', { op: 'delete', queue: 'jobs', now: history.time })
    const messages = history.addMany('publications', keyed, 17_000)
    history.add('channels', { channel: 'chat' })
    const chat = history.publish('chat', 1)
    history.cut({ piece })
    history.time += 11 * HOUR
    const { next } = history.cut({ piece, room: 0 })
    const floors = (): number[] => ['jobs', 'chat'].map((name) => lowWaterMarkIn(history.base, 'publications', name))
    assert.deepEqual([next, floors()], ['more', [messages[16_384 - 3], chat[0]]])
    history.cut({ piece })
    assert.deepEqual([floors(), history.traces('payload.')], [[messages.at(-1), chat[0]], []])
  })

const fixture = (name: string): string => join(ROOT, 'test/vectors', name)

test('the same history gives the stored manifest and file of lineages', () => {
  const { history, add } = outlive(JOBS)
  add({ recent: { key: 'ana' } })()
  const manifest = history.cut()
  const file = history.files.get(`archive/${manifest.lineageFiles![0]!.name}`)!
  const [ofManifest, ofFile] = [fixture('manifest-level-19.bin'), fixture('lineages-level-19.bin')]
  if (process.env.UPDATE === '1') {
    writeFileSync(ofManifest, encodeManifest(manifest))
    writeFileSync(ofFile, file)
  }
  const { lineages, lineageFiles } = readManifest(readFileSync(ofManifest))
  assert.ok(lineages!.some(({ spans }) => spans.length > 0))
  assert.deepEqual([manifest.lineages, manifest.lineageFiles, file], [lineages, lineageFiles, readFileSync(ofFile)])
  const [keyed] = recordsIn(readFileSync(ofFile))
  assert.equal(lineageOf(keyed!), lineageBelow({ n: keyed!.job, channel: 'jobs', key: hashOf('customer-1') }))
})
