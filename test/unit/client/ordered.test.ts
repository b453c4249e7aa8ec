/** Subscriptions with `from`, against a history whose every answer a test decides. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { CallError } from '../../../src/client/error.ts'
import { type OrderedContext, subscribeOrdered } from '../../../src/client/subscriptions/ordered.ts'
import { type Item, readPage, watchFloor } from '../../../src/client/subscriptions/pages.ts'
import { endedBy } from '../../../src/platform/base/waiting.ts'
import type { Data } from '../../../src/protocol/envelope.ts'

/**
 * How one request is answered: how many events the server is `behind`, its page's `size`, and whether it stays
 * `silent`.
 */
type Behaviour = { behind: number; size: number; silent: boolean; ringBefore: boolean }
const GOOD: Behaviour = { behind: 0, size: 1000, silent: false, ringBefore: false }

/**
 * A history of events at the positions 1, 2, 3 …. `isOurs` selects those in the channel, and `asked` has the requests.
 */
function fakeHistory(isOurs: (n: number) => boolean, behaviours: readonly Behaviour[] = [GOOD]) {
  const asked: Data[] = []
  const bells = new Map<AbortSignal, () => void>()
  let newest = 0
  const ring = (): void => {
    for (const bell of bells.values()) bell()
  }
  const context: OrderedContext = {
    async ask(data, signal) {
      const behaviour = behaviours[asked.push(data) % behaviours.length]!
      await new Promise((resolve) => setImmediate(resolve))
      if (behaviour.ringBefore) ring()
      signal.throwIfAborted()
      if (behaviour.silent) throw new CallError('timeout', 'no reply', true)
      return page(data, Math.max(0, newest - behaviour.behind), behaviour.size, behaviour.behind > 0)
    },
    listen(_, signal, heard) {
      bells.set(signal, heard)
      signal.addEventListener('abort', () => bells.delete(signal))
    },
    warn: () => {},
  }
  function page(data: Data, position: number, size: number, stale: boolean): Data {
    const after = data.after as number | undefined
    const items: Item[] = []
    if (after === undefined) {
      const ours = range(1, position).filter(isOurs).at(-1)
      if (ours !== undefined) items.push({ n: ours })
      return { items, next: ours ?? null, position, ...(stale && { stale }) }
    }
    for (let n = after + 1; n <= position; n++) {
      if (!isOurs(n)) continue
      if (items.length === Math.min(size, data.limit as number)) return { items, next: items.at(-1)!.n, position }
      items.push({ n, message: `event ${n}` })
    }
    return { items, next: null, position, ...(stale && { stale }) }
  }
  return {
    context,
    asked,
    bells,
    publish(count: number) {
      newest += count
      ring()
    },
  }
}

const positions = (items: readonly Data[]): unknown[] => items.map(({ n }) => n)
const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i)

/** Time that passes as fast as the code waits for it. */
function fastTime(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  return async (until: () => boolean): Promise<void> => {
    for (let turn = 0; !until(); turn++) {
      assert.ok(turn < 10_000, 'it hangs')
      await new Promise((resolve) => setImmediate(resolve))
      t.mock.timers.tick(1000)
    }
  }
}

test('every item arrives once and in order, even if servers are behind, stale or silent', async (t) => {
  const pass = fastTime(t)
  const behaviour = fc.record({
    behind: fc.nat(12),
    size: fc.integer({ min: 1, max: 5 }),
    silent: fc.boolean(),
    ringBefore: fc.boolean(),
  })
  await fc.assert(
    fc.property(
      fc.array(behaviour, { maxLength: 12 }),
      fc.array(fc.nat(9), { minLength: 1, maxLength: 12 }),
      fc.nat(30),
      fc.integer({ min: 1, max: 4 }),
      async (behaviours, bursts, from, share) => {
        // At least one answer must be good, or the test would not end.
        const history = fakeHistory((n) => n % share === 0, [...behaviours, GOOD])
        const ended = endedBy()
        const items: Item[] = []
        let over = false
        const reading = (async () => {
          for await (const item of subscribeOrdered(history.context, 'samba', from, ended)) items.push(item)
          over = true
        })()
        let last = 0
        for (const burst of bursts) {
          history.publish(burst)
          last += burst
          await new Promise((resolve) => setImmediate(resolve))
        }
        const expected = range(from + 1, Math.max(from, last)).filter((n) => n % share === 0)
        await pass(() => items.length >= expected.length)
        ended.abort()
        await pass(() => over)
        await reading
        assert.deepEqual(positions(items), expected)
      },
    ),
    // A hang is found as such, and shrinking would hang again and again.
    { numRuns: 200, endOnFailure: true },
  )
})

test('the next page is not fetched before the current one is consumed', async () => {
  const history = fakeHistory(() => true, [{ ...GOOD, size: 10 }])
  history.publish(1000)
  const subscription = subscribeOrdered(history.context, 'samba', 0, endedBy())
  await subscription.ready
  const iterator = subscription[Symbol.asyncIterator]()
  for (let n = 1; n <= 10; n++) {
    assert.equal((await iterator.next()).value.n, n)
    for (let i = 0; i < 20; i++) history.publish(10)
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(history.asked.length, 1)
  }
  assert.equal((await iterator.next()).value.n, 11)
  assert.deepEqual(history.asked, [
    { channel: 'samba', after: 0, limit: 1000 },
    { channel: 'samba', after: 10, limit: 1000 },
  ])
  await iterator.return!()
  assert.equal(history.bells.size, 0)
})

