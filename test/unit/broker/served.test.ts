/** RPC workers in the broker: the forms of their messages, their limits, and who may serve. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { whyNotServe } from '../../../src/broker/served/access.ts'
import { MAX_CALLERS } from '../../../src/broker/served/pool.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { refuse } from '../../../src/protocol/errors.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { createBroker, type Peer, serve } from './served-harness.ts'

const resize = (id: string, data: Data = {}): Envelope => ({ service: 'resize', id, data })
const answer = (worker: Peer, outcome: Data): boolean =>
  worker.say(serve({ call: worker.next().data.call, ...outcome }))
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')

/** An encoded value in which these bytes stand for the text `HERE`. */
function withBytes(value: unknown, bytes: Buffer): Buffer {
  const packed = encode(value)
  const at = packed.indexOf(encode('HERE'))
  return Buffer.concat([packed.subarray(0, at), bytes, packed.subarray(at + 5)])
}

test('without workers, everything but serve is left to the servers', () => {
  const caller = createBroker().connect()
  const bodies = [resize('1'), [resize('1'), serve()], { service: 'services' }, 7, hex('82 a7'), hex('dc ff'), hex('')]
  for (const body of bodies) assert.equal(caller.say(body), false)
})

test('requests and replies pass byte for byte, whatever the form of their envelopes', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.worker(), broker.connect()]
  // {b: 21.0, a: 2^64 - 1, "1": bytes}
  const data = hex('83 a162 cb4035000000000000 a161 cfffffffffffffffff a131 c402ff00')
  caller.say(withBytes({ data: 'HERE', id: '1', service: Buffer.from('resize') }, data))
  assert.ok(worker.got[0]!.at(-1)!.includes(data))
  worker.say(withBytes(serve({ call: worker.next().data.call, reply: 'HERE' }), data))
  assert.ok(caller.got[0]!.at(-1)!.includes(data.subarray(1)))
  assert.deepEqual(Object.keys(caller.next().data), ['1', 'b', 'a', 'timestamp', 'clock'])
})

test('in JSON, floats stay floats and integers keep their digits', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.connect(), broker.connect()]
  const fields = '"t":21.0,"n":18446744073709551615,"raw":{"$bin":"/wA="}'
  worker.say(Buffer.from(JSON.stringify(serve())))
  broker.answerAll()
  caller.say(Buffer.from(`{"service":"resize","data":{${fields}}}`))
  const call = worker.got[0]!.at(-1)!.toString()
  assert.ok(call.includes(`"request":{${fields}}`), call)
  worker.say(
    Buffer.from(
      `{"service":"serve","data":{"name":"resize","call":"${JSON.parse(call).data.call}","reply":{${fields}}}}`,
    ),
  )
  assert.match(
    caller.got[0]!.at(-1)!.toString(),
    /^\{"service":"resize","data":\{"t":21\.0,"n":18446744073709551615,"raw"/,
  )
})

test('any reply becomes a map, and any error gets a code', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.worker(), broker.connect()]
  const error = (code: string, description: string, retriable = false): Data => ({
    status: 'erro',
    code,
    description,
    message: description,
    retriable,
  })
  const cases: [Data, Data][] = [
    [{ reply: [1, 2] }, { result: [1, 2] }],
    [{ reply: null }, {}],
    [{ reply: { clock: 'noon', a: 1 } }, { a: 1 }],
    [{ error: 'x'.repeat(1025) }, error('internal', 'x'.repeat(1024))],
    [{ error: { code: 'too_dark', description: 'no light' } }, error('too_dark', 'no light')],
    [{ error: { code: 'unavailable', message: 'later' } }, error('unavailable', 'later', true)],
    [{ error: 7 }, error('internal', '7')],
  ]
  for (const [index, [outcome, expected]] of cases.entries()) {
    caller.say(resize(String(index)))
    answer(worker, outcome)
    const { timestamp, clock, ...data } = caller.next().data
    assert.deepEqual([data, timestamp, typeof clock], [expected, 1234, 'number'])
  }
  caller.say(resize('4'))
  assert.deepEqual([caller.next().data.code, worker.got.length], ['too_dark', 0])
  caller.say(resize('5'))
  assert.equal(worker.next().data.id, '5', 'after a retriable error, the call runs again')
})

