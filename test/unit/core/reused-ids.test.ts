import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rememberLines } from '../../../src/core/restart/remember.ts'
import type { ClientRequest } from '../../../src/core/types.ts'
import { fingerprintOfWrite } from '../../../src/core/writes/reused-ids.ts'
import {
  createWindow,
  encodeWindow,
  findId,
  formatOfWindow,
  OF_OTHER,
  readWindow,
  SUCCESS,
} from '../../../src/core/writes/window.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { fingerprintOf } from '../../../src/protocol/fingerprint.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { Payload, PayloadBytes } from '../../../src/protocol/payload/payload.ts'
import { eraseAccount } from '../../../src/services/storage/account.ts'
import { readFixture } from '../queues/stored.ts'
import { requestOf, startReplicas } from './replicas.ts'

const json = (text: string): Payload => new PayloadBytes(Buffer.from(text))
const job = (channel: string, text: string, more: Data = {}): Data => ({ channel, payload: json(text), ...more })
const list = (...texts: string[]): Data => ({ channel: 'emails', jobs: texts.map((text) => ({ payload: json(text) })) })
const said = (message: string): Data => ({ user: 'ana', channel: 'samba', message })

function startWithQueues() {
  const replicas = startReplicas(3)
  const { servers, ask, settle, pass } = replicas
  ask(1, ...['emails', 'invoices'].map((queue) => requestOf(queue, 'queue.set', { queue })))
  settle()
  /** Sends each request to its server before any hears of another. @returns the reason, code or data of each answer */
  const race = (...requests: [rank: number, request: ClientRequest][]): unknown[] => {
    for (const { effects } of servers) effects.length = 0
    for (const [rank, request] of requests) ask(rank, request)
    settle()
    pass(100)
    return requests.map(([rank]) => {
      const { outcome } = servers[rank - 1]!.effects.find((effect) => effect.type === 'reply')!
      if ('later' in outcome) return outcome.later()
      return 'refusal' in outcome ? (outcome.refusal.reason ?? outcome.refusal.code) : (outcome as Data).data
    })
  }
  const call = (rank: number, service: string, data: Data): unknown =>
    race([rank, requestOf('order', service, data)])[0]
  const stored = (): unknown[] =>
    (servers[2]!.files.get('publications') ?? [])
      .map((line) => JSON.parse(line))
      .map((one) => one.payload ?? one.message)
  return { ...replicas, race, call, stored }
}

test('R11: a used id is refused with any other content, and its retry is answered in any encoding', () => {
  const { call, stored } = startWithQueues()
  const first = call(1, 'enqueue', job('emails', '{"to":"ana","items":[{"a":1,"b":2}]}'))
  assert.deepEqual(first, { status: 'OK', n: 7 })
  const others: [string, Data][] = [
    ['enqueue', job('invoices', '{"to":"ana","items":[{"a":1,"b":2}]}')],
    ['enqueue', job('emails', '{"to":"ana","items":[{"a":2,"b":1}]}')],
    ['enqueue', job('emails', '{"to":"ana","items":[{"a":1,"b":2}]}', { delay_ms: 1 })],
    ['enqueue', job('emails', '{"to":"ana","items":[{"a":1,"b":2}]}', { meta: { tenant: 7 } })],
    ['enqueue', list('1', '2')],
    ['publish', said('hello')],
    ['queue.purge', { queue: 'emails' }],
  ]
  for (const [service, data] of others) assert.equal(call(2, service, data), 'id_reused', JSON.stringify(data))
  const ofCopy = { key: null, timestamp: 9, token: 'new', meta: { traceparent: '00-1' } }
  assert.deepEqual(call(3, 'enqueue', job('emails', '{"items":[{"b":2,"a":1}],"to":"ana"}', ofCopy)), first)
  assert.equal(stored().length, 1)
})

test('R11: a retry may write a whole number as a float, as Python does and JavaScript cannot', () => {
  const of = (text: string): number => fingerprintOf('enqueue', { payload: json(text) })
  assert.equal(of('{"cents":10.0,"all":[-1.0,0.0]}'), of('{"cents":10,"all":[-1,0]}'))
  assert.equal(of('10.0'), of('10'))
  const others = ['1', '10', '15', '1.5', '1.05', '1.005', '"1.0"', '"1"']
  assert.equal(new Set(others.map(of)).size, others.length)
})

test('R11: an id whose request was refused keeps that refusal, and serves no other request', () => {
  const { call } = startWithQueues()
  assert.equal(call(1, 'enqueue', job('nowhere', '1')), 'unknown_queue')
  assert.equal(call(2, 'enqueue', job('emails', '1')), 'id_reused')
  assert.equal(call(3, 'enqueue', job('nowhere', '1')), 'unknown_queue')
})

test('R11: of two requests for jobs that meet in flight, the later one is refused and stores none', () => {
  for (const [first, ns] of [[list('1', '2'), 2] as const, [job('emails', '1'), 1] as const]) {
    const { race, call, stored, servers } = startWithQueues()
    const answers = race(
      [1, requestOf('order', 'enqueue', first)],
      [2, requestOf('order', 'enqueue', list('7', '8', '9'))],
    )
    assert.equal(answers[1], 'id_reused')
    assert.deepEqual(stored(), [1, 2].slice(0, ns))
    assert.equal(servers[1]!.effects.filter(({ type }) => type === 'notify').length, 0)
    assert.deepEqual(call(3, 'enqueue', first), answers[0])
    for (const { replica } of servers) assert.equal(replica.requests.writes.size, 0)
  }
})

