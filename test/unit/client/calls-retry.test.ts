import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Signs } from '../../../src/broker/served/signs.ts'
import { type Outcome, ok, type Sent, start, unavailable } from './calls-harness.ts'

test('an unanswered call is resent with the same id after half a second, then with backoff', () => {
  const { table, sent, add, reply } = start()
  const outcome = add('publish')
  table.flush(0)
  const times: number[] = []
  for (let now = 0; now < 8000; now += 50) {
    const before = sent.length
    table.sweep(now)
    if (sent.length > before) times.push(now)
  }
  // The wait begins at 500 ms, and doubles up to 2 s.
  assert.deepEqual(times, [500, 1500, 3500, 5500, 7500])
  assert.deepEqual([...new Set(sent.map(({ envelopes }) => envelopes[0]!.id))], ['id-1'])
  const clocks = sent.map(({ envelopes }) => envelopes[0]!.data.clock as number)
  assert.ok(clocks.every((clock, i) => i === 0 || clock > clocks[i - 1]!))
  // The answer to any attempt will do, and the others are ignored.
  reply(sent[1]!, ok, 8000)
  reply(sent[0]!, ok, 8001)
  reply(sent[4]!, ok, 8002)
  assert.equal(outcome.times, 1)
  table.sweep(9000)
  assert.equal(sent.length, 6)
})

test('a call is not resent to a busy broker unless it was overtaken', () => {
  const { table, sent, add, reply } = start()
  const slow = add('publish')
  table.flush(0)
  for (let now = 50; now <= 2000; now += 50) {
    const other = add('sum')
    table.flush(20)
    reply(sent.at(-1)!, ok, now)
    assert.equal(other.times, 1)
    table.sweep(now)
  }
  assert.equal(sent.filter(({ envelopes }) => envelopes[0]!.id === 'id-1').length, 1)
  add('sum')
  table.flush(200)
  reply(sent.at(-1)!, ok, 2010)
  table.sweep(2010)
  assert.equal(sent.filter(({ envelopes }) => envelopes[0]!.id === 'id-1').length, 1, 'replies take two seconds')
  add('sum')
  table.flush(2050)
  reply(sent.at(-1)!, ok, 2100)
  table.sweep(2100)
  assert.equal(sent.at(-1)!.envelopes[0]!.id, 'id-1')
  assert.equal(slow.times, 0)
})

test('a retriable refusal is retried until the deadline, and then becomes the error', () => {
  const { table, sent, add, reply } = start()
  const outcome = add('publish', {}, 3000)
  table.flush(0)
  for (let now = 0; now <= 3000; now += 50) {
    for (const message of sent.splice(0)) reply(message, unavailable, now)
    table.sweep(now)
  }
  assert.equal(outcome.times, 1)
  assert.equal(outcome.error?.code, 'unavailable')
  assert.equal(table.pending, 0)
})

test('a call without any reply times out at its deadline, even a short one', () => {
  const { table, add } = start()
  const short = add('sum', {}, 100)
  const long = add('sum', {}, 20_000)
  table.flush(0)
  table.sweep(50)
  assert.equal(short.times, 0)
  table.sweep(100)
  assert.equal(short.error?.code, 'timeout')
  assert.equal(short.error?.retriable, true)
  for (let now = 150; now <= 20_000; now += 50) table.sweep(now)
  assert.equal(long.error?.code, 'timeout')
  assert.equal(table.pending, 0)
})

test('the client moves to the next broker when one stops answering', () => {
  const { table, sent, add, reply, failovers } = start(2)
  const outcome = add('sum')
  table.flush(0)
  table.sweep(500)
  assert.deepEqual(
    sent.map(({ broker }) => broker),
    [0, 1],
  )
  assert.deepEqual(failovers, ['0>1'])
  reply(sent[1]!, ok, 510)
  assert.equal(outcome.times, 1)
  add('sum')
  table.flush(520)
  assert.equal(sent[2]!.broker, 1)
})

test("a broker's signs of life keep a slow call there, until they have been missing for half a second", () => {
  const { table, sent, add, failovers } = start(2)
  let now = 0
  let signedAt = 0
  const send = ([batch, , body]: Uint8Array[]): void => {
    signedAt = now
    assert.equal(table.receive(0, Buffer.from(batch!).readUIntBE(0, 6), Buffer.from(body!), now), null)
  }
  const signs = new Signs()
  add('slow')
  table.flush(now)
  signs.begin({ route: [Buffer.from('caller'), Buffer.from('000000000001', 'hex')], connection: { send } })
  for (; now <= 10_000; now += 50) {
    table.sweep(now)
    signs.send(now)
  }
  table.sweep(signedAt + 499)
  assert.deepEqual([new Set(sent.map(({ broker }) => broker)), failovers], [new Set([0]), []])
  table.sweep(signedAt + 500)
  assert.deepEqual([sent.at(-1)!.broker, failovers], [1, ['0>1']])
})

test('every call is settled exactly once, despite lost and repeated messages', async () => {
  const fate = fc.record({ lost: fc.boolean(), repeats: fc.nat(2), delay: fc.nat(1500), error: fc.boolean() })
  await fc.assert(
    fc.property(
      fc.array(fc.nat(30), { minLength: 1, maxLength: 8 }),
      fc.array(fate, { minLength: 1 }),
      (sizes, fates) => {
        const { table, sent, add, reply } = start(2)
        const outcomes: Outcome[] = []
        const due: { at: number; one: Sent; error: boolean }[] = []
        let handled = 0
        for (let now = 0; now < 20_000; now += 50) {
          const size = sizes[now / 50]
          for (let i = 0; i < (size ?? 0); i++) outcomes.push(add(i % 3 === 0 ? 'sum' : 'publish', {}, now + 10_000))
          table.flush(now)
          for (; handled < sent.length; handled++) {
            const { lost, repeats, delay, error } = fates[handled % fates.length]!
            for (let i = 0; i <= repeats && !lost; i++)
              due.push({ at: now + delay * (i + 1), one: sent[handled]!, error })
          }
          for (const { at, one: message, error } of due)
            if (at <= now && at > now - 50) reply(message, error ? unavailable : ok, now)
          table.sweep(now)
        }
        assert.equal(table.pending, 0)
        assert.ok(outcomes.every(({ times }) => times === 1))
      },
    ),
    { numRuns: 60 },
  )
})

for (const service of ['upload:piece', 'upload:read'])
  test(`on a slow link, ${service} is resent only after the replies have stopped`, () => {
    const { table, sent, add, reply } = start()
    for (let i = 0; i < 8; i++) {
      add(service)
      table.flush(0)
    }
    for (let second = 1; second <= 7; second++) {
      table.sweep(1000 * second)
      reply(sent[second - 1]!, ok, 1000 * second)
    }
    assert.equal(sent.length, 8)
    table.sweep(10_000)
    assert.deepEqual([sent.length, sent.at(-1)!.envelopes[0]!.id], [9, 'id-8'])
  })
