/** How the table of calls treats long polls, which are calls that wait in the broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallTable } from '../../../src/client/calls/calls.ts'
import type { Envelope } from '../../../src/protocol/envelope.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'

function start(brokers = 2) {
  const events: string[] = []
  const connected = Array(brokers).fill(true)
  const table = new CallTable({
    clock: createClock(),
    brokers,
    random: () => 0.5,
    onLateTake: (_, { lease }) => events.push(`late lease ${lease}`),
    timestamp: (now) => now,
    isConnected: (broker) => (broker === undefined ? connected.includes(true) : connected[broker]!),
    withdraw: (broker, batch) => connected[broker] && events.push(`withdraw ${batch}`),
    transmit(broker, batch, body) {
      const { id, data } = [decode(body)].flat()[0] as Envelope
      events.push(`${id} as ${batch} to ${broker}, wait ${data.wait_ms}`)
    },
  })
  const add = (id: string, now: number, waitMs?: number) => {
    const call = {
      envelope: { service: 'queue.take', id, data: { wait_ms: waitMs } },
      deadline: now + (waitMs ?? 0) + 15_000,
      waitUntil: waitMs === undefined ? undefined : now + waitMs,
      attempts: 0,
      batch: 0,
      settled: false,
      alone: true,
      wasTooLargeInBatch: false,
      error: null,
      resolve: () => events.push(`${id} answered`),
      reject: () => events.push(`${id} failed`),
    }
    table.add(call)
    table.flush(now)
    return call
  }
  /**
   * Sweeps every 50 ms from `from` to `to`.
   * @returns the events since the previous sweep
   */
  const sweep = (from: number, to = from): string[] => {
    for (let now = from; now <= to; now += 50) table.sweep(now)
    return events.splice(0)
  }
  const reply = (batch: number, now: number) => table.receive(0, batch, encode({ data: {} }), now)
  return { table, connected, add, sweep, reply }
}

test('a call that waits is not repeated before its wait is over, even if later calls are answered', () => {
  const { add, sweep, reply } = start()
  add('take', 0, 30_000)
  add('other', 1000)
  reply(2, 1001)
  assert.deepEqual(sweep(1050, 30_450), [
    'take as 1 to 0, wait 30000',
    'other as 2 to 0, wait undefined',
    'other answered',
  ])
  assert.deepEqual(sweep(30_500), ['withdraw 1', 'take as 3 to 1, wait 0'])
})

test('a long wait does not delay the retries of other calls', () => {
  const { add, sweep, reply } = start()
  add('take', 0, 30_000)
  reply(1, 29_000)
  add('other', 29_000)
  assert.equal(sweep(29_000, 29_500).at(-1), 'other as 3 to 1, wait undefined')
})

test('when its connection ends, a call goes to the next broker with its id and the rest of its wait', () => {
  const { table, connected, add, sweep } = start()
  add('take', 0, 30_000)
  sweep(0, 10_000)
  table.connectionLost(1)
  assert.deepEqual(sweep(10_000), [])
  connected[0] = false
  table.connectionLost(0)
  assert.deepEqual(sweep(10_050, 20_000), ['take as 2 to 1, wait 19950'])
})

test('when a connection ends, unanswered and new calls go at once to a broker that is connected', () => {
  const { table, connected, add, sweep } = start(3)
  add('sent', 0)
  connected.fill(false, 0, 2)
  table.connectionLost(0)
  add('new', 10)
  assert.deepEqual(sweep(50).slice(1), ['new as 2 to 2, wait undefined', 'sent as 3 to 2, wait undefined'])
})

test('without another connection, a call is not repeated sooner because its own has ended', () => {
  const { table, connected, add, sweep } = start()
  add('sent', 0)
  connected.fill(false)
  table.connectionLost(0)
  assert.deepEqual(sweep(50, 450), ['sent as 1 to 0, wait undefined'])
})

test('a call does not wait for a broker that was never there', () => {
  const { connected, add, sweep } = start()
  connected[0] = false
  add('take', 1000, 30_000)
  assert.deepEqual(sweep(1000, 20_000), ['take as 1 to 0, wait 30000', 'take as 2 to 1, wait 29500'])
})

test('a withdrawn call still gets its answer, but waits only briefly for it', () => {
  const { table, connected, add, sweep, reply } = start()
  const answered = add('a', 0, 30_000)
  const lost = add('b', 0, 30_000)
  sweep(0)
  for (const call of [answered, lost]) table.withdraw(call, 100)
  reply(1, 101)
  assert.deepEqual(sweep(150), ['withdraw 1', 'withdraw 2', 'a answered'])
  assert.equal(sweep(200, 5100).at(-1), 'b failed')
  connected.fill(false)
  table.withdraw(add('c', 6000, 30_000), 6000)
  assert.deepEqual([sweep(6000).at(-1), table.pending, table.waiting.size], ['c failed', 0, 0])
})

test('the lease of a second copy of a take is reported only if the first answer had no jobs', () => {
  for (const first of [null, 7]) {
    const { table, add, sweep } = start()
    add('take', 0, 30_000)
    table.connectionLost(0)
    sweep(50)
    table.receive(1, 2, encode({ data: { lease: first } }), 60)
    sweep(100, 500)
    table.receive(0, 1, encode({ data: { lease: 7 } }), 510)
    assert.deepEqual(sweep(550), first === null ? ['late lease 7'] : [])
  }
})

test('a take that was sent together with one that has got no jobs is sent again when it is lost', () => {
  const { table, add, sweep } = start()
  for (const id of ['first', 'second']) add(id, 0, 1000).alone = false
  table.connectionLost(0)
  sweep(50)
  table.receive(0, 1, encode({ data: { lease: null } }), 60)
  table.connectionLost(1)
  assert.match(sweep(100).at(-1)!, /^second as 4 to 0/)
})