test('a used id is refused with other content, while its call runs and afterwards', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.worker(), broker.connect()]
  caller.say(resize('1', { width: 1, height: 2 }))
  caller.say(resize('1', { width: 2, height: 1 }))
  assert.equal(caller.next().data.reason, 'id_reused')
  answer(worker, { reply: { result: 'done' } })
  assert.equal(caller.next().data.result, 'done')
  caller.say(resize('1', { width: 3, height: 2 }))
  assert.equal(caller.next().data.reason, 'id_reused')
  caller.say(resize('1', { height: 2, width: 1, timestamp: 5 }))
  assert.equal(caller.next().data.result, 'done')
})

test('the same id with another token is another call, and only its worker can answer a call', () => {
  const broker = createBroker()
  const [first, second, caller] = [broker.worker(), broker.worker(), broker.connect()]
  caller.say(resize('1', { token: 'ana' }))
  caller.say(resize('1', { token: 'rui' }))
  assert.deepEqual(second.next().data.request, { token: 'rui' })
  second.say(serve({ call: first.next().data.call, reply: {} }))
  assert.equal(caller.got.length, 0)
})

test('a repeated serve takes the place of the first, or gets the same call', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.connect(), broker.connect()]
  worker.say(serve({}, 'a'))
  broker.answerAll()
  worker.say(serve({}, 'a'))
  caller.say([resize('1'), resize('2')])
  worker.say(serve({}, 'a'))
  assert.deepEqual([worker.next().data.id, worker.next().data.id, worker.got.length], ['1', '1', 0])
})

test('a worker that leaves gets no further call, and can still answer', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.worker(), broker.connect()]
  worker.say(serve())
  caller.say(resize('1'))
  const { call } = worker.next().data
  worker.say(serve({ last: true }))
  assert.deepEqual([worker.next().data.call, worker.next().data.call], [undefined, undefined])
  caller.say(resize('2'))
  assert.deepEqual([caller.next().data.description, broker.served.workers.get('resize')], ['no worker for resize', 0])
  worker.say(serve({ call, reply: { done: true }, last: true }))
  assert.equal(caller.next().data.done, true)
})

test('a call that ends three workers fails, and the call beside it does not', () => {
  const broker = createBroker()
  const caller = broker.connect()
  for (let deaths = 0; deaths < 3; deaths++) {
    const worker = broker.worker()
    worker.say(serve())
    if (deaths === 0) for (const id of ['deadly', 'harmless']) caller.say(resize(id))
    assert.equal(worker.got.length, deaths < 2 ? 2 : 1)
    worker.close()
  }
  const { id, data } = caller.next()
  assert.deepEqual([id, data.code, data.retriable], ['deadly', 'internal', false])
  assert.equal(broker.worker().next().data.id, 'harmless')
})

test('lost workers count for a call also if its caller was given up meanwhile', () => {
  const broker = createBroker()
  const caller = broker.connect()
  for (const expected of ['unavailable', 'unavailable', 'internal']) {
    const worker = broker.worker()
    caller.say(resize('deadly'))
    worker.close()
    broker.pass(10_000)
    assert.equal(caller.next().data.code, expected)
  }
})

test("a refusal, and the reply of a plug-in's serve, reach the client and make no worker", () => {
  const broker = createBroker((name) => (name === 'secret' ? refuse('unauthorised', 'no') : null))
  assert.equal(broker.worker('secret').next().data.code, 'unauthorised')
  assert.match(String(broker.worker('Resize').next().data.description), /^name must be/)
  const client = broker.connect()
  const [request, reply] = [encode(serve()), encode({ service: 'serve', data: { status: 'OK', dish: 'soup' } })]
  client.say(request)
  assert.deepEqual(broker.toServers[0]!.body, request)
  broker.served.heard(broker.toServers[0]!.route, reply, 0)
  assert.deepEqual([client.got[0]!.at(-1), broker.served.isIdle], [reply, true])
})

