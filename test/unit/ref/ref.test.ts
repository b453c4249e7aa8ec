import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { createRefState, type Persisted, readPersisted } from '../../../src/core/ref/state.ts'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { showChecked } from '../../../src/platform/disk/checked-json.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { isMap } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import type { View } from '../../../src/protocol/replica.ts'
import { Ref } from '../../../src/ref/ref.ts'
import { loadState, saveState, stateFile } from '../../../src/ref/state-file.ts'
import { spoil, spoilt } from '../hostile.ts'

const directory = mkdtempSync(join(tmpdir(), 'compasso-ref-'))
after(() => rmSync(directory, { recursive: true, force: true }))

type Reply = { service: string; id?: string; data: Record<string, unknown> }

function createTestRef(persisted: Persisted | null = null, saved?: () => Promise<void>) {
  const logged: string[] = []
  const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'test', { write: (line) => logged.push(line) })
  const sent: Buffer[][] = []
  const events: string[] = []
  const ref = new Ref({
    state: createRefState(persisted, 3, 0),
    logger,
    audit() {},
    keysDir: null,
    persist(state) {
      events.push('persist')
      // What is written must be readable at the next start.
      readPersisted(JSON.parse(JSON.stringify(state)))
      return saved?.()
    },
    send: (frames) => {
      events.push('send')
      sent.push(frames as Buffer[])
    },
  })
  // A server's socket has its instance for identity.
  const ask = (service: string, data: Record<string, unknown> = {}, now = 10_000): Reply => {
    sent.length = 0
    const identity = typeof data.instance === 'string' ? data.instance : 'client'
    ref.receive([Buffer.from(identity), Buffer.alloc(0), Buffer.from(encode({ service, data }))], now, true)
    ref.flush()
    const own = sent.findLast((frames) => frames[0]!.toString() === identity)
    assert.ok(own, `${service} was not answered`)
    return decode(own.at(-1)!) as Reply
  }
  return { ref, ask, sent, events, logged }
}

const report = (rank: number, instance: string) => ({
  user: `server-${rank}`,
  rank,
  instance,
  origin: null,
  fresh: true,
  installed: null,
  known: null,
  position: 0,
  cluster: '',
  recorded: 0,
  quorum: 0,
  joining: true,
  level: false,
  silent: [],
  hears: [],
  clock: 7,
  endpoint: { peer: 'tcp://127.0.0.1:1' },
})

test('on a slow disk, one state is written at a time, and each reply waits for its own', async () => {
  let finish = (): void => {}
  const { ref, events } = createTestRef(null, () => new Promise((resolve) => (finish = resolve)))
  for (const user of ['a', 'b', 'c']) {
    ref.receive(
      [Buffer.from(user), Buffer.alloc(0), Buffer.from(encode({ service: 'rank', data: { user } }))],
      10_000,
      true,
    )
    ref.flush()
  }
  assert.deepEqual(events.splice(0), ['persist'])
  finish()
  await new Promise(setImmediate)
  assert.deepEqual(events.splice(0), ['send', 'persist'])
  finish()
  await ref.saved()
  assert.deepEqual(events, ['send', 'send'])
})

test('a name keeps its rank permanently, and no rank is given twice', () => {
  const { ask } = createTestRef()
  const ranks = ['a', 'b', 'c', 'a', 'b'].map((user) => ask('rank', { user }).data.rank)
  assert.deepEqual(ranks, [1, 2, 3, 1, 2])
  assert.equal(ask('rank', { user: 'a', exclude: [1, 2, 3] }).data.rank, 4)
})

test("a server's clock is accepted however far ahead, and a forged one cannot exhaust the range", () => {
  const { ref, ask } = createTestRef()
  ask('heartbeat', { ...report(1, 'server-1-a'), clock: 2 ** 40 })
  assert.ok(ref.clock > 2 ** 40)
  ask('heartbeat', { ...report(1, 'server-1-a'), clock: 2 ** 53 - 1 })
  assert.ok(ref.clock < 2 ** 41)
})

test('every reply has a timestamp and a clock above the received one', () => {
  const { ask } = createTestRef()
  const first = ask('list', { clock: 100 })
  assert.ok(Number.isSafeInteger(first.data.timestamp))
  assert.ok((first.data.clock as number) > 100)
  assert.ok((ask('list').data.clock as number) > (first.data.clock as number))
  // A client that is absurdly far ahead is answered, but not believed.
  assert.ok((ask('list', { clock: 2 ** 50 }).data.clock as number) < 1000)
})

