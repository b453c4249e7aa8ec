/** Long polls in the broker: the real `Traffic`, between clients and servers that the test plays. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pino } from 'pino'
import { GIVE_UP_MS, NO_WORKER, type Request } from '../../../src/broker/dispatch.ts'
import { AGAIN_MS, MAX_PARKED } from '../../../src/broker/parking.ts'
import { Traffic } from '../../../src/broker/traffic.ts'
import { fitBudget } from '../../../src/platform/base/budgets.ts'
import { withTell } from '../../../src/platform/logger/logger.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { type Park, type Wakes, WITHDRAW, writePark, writeWakes } from '../../../src/protocol/park.ts'
import { mayPark, stampNumber, takesWakes } from '../../../src/protocol/stamp.ts'

const EMPTY = Buffer.alloc(0)
/** The server that gets all requests. */
const SERVER = 7
const TAKE = encode({ service: 'queue.take', id: 'i', data: {} })

type Sent = { frames: Buffer[]; client: string; stamp: Buffer; prefers: number }

function start() {
  let sent: Sent[] = []
  const replies: string[] = []
  const gone = new Set<string>()
  const time = { now: 0 }
  const traffic = new Traffic({
    boot: Buffer.alloc(8, 1),
    limits: { redispatchMs: 500, maxRequests: 100, maxBytes: 1 << 20 },
    logger: withTell(pino({ level: 'silent' })),
    toClient: (frames) => replies.push(`${frames[0]} ${decode(frames.at(-1)!)}`),
    isConnected: (identity) => !gone.has(`${identity}`),
  })
  const send = (request: Request): void => {
    request.worker = SERVER
    const frames = traffic.toFrames(request, time.now)
    sent.push({ frames, client: `${frames[0]}`, stamp: frames.at(-3)!, prefers: request.prefers })
  }
  for (const name of ['servers', 'mean']) traffic.outlets.push({ name, workers: 1, waiting: 0, open: true, send })
  traffic.routes.set('mean', 1)
  /** What was sent to servers since the last look. */
  const taken = (): Sent[] => {
    const all = sent
    sent = []
    return all
  }
  const ask = (client: string, body = TAKE, ...own: string[]): Sent => {
    traffic.request([...[client, ...own].map((frame) => Buffer.from(frame)), EMPTY, body], time.now)
    return sent.pop()!
  }
  const reply = ({ frames }: Sent, body: Uint8Array, backEnd = 0): void =>
    traffic.reply([...frames.slice(0, -1), Buffer.from(body)], time.now, backEnd)
  const park = (one: Sent, how: Partial<Park> = {}, backEnd = 0): void =>
    reply(one, writePark({ key: 'k', waitMs: 30_000, againMs: null, ...how }, encode('nothing')), backEnd)
  const wake = (wakes: Wakes, worker = 2, backEnd = 0): void => {
    for (const frames of writeWakes(wakes)) traffic.reply(frames, time.now, backEnd, worker)
  }
  const sweep = (now: number): Sent[] => {
    time.now = now
    traffic.sweep(now)
    return taken()
  }
  return { traffic, time, replies, gone, taken, ask, reply, park, wake, sweep }
}

const clientsOf = (sent: Sent[]): string => sent.map(({ client }) => client).join(' ')

test('only single requests for the servers may be parked, and only servers park and wake', () => {
  const { traffic, ask, park, wake, taken } = start()
  const bits = ({ stamp }: Sent): boolean[] => [mayPark(stamp), takesWakes(stamp)]
  assert.deepEqual(bits(ask('a', encode([{ service: 'queue.take' }]))), [false, true])
  const single = ask('b')
  assert.deepEqual([...bits(single), stampNumber(single.stamp)], [true, true, 2])
  assert.deepEqual(bits(ask('c', encode({ service: 'mean' }))), [false, false])
  park(single, {}, 1)
  assert.equal(traffic.parking.size, 0)
  park(single)
  wake({ k: 1 }, 1, 1)
  assert.deepEqual([traffic.parking.size, taken(), traffic.counts.malformed], [1, [], 2])
})

test('a wake sends so many requests to its server, oldest first and under their old numbers', () => {
  const { ask, park, wake, taken, reply, replies } = start()
  const [a, b, c, other] = ['a', 'b', 'c', 'other'].map((client) => ask(client))
  for (const one of [c, a, b]) park(one!)
  park(other!, { key: 'other' })
  wake({ k: 2, unknown: 1 }, 3)
  const woken = taken()
  assert.deepEqual(
    woken.map(({ client, stamp, prefers, frames }) => [
      client,
      stampNumber(stamp),
      prefers,
      frames.at(-1)!.equals(TAKE),
    ]),
    [
      ['a', 1, 3, true],
      ['b', 2, 3, true],
    ],
  )
  reply(woken[1]!, encode('job'))
  park(woken[0]!)
  wake({ k: 1 })
  assert.deepEqual([clientsOf(taken()), replies], ['a', ['b job']])
})