test('an idle channel is not searched again from its last message', async (t) => {
  const pass = fastTime(t)
  const history = fakeHistory((n) => n === 3)
  history.publish(500)
  const ended = endedBy()
  const items: Item[] = []
  const reading = (async () => {
    for await (const item of subscribeOrdered(history.context, 'samba', 0, ended)) items.push(item)
  })()
  await pass(() => history.asked.length > 3)
  assert.deepEqual(positions(items), [3])
  assert.ok(history.asked.slice(1).every(({ after }) => after === 500))
  ended.abort()
  await reading
})

test('a subscription from "last" skips existing items, and takes its start only from an exact answer', async (t) => {
  const pass = fastTime(t)
  const history = fakeHistory(
    () => true,
    [{ ...GOOD, behind: 30 }, { ...GOOD, silent: true }, { ...GOOD, behind: 2 }, GOOD],
  )
  history.publish(50)
  const subscription = subscribeOrdered(history.context, 'samba', 'last', endedBy())
  let ready = false
  void subscription.ready.then(() => {
    ready = true
  })
  await pass(() => ready)
  history.publish(3)
  const items: Item[] = []
  void (async () => {
    for await (const item of subscription) items.push(item)
  })()
  await pass(() => items.length === 3)
  assert.deepEqual(positions(items), [51, 52, 53])
  subscription.close()
})

test('a user receives the messages of others in the form of live publications', async () => {
  const written = [
    { n: 4, src: 'ana', dst: 'rui', message: 'oi' },
    { n: 6, src: 'rui', dst: 'ana', message: 'oi, ana' },
    { n: 9, src: 'ana', dst: 'ana', message: 'a note' },
  ]
  const ask = async (data: Data) => ({ items: written.filter(({ n }) => n > (data.after as number)), next: null })
  const context: OrderedContext = { ask, listen: () => {}, warn: () => {} }
  const subscription = subscribeOrdered(context, { user: 'ana' }, 4, endedBy())
  const iterator = subscription[Symbol.asyncIterator]()
  const got = [(await iterator.next()).value, (await iterator.next()).value]
  const form = { type: 'message', to: 'ana' }
  assert.deepEqual(got, [
    { ...form, n: 6, src: 'rui', dst: 'ana', from: 'rui', user: 'rui', message: 'oi, ana' },
    { ...form, n: 9, src: 'ana', dst: 'ana', from: 'ana', user: 'ana', message: 'a note' },
  ])
  subscription.close()
  assert.equal((await iterator.next()).done, true)
})

test('a permanent refusal reaches every waiter and reader, and leaks nothing', async () => {
  const replies: (() => Data)[] = [
    () => {
      throw new CallError('unknown_channel', 'there is no channel "x"', false)
    },
    () => ({ status: 'OK' }),
    () => ({ items: [{ n: '1' }], next: null }),
  ]
  for (const reply of replies) {
    const context: OrderedContext = { ask: async () => reply(), listen: () => {}, warn: () => {} }
    const ended = endedBy()
    const subscription = subscribeOrdered(context, 'x', 0, ended)
    await assert.rejects(subscription.ready, CallError)
    assert.ok(ended.signal.aborted)
    const iterator = subscription[Symbol.asyncIterator]()
    await assert.rejects(iterator.next(), CallError)
    assert.equal((await iterator.next()).done, true)
  }
})

test('an abort at any time ends the subscription quietly and leaves no listener on the signal', async () => {
  for (const publishes of [0, 5]) {
    for (let turns = 0; turns < 8; turns++) {
      const history = fakeHistory(() => true)
      history.publish(publishes)
      const caller = new AbortController()
      const subscription = subscribeOrdered(history.context, 'samba', 0, endedBy(caller.signal))
      const items: Item[] = []
      const reading = (async () => {
        for await (const item of subscription) items.push(item)
      })()
      for (let turn = 0; turn < turns; turn++) await new Promise((resolve) => setImmediate(resolve))
      caller.abort(new Error('enough'))
      await Promise.all([reading, subscription.ready])
      assert.deepEqual(positions(items), range(1, publishes).slice(0, items.length))
      assert.equal(history.bells.size, 0)
      const asked = history.asked.length
      history.publish(1)
      await new Promise((resolve) => setImmediate(resolve))
      assert.equal(history.asked.length, asked)
    }
  }
  const caller = new AbortController()
  for (let i = 0; i < 50; i++) {
    const subscription = subscribeOrdered(fakeHistory(() => true).context, 'samba', 0, endedBy(caller.signal))
    await subscription.ready
    subscription.close()
  }
  assert.equal(getEventListeners(caller.signal, 'abort').length, 0)
})

test('a reader of all channels is told once of each low-water mark above its position', () => {
  const reported: number[][] = []
  const check = watchFloor((after, floor) => reported.push([after, floor]))
  for (const [after, floor] of [[1], [2, 2], [3, 9], [5, 9], [7, 12], [20, 15]] as [number, number?][])
    check(readPage({ items: [], next: null, floor }, after), after)
  assert.deepEqual(reported, [
    [3, 9],
    [7, 12],
  ])
})
