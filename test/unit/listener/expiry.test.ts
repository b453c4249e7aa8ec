/** The states of a queue's expiry, with a clock that the test controls. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type ExpiringQueue, Expiry } from '../../../src/amqp/listener/queues/expiry.ts'
import type { Entry, Head } from '../../../src/amqp/listener/queues/store.ts'

/** The queue begins with one message for each TTL. */
function setUp(t: TestContext, ...ttls: number[]) {
  let now = 0
  t.mock.timers.enable({ apis: ['setTimeout'] })
  t.mock.method(performance, 'now', () => now)
  const ready = ttls.map((ttl, n) => ({ n, ttl, time: 0 }) as Entry & Head)
  const seen = { dropped: [] as number[], released: [] as number[], passes: 0 }
  const queue: ExpiringQueue = {
    head: async () => ready[0] ?? null,
    peek: async (max) => ready.splice(0, max),
    endOf: ({ ttl }) => ttl,
    hasExpired: ({ ttl }) => ttl <= now,
    drop: async ({ n }) => seen.dropped.push(n),
    release: ({ n }) => seen.released.push(n),
    requestPass: () => seen.passes++,
  }
  const expiry = new Expiry(queue)
  /** Both return the state afterwards. */
  const check = (isAwaited = false) => expiry.check(isAwaited).then(() => expiry.state)
  const wait = (ms: number) => {
    now += ms
    t.mock.timers.tick(ms)
    return expiry.state
  }
  if (ttls.length > 0) expiry.noteArrival()
  return { expiry, queue, ready, seen, check, wait }
}

test('an idle queue makes no check, also after a take', async (t) => {
  const { expiry, queue, seen, check, wait } = setUp(t)
  queue.head = () => assert.fail('the head was read')
  expiry.noteTake()
  assert.deepEqual([wait(60_000), await check(true), seen.passes], ['idle', 'idle', 0])
})

test('a message is checked on arrival, and dropped just after its end', async (t) => {
  const { expiry, seen, check, wait } = setUp(t, 500)
  assert.equal(expiry.state, 'due')
  const checked = check()
  assert.deepEqual([expiry.state, await checked], ['checking', 'scheduled'])
  expiry.noteArrival()
  assert.deepEqual([wait(500), wait(1), await check()], ['scheduled', 'due', 'idle'])
  assert.deepEqual(seen, { dropped: [0], released: [], passes: 2 })
})

test('takes put the check off until they pause for 100 ms, or a client waits', async (t) => {
  const { expiry, check, wait } = setUp(t, 500)
  expiry.noteTake()
  assert.deepEqual([wait(99), await check()], ['moving', 'moving'])
  expiry.noteTake()
  assert.deepEqual([wait(99), wait(1)], ['moving', 'due'])
  expiry.noteTake()
  assert.equal(await check(true), 'scheduled')
})

const NEVER = Number.POSITIVE_INFINITY
for (const [what, ttl, note, state] of [
  ['no TTL', NEVER, null, 'idle'],
  ['a TTL', 500, null, 'scheduled'],
  ['no TTL, before an arrival with one,', NEVER, 'noteArrival', 'scheduled'],
  ['no TTL, before a change,', NEVER, 'noteChange', 'scheduled'],
] as const)
  test(`an unknown head with ${what} leaves an idle queue ${state}`, async (t) => {
    const { expiry, ready, check } = setUp(t)
    ready.push({ n: 0, ttl, time: 0 } as Entry & Head)
    expiry.noteUnknownHead()
    if (note !== null) expiry[note]()
    assert.equal(await check(), state)
    expiry.noteUnknownHead()
    assert.equal(await check(), state)
  })

test('an expired message behind a fresh one goes back', async (t) => {
  const { seen, check } = setUp(t, 0, 0, 500, 0)
  assert.equal(await check(), 'scheduled')
  assert.deepEqual(seen, { dropped: [0, 1], released: [2, 3], passes: 1 })
})

for (const [what, note, ttls, state] of [
  ['an arrival', 'noteArrival', [], 'due'],
  ['an arrival', 'noteArrival', [500], 'scheduled'],
  ['a change', 'noteChange', [500], 'due'],
] as const)
  test(`after ${what} during a check that finds ${ttls.length ? 'a' : 'no'} head, the next is ${state}`, async (t) => {
    const { expiry, check } = setUp(t, ...ttls)
    expiry.noteChange()
    const checked = check()
    expiry[note]()
    assert.equal(await checked, state)
  })

test('a backlog goes in parts, and the check stays due in between', async (t) => {
  const { seen, check } = setUp(t, ...Array(6000).fill(0))
  assert.deepEqual([await check(), await check(), seen.dropped.length], ['due', 'idle', 6000])
})

test('a head that is loading is read again after pauses that double up to a second', async (t) => {
  const { queue, check, wait } = setUp(t, 0)
  queue.head = async () => 'loading'
  queue.peek = async () => []
  for (const ms of [20, 40, 80, 160, 320, 640, 1000, 1000])
    assert.deepEqual([await check(), wait(ms), wait(1)], ['scheduled', 'scheduled', 'due'])
})

test('a check that fails stays due', async (t) => {
  const { expiry, queue, seen, check } = setUp(t, 0)
  queue.head = () => Promise.reject(new Error('no answer'))
  await assert.rejects(check(), /no answer/)
  assert.deepEqual([expiry.state, seen.passes], ['due', 2])
})

test('no timer rings after a stop', async (t) => {
  const { expiry, check, wait } = setUp(t, 500)
  await check()
  expiry.stop()
  assert.equal(wait(60_000), 'scheduled')
})