test('the wait counts from the first arrival, and ends with a request that may not be parked', () => {
  const { traffic, ask, park, sweep, reply, replies } = start()
  park(ask('a'))
  let looks = 0
  for (let now = 25; now < 30_000; now += 25)
    for (const one of sweep(now)) {
      assert.deepEqual([mayPark(one.stamp), one.prefers], [true, NO_WORKER])
      park(one)
      looks++
    }
  assert.equal(looks, Math.floor(30_000 / AGAIN_MS))
  const [last] = sweep(30_000)
  assert.equal(mayPark(last!.stamp), false)
  reply(last!, encode('empty'))
  const { redispatched, refused } = traffic.counts
  assert.deepEqual([replies, redispatched, refused, traffic.parking.bytes], [['a empty'], 0, 0, 0])
  assert.match(JSON.stringify(traffic.readings().broker_request_seconds), /"sumMs":0\b/)
})

test('a long wait does not delay the repetition of lost requests, and a woken request can be lost too', () => {
  const { ask, park, sweep, reply, wake, taken, time, replies } = start()
  for (const client of ['a', 'b']) park(ask(client))
  time.now = 20_000
  wake({ k: 2 })
  reply(taken()[0]!, encode('job'))
  assert.equal(clientsOf(sweep(20_500)), 'b')
  sweep(20_000 + GIVE_UP_MS)
  assert.equal(replies.length, 2)
})

test("a key's timer sends its oldest request, and the next ones for as long as they find something", () => {
  const { ask, park, sweep, reply, taken } = start()
  for (const client of ['a', 'b', 'c']) park(ask(client), { againMs: client === 'c' ? 200 : null })
  assert.equal(clientsOf(sweep(199)), '')
  const [a, ...others] = sweep(200)
  assert.deepEqual([a!.client, others], ['a', []])
  reply(a!, encode('job'))
  const next = taken()
  assert.equal(clientsOf(next), 'b')
  park(next[0]!)
  assert.deepEqual([clientsOf(sweep(199 + AGAIN_MS)), clientsOf(sweep(200 + AGAIN_MS))], ['', 'b'])
})

test('requests that were under way use up what is left of a wake, so they do not circle', () => {
  const { traffic, ask, park, wake, taken } = start()
  wake({ k: 100 })
  park(ask('parked'))
  const underWay = ['a', 'b', 'c'].map((client) => ask(client))
  wake({ k: 2, other: 5 }, 3)
  for (const one of underWay) park(one)
  const again = taken()
  assert.deepEqual([clientsOf(again), again[1]!.prefers], ['parked a', 3])
  for (const one of again) park(one)
  assert.deepEqual([taken(), traffic.parking.size], [[], 4])
})

test('a request whose wake may have been forgotten is soon sent again', () => {
  const { ask, park, wake, sweep, taken } = start()
  const one = ask('a')
  wake({ k: 1 })
  for (let i = 0; i < 1000; i++) wake({ [`job ${i}`]: 1 })
  park(one)
  assert.deepEqual([clientsOf(taken()), clientsOf(sweep(100))], ['', 'a'])
})

test('a wake with thousands of keys reaches them all', () => {
  const { ask, park, wake, taken } = start()
  const keys = Array.from({ length: 2500 }, (_, i) => `job ${i}`)
  for (const key of keys) park(ask(key), { key })
  wake(Object.fromEntries(keys.map((key) => [key, Number.POSITIVE_INFINITY])))
  assert.equal(clientsOf(taken()), keys.join(' '))
})

test('the requests of a client that has gone are dropped, also one that was under way', () => {
  const { traffic, ask, park, wake, taken, gone, replies } = start()
  for (const client of ['a', 'a', 'b']) park(ask(client))
  const underWay = ask('a')
  gone.add('a')
  traffic.parking.clientLost(Buffer.from('a'))
  park(underWay)
  wake({ k: 10 })
  assert.deepEqual([clientsOf(taken()), replies, traffic.parking.bytes], ['b', [], 0])
})

test('a client withdraws only its own request with the same frames, parked or under way', () => {
  const { traffic, ask, park, replies } = start()
  for (const one of [ask('a', TAKE, '1'), ask('a', TAKE, '2'), ask('b', TAKE, '1')]) park(one)
  const underWay = ask('c')
  for (const [client, ...own] of [['a', '1'], ['c'], ['nobody']])
    assert.equal(ask(client!, WITHDRAW, ...own), undefined)
  park(underWay)
  assert.deepEqual([replies, traffic.parking.size, traffic.unanswered], [['a nothing', 'c nothing'], 2, 0])
})