test('each limit is refused just above it', () => {
  const broker = createBroker()
  const [worker, caller] = [broker.worker(), broker.connect()]
  worker.say(serve({ wait_ms: 30_001 }))
  broker.answerAll()
  assert.match(String(worker.next().data.description), /^wait_ms must be a whole number from 0 to 30000/)

  const nested = (levels: number): Data => (levels === 1 ? {} : { in: nested(levels - 1) })
  caller.say(resize('deep', nested(15)))
  caller.say(resize('large', { text: 'x'.repeat(LIMITS.frameBytes - 2048) }))
  assert.deepEqual([caller.next().data.code, caller.next().data.code], ['bad_request', 'too_large'])

  caller.say([resize('1', nested(14)), resize('2')])
  for (const _ of [1, 2]) answer(worker, { reply: 'x'.repeat(600_000) })
  assert.deepEqual(
    caller.next<Envelope[]>().map(({ data }) => data.code),
    [undefined, 'too_large'],
  )
  caller.say(resize('2'))
  assert.equal(String(caller.next().data.result).length, 600_000, 'asked alone, the reply fits')

  for (let polls = 1; polls <= 1000; polls++) worker.say(serve())
  assert.deepEqual([worker.next().data.code, worker.got.length], ['too_large', 0])
  for (let calls = 0; calls <= MAX_CALLERS / 2; calls++) caller.say({ service: 'resize' })
  assert.deepEqual([caller.next().data.code, caller.got.length], ['unavailable', 0])
})

test('only the library gets signs of life, and only while it waits', () => {
  const broker = createBroker()
  const [worker, library, plain] = [broker.worker(), broker.connect(), broker.connect()]
  library.say(resize('1'), hex('000000000001'))
  plain.say(resize('1'))
  for (let i = 0; i < 3; i++) broker.pass(100)
  answer(worker, {})
  for (let i = 0; i < 3; i++) broker.pass(100)
  assert.deepEqual(
    library.got.map(([batch]) => batch!.readUIntBE(0, 6)),
    [0, 0, 1],
  )
  assert.equal(plain.got.length, 1)
})

test('beyond loopback a name must be listed, with keys a list is not enough, and a route wins', () => {
  const codeWith = (env: Record<string, string>) => whyNotServe(loadConfig(env), 'resize', null)?.code
  const open = { BIND_HOST: '0.0.0.0', ACCESS: 'open' }
  assert.equal(codeWith({}), undefined)
  assert.equal(codeWith({ SERVE_NAMES: 'ocr' }), 'unauthorised')
  assert.equal(codeWith(open), 'unauthorised')
  assert.equal(codeWith({ ...open, SERVE_NAMES: 'ocr, resize' }), undefined)
  assert.equal(codeWith({ ...open, SERVE_NAMES: '*' }), undefined)
  assert.equal(codeWith({ ACCESS: 'keys', SERVE_NAMES: '*' }), 'unauthorised')
  assert.equal(codeWith({ BROKER_ROUTES: 'resize=5566' }), 'reserved_name')
})

test('only a worker that watches is told that a call has no caller, and not while the caller retries', () => {
  for (const watch of [true, undefined]) {
    const broker = createBroker()
    const [worker, caller] = [broker.connect(), broker.connect()]
    worker.say(serve({ watch }))
    broker.answerAll()
    caller.say(resize('1'))
    const { call } = worker.next().data
    for (let retry = 0; retry < 3; retry++) {
      for (const ms of [10_000, 4000]) broker.pass(ms)
      caller.say(resize('1'))
    }
    broker.pass(10_000)
    assert.equal(worker.got.length, 0)
    for (const ms of [5000, 5000]) broker.pass(ms)
    if (watch) assert.equal(worker.next().data.abandoned, call)
    assert.equal(worker.got.length, 0)
  }
})