test('R11: two publications that meet in flight are both stored, once, and a restart knows both', () => {
  const { race, call, stored, servers } = startWithQueues()
  const OK = { status: 'OK' }
  const publish = (text: string): ClientRequest => requestOf('order', 'publish', said(text))
  assert.deepEqual(race([1, publish('one')], [2, publish('two')], [3, publish('two')]), [OK, OK, OK])
  assert.deepEqual(
    ['one', 'two', 'three'].map((text) => call(3, 'publish', said(text))),
    [OK, OK, 'id_reused'],
  )
  assert.deepEqual(stored(), ['one', 'two'])
  const { replica, files } = servers[0]!
  const rebuilt = createWindow(replica.window.capacity)
  for (const [log, lines] of [...files].reverse())
    rememberLines(rebuilt, log, Buffer.from(lines.join(''), 'latin1'), replica.position)
  const encoded = Buffer.concat(encodeWindow(replica.window))
  assert.deepEqual(Buffer.concat(encodeWindow(rebuilt)), encoded)
  assert.equal(formatOfWindow(encoded), 2)
  assert.deepEqual(readWindow(rebuilt.capacity, encoded)!.fingerprints, replica.window.fingerprints)
})

test('R11: below level 19 no line has a fingerprint, and such an id matches anything afterwards', () => {
  const { call, servers } = startWithQueues()
  const setLevel = (level: number): void => {
    for (const { replica } of servers) Object.assign(replica.state!, { level })
  }
  setLevel(18)
  const first = call(1, 'enqueue', job('emails', '1'))
  assert.doesNotMatch(servers[0]!.files.get('publications')![0]!, /_fp/)
  setLevel(19)
  assert.deepEqual(call(2, 'enqueue', job('invoices', '2')), first)
})

test('the fixtures of lines with fingerprints and of their window keep their meaning', () => {
  const rebuilt = createWindow(8)
  rememberLines(rebuilt, 'publications', readFixture('fingerprints-level-19.jsonl'), 3)
  for (const window of [rebuilt, readWindow(8, readFixture('fingerprints-level-19.bin'))!])
    assert.deepEqual(
      [findId(window, 'old', 7), ...[5, 7, 9].map((fingerprint) => findId(window, 'order', fingerprint))],
      [SUCCESS, SUCCESS, SUCCESS, OF_OTHER],
    )
})

test('the erasure of an account may be repeated without its token, which the erasure has ended', () => {
  const request = requestOf('erase', 'account.erase', {})
  const [first, retry] = [{ user: 'ana', token: 'valid' }, { user: 'ana' }].map((data) =>
    fingerprintOfWrite({ level: LEVELS.fingerprints }, request, eraseAccount as never, data),
  )
  assert.notEqual(first, 0)
  assert.equal(retry, first)
})

test('a take may be repeated without its wait, but not for another queue', () => {
  const { race, call } = startWithQueues()
  race([1, requestOf('job', 'enqueue', job('emails', '1'))])
  const { lease } = call(1, 'queue.take', { queue: 'emails', wait_ms: 500 }) as Data
  assert.equal((call(2, 'queue.take', { queue: 'emails', lines: true }) as Data).lease, lease)
  assert.equal(call(2, 'queue.take', { queue: 'invoices' }), 'id_reused')
})

test('payloads that differ anywhere have different fingerprints, and those never change', () => {
  const long = 'x'.repeat(126)
  const texts = [
    ...['1', '"1"', '[1]', '[1,2]', '[2,1]', '[[1],2]', '[[1,2]]', '{}', '[]', 'null', '""', '{"a":null}'],
    ...['{"a":[1,2]}', '{"a":[2,1]}', '{"a":{"b":1},"c":2}', '{"a":{"c":2},"b":1}', '{"a":{"b":1,"c":2}}'],
    ...['[{"a":1},{"b":2}]', '[{"b":2},{"a":1}]', '"{a,b}"', '"{b,a}"', '["a","b"]', '["a\\",\\"b"]'],
    ...['', 'x', 'xx', 'y', '\\"', '\\\\', 'x\\"', 'x\\\\', 'xx\\"', 'xx\\\\', 'xx\\"{a,b}', 'xx\\"{b,a}'].flatMap(
      (end) => [1, 2].map((last) => `{"text":"${long}${end}","last":${last}}`),
    ),
  ]
  const fingerprints = texts.map((text) => fingerprintOf('enqueue', { payload: json(text) }))
  assert.equal(new Set(fingerprints).size, texts.length)
  for (const end of ['', 'x', '\\"', 'x\\\\', 'xx\\\\']) {
    const [a, b] = [`{"text":"${long}${end}","last":1}`, `{"last":1,"text":"${long}${end}"}`]
    assert.equal(fingerprintOf('enqueue', { payload: json(a) }), fingerprintOf('enqueue', { payload: new Payload(b) }))
  }
  const values = {
    fingerprints,
    text: long + long,
    bytes: Uint8Array.of(1),
    time: new Date(5),
    flag: true,
    big: 2n ** 60n,
  }
  assert.equal(fingerprintOf('any', values), 170462806)
})
