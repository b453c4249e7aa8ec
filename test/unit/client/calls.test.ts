import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallError } from '../../../src/client/error.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { ok, start, unavailable } from './calls-harness.ts'

test('one call is sent alone and several as an array, each with id, clock and time', () => {
  const { table, sent, add } = start()
  add('login', { user: 'ana' })
  table.flush(5)
  add('publish')
  add('publish')
  table.flush(6)
  assert.deepEqual(
    sent.map(({ array, envelopes }) => [array, envelopes.length]),
    [
      [false, 1],
      [true, 2],
    ],
  )
  assert.deepEqual(sent[0]!.envelopes[0], {
    service: 'login',
    id: 'id-1',
    data: { timestamp: 5, clock: 1, user: 'ana' },
  })
  assert.deepEqual(
    sent[1]!.envelopes.map(({ id, data }) => [id, data.clock]),
    [
      ['id-2', 2],
      // A batch is one message, so it has one clock.
      ['id-3', 2],
    ],
  )
})

test('calls are batched by service, and a batch holds a third of the calls in flight, from 100 to 1,000', () => {
  const { table, sent, add } = start()
  for (let i = 0; i < 250; i++) add(i % 2 === 0 ? 'publish' : 'mean')
  table.flush(0)
  assert.deepEqual(
    sent.map(({ envelopes }) => `${envelopes[0]!.service} ${envelopes.length}`),
    ['publish 100', 'publish 25', 'mean 100', 'mean 25'],
  )
  const many = start()
  for (let i = 0; i < 1200; i++) many.add('publish')
  many.table.flush(0)
  assert.deepEqual(
    many.sent.map(({ envelopes }) => envelopes.length),
    [400, 400, 400],
  )
  const large = start()
  for (let i = 0; i < 12_000; i++) large.add('publish')
  large.table.flush(0)
  assert.deepEqual([...new Set(large.sent.map(({ envelopes }) => envelopes.length))], [1000])
})

test('a call whose result did not fit a batch reply is resent alone, as are later calls of its service', () => {
  const { table, sent, add, reply } = start()
  const describeSent = (from: number): string[] =>
    sent.slice(from).map(({ array, envelopes }) => `${envelopes[0]!.service} ${envelopes.length} ${array}`)
  const tooLarge = { status: 'erro', code: 'too_large', description: 'the answer is too large', retriable: false }
  const pages = Array.from({ length: 3 }, () => add('plays', { user: 'ana' }))
  const refused = [add('publish'), add('publish')]
  table.flush(0)
  assert.deepEqual(describeSent(0), ['plays 3 true', 'publish 2 true'])
  reply(sent[0]!, (envelope) => (envelope.id === 'id-1' ? ok(envelope) : tooLarge), 1)
  reply(sent[1]!, () => tooLarge, 1)
  table.flush(2)
  assert.deepEqual(describeSent(2), ['plays 1 false', 'plays 1 false', 'publish 1 false', 'publish 1 false'])
  for (const message of sent.slice(2, 4)) reply(message, ok, 3)
  for (const message of sent.slice(4)) reply(message, () => tooLarge, 3)
  assert.deepEqual(
    pages.map(({ data }) => data?.id),
    ['id-1', 'id-2', 'id-3'],
  )
  for (const { error, times } of refused) assert.deepEqual([error?.code, times], ['too_large', 1])
  for (const service of ['plays', 'plays', 'publish', 'publish']) add(service)
  table.flush(4)
  assert.deepEqual(describeSent(6), ['plays 1 false', 'plays 1 false', 'publish 2 true'])
})

test('a late reply to a batched attempt does not settle the unbatched retry, which can still time out', () => {
  const { table, sent, add, reply } = start()
  const tooLarge = () => ({ status: 'erro', code: 'too_large', description: 'no room', retriable: false })
  const first = add('plays')
  const second = add('plays')
  table.flush(0)
  table.sweep(600)
  assert.deepEqual([sent.length, sent[1]!.envelopes.length], [2, 2], 'sent again')
  reply(sent[1]!, tooLarge, 700)
  table.flush(700)
  reply(sent[0]!, tooLarge, 701)
  assert.deepEqual([first!.times, second!.times], [0, 0])
  reply(sent[2]!, ok, 702)
  assert.deepEqual([first!.data?.id, second!.times], ['id-1', 0])
  table.sweep(15_001)
  assert.equal(second!.error?.code, 'timeout')
})