test('a course server sends its name and is listed while it is alive, without being a member', () => {
  const { ask } = createTestRef()
  const { rank } = ask('rank', { user: 'course' }).data
  assert.equal(ask('heartbeat', { user: 'course' }, 10_000).data.rank, rank)
  assert.deepEqual(ask('list', {}, 12_000).data.list, [{ name: 'course', rank, alive: true, member: false }])
  assert.deepEqual(ask('list', {}, 14_000).data.list, [])
})

test('a view is on disk before it is announced, and is pushed to its members', () => {
  const { ask, sent, events } = createTestRef()
  for (const rank of [1, 2]) assert.equal(ask('heartbeat', report(rank, `i${rank}`)).data.view, null)
  events.length = 0
  const { data } = ask('heartbeat', report(3, 'i3'))
  assert.equal((data.view as { number: number }).number, 1)
  assert.equal(events[0], 'persist')
  const pushed = sent.filter((frames) => (decode(frames.at(-1)!) as Reply).service === 'view')
  assert.deepEqual(pushed.map((frames) => frames[0]!.toString()).sort(), ['i1', 'i2', 'i3'])
  const push = decode(pushed[0]!.at(-1)!) as Reply
  assert.deepEqual([push.service, push.data.view], ['view', data.view])
  assert.equal((data.servers as unknown[]).length, 3)
})

test('garbage and unknown services get an error envelope', () => {
  const { ref, ask, sent } = createTestRef()
  const codeOf = (body: Buffer): unknown => {
    sent.length = 0
    ref.receive([Buffer.from('client'), Buffer.alloc(0), body], 1, true)
    ref.flush()
    return (decode(sent[0]!.at(-1)!) as Reply).data.code
  }
  assert.equal(codeOf(Buffer.from([0xc1])), 'bad_request')
  assert.equal(codeOf(Buffer.alloc(2000, 0x91)), 'bad_request')
  assert.equal(codeOf(Buffer.from(encode(7))), 'bad_request')
  assert.equal(ask('dance').data.code, 'unknown_service')
  assert.equal(ask('rank').data.code, 'bad_request')
  assert.equal(ask('rank', { user: 'a', exclude: 'b' }).data.code, 'bad_request')
  assert.equal(ask('heartbeat', { user: 'a', instance: 'b' }).data.code, 'bad_request')
  assert.equal(ask('forget', { rank: 'x' }).data.code, 'bad_request')
  assert.equal(ask('leave').data.code, 'bad_request')
  sent.length = 0
  ref.receive([Buffer.from('client')], 1, true)
  ref.receive([Buffer.from('client'), Buffer.from('x'), Buffer.from('y')], 1, true)
  ref.flush()
  assert.equal(sent.length, 0)
})

test('a batch is answered with a batch', () => {
  const { ref, sent } = createTestRef()
  ref.receive(
    [Buffer.from('c'), Buffer.alloc(0), Buffer.from(encode([{ service: 'list' }, { service: 'status', id: 'x' }]))],
    1,
    true,
  )
  ref.flush()
  const replies = decode(sent[0]!.at(-1)!) as Reply[]
  assert.deepEqual(
    replies.map(({ service, id }) => [service, id]),
    [
      ['list', undefined],
      ['status', 'x'],
    ],
  )
  assert.deepEqual(replies[1]!.data.ranks, [1, 2, 3])
})

test('a flood is answered with one write to the disk', () => {
  const { ref, sent, events } = createTestRef()
  const flood = Array.from({ length: 500 }, (_, i) => ({ service: 'rank', data: { user: `stranger${i}` } }))
  for (const half of [flood.slice(0, 250), flood.slice(250)])
    ref.receive([Buffer.from('client'), Buffer.alloc(0), Buffer.from(encode(half))], 1, true)
  ref.flush()
  assert.deepEqual(events, ['persist', 'send', 'send'])
  const ranks = sent.flatMap((frames) => (decode(frames.at(-1)!) as Reply[]).map(({ data }) => data.rank))
  assert.equal(new Set(ranks).size, 500)
})

test('a server cannot send requests on behalf of another', () => {
  const { ref, sent } = createTestRef()
  const say = (service: string): unknown => {
    sent.length = 0
    const body = encode({ service, data: report(1, 'i1') })
    ref.receive([Buffer.from('i2'), Buffer.alloc(0), Buffer.from(body)], 1, true)
    ref.flush()
    return (decode(sent[0]!.at(-1)!) as Reply).data.description
  }
  for (const service of ['heartbeat', 'leave'])
    assert.match(String(say(service)), /identity of the socket, "i2", got "i1"/)
})