test('if one of two servers has parked a request, the reply of the other still reaches the client', () => {
  const { traffic, ask, park, sweep, reply, replies } = start()
  const first = ask('a')
  park(sweep(500)[0]!)
  reply(first, encode('job'))
  assert.deepEqual([replies, traffic.parking.size], [['a job'], 0])
})

test('requests beyond the limits are answered at once', () => {
  const { traffic, ask, park, replies } = start()
  for (let i = 0; i <= MAX_PARKED; i++) park(ask(`${i}`))
  assert.deepEqual([replies, traffic.readings().queue_length!.parked], [[`${MAX_PARKED} nothing`], MAX_PARKED])
  assert.equal(traffic.full, false)

  const large = start()
  const body = encode({ service: 'queue.take', data: { more: 'x'.repeat(fitBudget('parked') / 32) } })
  for (let i = 0; i < 32; i++) large.park(large.ask(`${i}`, body))
  assert.deepEqual(large.replies, ['31 nothing'])
})

test('a broker that stops answers its parked requests, and parks no more', () => {
  const { traffic, ask, park, replies } = start()
  park(ask('a'))
  const underWay = ask('b')
  traffic.parking.close(0)
  park(underWay)
  assert.deepEqual([replies, traffic.parking.size], [['a nothing', 'b nothing'], 0])
})

test('a thousand keys cause few looks, and all are asked again when their server is lost', () => {
  const { traffic, ask, park, sweep } = start()
  for (let i = 0; i < 1000; i++) park(ask(`${i}`), { key: `${i}` })
  let looks = 0
  for (let now = 0; now < 10_000; now += 100)
    for (const sent of sweep(now)) {
      looks++
      park(sent, { key: sent.client })
    }
  assert.ok(looks <= 100, `${looks} looks`)
  traffic.workerLost(0, SERVER + 1)
  assert.deepEqual(sweep(9900), [])
  traffic.workerLost(0, SERVER)
  assert.equal(sweep(9900).length, 1000)
})

test('the oldest take of a channel follows an enqueue to its server, unless the server has not asked for that', () => {
  const { traffic, ask, park, taken } = start()
  const after = (data: unknown, service = 'enqueue'): string[] => {
    traffic.request([Buffer.from('sender'), EMPTY, encode({ service, data })], 0)
    return taken().map(({ client, prefers }) => (client === 'sender' ? client : `${client} ${prefers}`))
  }
  for (const client of ['a', 'b', 'gone']) park(ask(client), { key: 'take q', follows: 'forró' })
  park(ask('c'), { key: 'take other' })
  for (const data of [{ channel: 'other' }, { payload: { channel: 'forró' } }, { channel: 7 }, 'forró', undefined])
    assert.deepEqual(after(data), ['sender'])
  assert.deepEqual(after({ channel: 'forró' }, 'publish'), ['sender'])
  assert.deepEqual(after({ payload: 1, channel: 'forró' }), ['sender', `a ${SERVER}`])
  assert.deepEqual(after({ channel: 'forró' }), ['sender', `b ${SERVER}`])
  traffic.parking.clientLost(Buffer.from('gone'))
  assert.deepEqual(after({ channel: 'forró' }), ['sender'])
  park(ask('d'), { key: 'take q', follows: 'forró' })
  park(ask('e'), { key: 'take q' })
  assert.deepEqual(after({ channel: 'forró' }), ['sender'])
})

test('one take of each channel follows a short batch of enqueues, and none follows a long or broken one', () => {
  const { traffic, ask, park, taken } = start()
  const batchOf = (channels: string[]): Buffer =>
    encode(channels.map((channel) => ({ service: 'enqueue', data: { payload: [{ a: 1 }], channel } })))
  const after = (body: Buffer): string[] => {
    traffic.request([Buffer.from('sender'), EMPTY, body], 0)
    return taken().map(({ client }) => client)
  }
  for (const client of ['a1', 'a2', 'b1', 'c1']) park(ask(client), { key: `take ${client[0]}`, follows: client[0] })
  assert.deepEqual(after(batchOf(Array(17).fill('a'))), ['sender'])
  assert.deepEqual(after(batchOf(['none', 'a']).subarray(0, -12)), ['sender'])
  assert.deepEqual(after(batchOf(['a', 'none', 'a', 'b'])), ['sender', 'a1', 'b1'])
})