test('a body is at most 1 MiB, and a call that cannot be sent fails alone', () => {
  const { table, sent, add } = start()
  const text = 'x'.repeat(60_000)
  const outcomes = Array.from({ length: 60 }, () => add('publish', { text }))
  const tooLarge = add('publish', { text: 'x'.repeat(1 << 20) })
  const impossible = add('publish', { text: 2n ** 64n })
  table.flush(0)
  assert.equal(
    sent.reduce((sum, { envelopes }) => sum + envelopes.length, 0),
    60,
  )
  assert.ok(sent.length >= 4)
  assert.equal(tooLarge.error?.code, 'too_large')
  assert.equal(impossible.error?.code, 'bad_request')
  assert.ok(outcomes.every(({ times }) => times === 0))
  assert.equal(table.pending, 60)
})

test('long texts are divided into batches before they are encoded, so that each is encoded once', () => {
  const { table, sent, add } = start()
  let readings = 0
  const counted = {
    get read() {
      return ++readings
    },
  }
  for (let i = 0; i < 100; i++) add('publish', { message: 'é'.repeat(16 * 1024), counted })
  table.flush(0)
  // A batch ends at 256 Ki characters, which 16 of these messages have.
  assert.deepEqual(
    sent.map(({ envelopes }) => envelopes.length),
    [16, 16, 16, 16, 16, 16, 4],
  )
  assert.equal(readings, 100)
})

test('replies settle their calls in order, errors reject, the clock is merged', () => {
  const { table, sent, add, reply, clock } = start()
  const good = add('channel')
  const bad = add('channel')
  table.flush(0)
  const refuse = { status: 'erro', code: 'already_exists', description: 'there is one', retriable: false, clock: 40 }
  reply(sent[0]!, ({ id }) => (id === 'id-2' ? refuse : { status: 'sucesso' }), 1)
  assert.equal(good.data?.status, 'sucesso')
  assert.ok(bad.error instanceof CallError)
  assert.deepEqual(
    [bad.error.code, bad.error.description, bad.error.retriable],
    ['already_exists', 'there is one', false],
  )
  assert.equal(clock.tick(), 41)
  assert.equal(table.pending, 0)
})

test('the calls of a refused batch are resent one by one, and only the invalid one fails', () => {
  const { table, sent, add, reply } = start()
  const outcomes = [add('sum'), add('sum', { wrong: true }), add('sum')]
  table.flush(0)
  const whole = { status: 'erro', code: 'bad_request', description: 'a text is not UTF-8', retriable: false }
  table.receive(0, sent[0]!.batch, encode({ service: '', data: whole }), 1)
  assert.deepEqual(
    outcomes.map(({ times }) => times),
    [0, 0, 0],
  )
  add('sum')
  table.sweep(50)
  assert.deepEqual(
    sent.slice(1).map(({ array, envelopes }) => [array, envelopes.map(({ id }) => id).join()]),
    [
      [false, 'id-1'],
      [false, 'id-2'],
      [false, 'id-3'],
      [false, 'id-4'],
    ],
  )
  for (const message of sent.slice(1))
    reply(message, ({ data }) => (data.wrong === true ? whole : { status: 'OK' }), 60)
  assert.deepEqual(
    outcomes.map(({ data, error, times }) => [data?.status, error?.code, times]),
    [
      ['OK', undefined, 1],
      [undefined, 'bad_request', 1],
      ['OK', undefined, 1],
    ],
  )
  assert.equal(table.pending, 0)
})

test('a retriable refusal of a whole batch applies to each of its calls', () => {
  const { table, sent, add } = start()
  const outcomes = [add('sum', {}, 10), add('sum', {}, 10)]
  table.flush(0)
  table.receive(0, sent[0]!.batch, encode({ service: '', data: unavailable() }), 1)
  for (const { error } of outcomes) assert.equal(error?.code, 'unavailable')
})

test('malformed replies are reported and leave the calls waiting', () => {
  const { table, sent, add } = start()
  const outcome = add('sum')
  add('sum')
  table.flush(0)
  assert.match(table.receive(0, sent[0]!.batch, encode([1]), 1) ?? '', /1 replies to 2 requests/)
  assert.throws(() => table.receive(0, sent[0]!.batch, Buffer.from([0xc1]), 1))
  assert.equal(table.receive(0, 99, encode([1]), 1), null)
  assert.equal(outcome.times, 0)
  assert.equal(table.pending, 2)
})

test('abort rejects every call once', () => {
  const { table, sent, add, reply } = start()
  const waiting = add('sum')
  table.flush(0)
  reply(sent[0]!, unavailable, 1)
  const flying = add('sum')
  table.flush(2)
  const gathered = add('sum')
  table.abort(new CallError('timeout', 'closed', true))
  for (const { times, error } of [waiting, flying, gathered])
    assert.deepEqual([times, error?.description], [1, 'closed'])
  assert.equal(table.pending, 0)
})