test('the state file is read as it was written, and a damaged one is left alone', () => {
  const path = stateFile(directory)
  assert.equal(loadState(path), null)
  const state: Persisted = {
    cluster: 'c',
    ranks: [1, 2, 3] as Persisted['ranks'],
    names: {},
    view: null,
    installed: { 1: 7 },
  }
  saveState(path, state)
  assert.deepEqual(loadState(path), readPersisted({ ...state }))
  const good = readFileSync(path, 'utf8')
  writeFileSync(path, showChecked({ format: 2, ...state }))
  assert.throws(() => loadState(path), /format 2, of a newer version/)
  writeFileSync(path, good)
  const wrong = showChecked({ ...state, ranks: ['x'] })
  for (const text of ['', '[]', wrong, good.slice(0, -9), good.replace('"1": 7', '"1": 6')]) {
    writeFileSync(path, text)
    assert.throws(
      () => loadState(path),
      (error) => error instanceof StartError && error.message.includes(path),
    )
    assert.equal(readFileSync(path, 'utf8'), text)
  }
})

test('arbitrary requests leave ref answering, its state readable and its servers listed', async () => {
  await fc.assert(
    fc.property(spoilt, (all) => {
      const { ask, ref } = createTestRef()
      let view: View | null = null
      const beat = (rank: number): Record<string, unknown> => {
        const instance = `server-${rank}-a`
        const origin = view?.members.find((member) => member.instance === instance)?.origin ?? null
        const { cluster = '', number = 0, quorum = 0 } = view ?? {}
        const known = view === null ? null : { number, nonce: view.nonce }
        const inside = { cluster, origin, installed: known, known, recorded: number, quorum, fresh: view === null }
        return { ...report(rank, instance), ...inside, joining: origin === null, level: true }
      }
      for (const [index, one] of all.entries()) {
        const now = 10_000 + index * 500
        for (const rank of [1, 2, 3]) view = ask('heartbeat', beat(rank), now).data.view as View | null
        const services = ['heartbeat', 'heartbeat', 'heartbeat', 'rank', 'forget', 'list'] as const
        const data = spoil({ ...beat(one.to), exclude: [1] }, one)
        ask(services[one.which % services.length]!, isMap(data) ? data : {}, now)
        ref.tick(now)
      }
      assert.ok(view !== null)
    }),
    { numRuns: 200 },
  )
})

test('a heartbeat with an invalid view number, origin or endpoint is refused', () => {
  const { ask } = createTestRef()
  const good = report(1, 'server-1-a')
  const codeOf = (more: Record<string, unknown>): unknown => ask('heartbeat', { ...good, ...more }).data.code
  assert.equal(codeOf({}), undefined)
  for (const more of [
    { known: { number: 2 ** 53 - 1, nonce: 'x' } },
    { known: { number: 1e15, nonce: 'x' } },
    { rank: 10_000 },
    { origin: 'server-2@1' },
    { instance: '' },
  ])
    assert.equal(codeOf(more), 'bad_request', JSON.stringify(more))
  for (const peer of [
    'no endpoint',
    'tcp://',
    'tcp://a',
    'tcp://a:0',
    'tcp://a:65536',
    'tcp://*:1',
    'ipc://x',
    'tcp://a b:1',
  ])
    assert.equal(codeOf({ endpoint: { peer } }), 'bad_request', peer)
  for (const peer of ['tcp://server-1:5560', 'tcp://a_b.c:1', 'tcp://[::1]:65535'])
    assert.equal(codeOf({ endpoint: { peer } }), undefined, peer)
})

test('once a minute, the log says whose heartbeats arrive', () => {
  const { ref, ask, logged } = createTestRef()
  for (let now = 0; now < 130_000; now += 500) {
    for (const rank of now < 70_000 ? [1, 2, 3] : [1, 3]) ask('heartbeat', report(rank, `instance-${rank}`), now)
    ref.tick(now)
  }
  const told = logged.map((line) => JSON.parse(line)).filter(({ msg }) => msg === 'heartbeats')
  assert.deepEqual(
    told.map(({ heard, silent }) => `${heard} / ${silent}`),
    ['1,2,3 / ', '1,3 / 2'],
  )
})
