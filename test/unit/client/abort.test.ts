/** Aborted calls, calls without a deadline, and unreachable brokers. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { waitFor } from '../../support/wait.ts'
import { type Answer, fakeBroker } from './fake-broker.ts'

const ok: Answer = ({ data }) => ({ status: 'OK', value: data.value })

const GRACE_MS = 60_000
/** A test with these options fails if `close` waits until its grace is over. */
const WITHIN_GRACE = { timeout: GRACE_MS / 2 }

test(
  'an aborted call rejects at once with the reason, at any stage, and other calls continue',
  WITHIN_GRACE,
  async (t) => {
    const broker = await fakeBroker(({ data }) => (data.value === 'never' ? null : { status: 'OK', value: data.value }))
    t.after(() => broker.close())
    const client = connect({ broker: broker.url })
    const reason = new Error('enough')
    const before = AbortSignal.abort(reason)
    await assert.rejects(client.call('double', { value: 1 }, { signal: before }), reason)
    const sameTurnAbort = new AbortController()
    const sameTurn = client.call('double', { value: 2 }, { signal: sameTurnAbort.signal })
    sameTurnAbort.abort(reason)
    await assert.rejects(sameTurn, reason)
    const later = new AbortController()
    const waiting = client.call('double', { value: 'never' }, { signal: later.signal, deadlineMs: Infinity })
    await waitFor(() => broker.bodies.length > 0, 'the request')
    assert.equal((await client.call('double', { value: 3 }, { signal: later.signal })).value, 3)
    assert.equal(getEventListeners(later.signal, 'abort').length, 1, 'one for those that wait')
    later.abort(reason)
    await assert.rejects(waiting, reason)
    assert.equal(getEventListeners(later.signal, 'abort').length, 0)
    const sent = broker.bodies.flat().map(({ data }) => data.value)
    assert.deepEqual([sent.includes(1), sent.includes(2), sent.includes('never')], [false, false, true])
    // Nothing waits, so closing takes no time.
    await client.close(GRACE_MS)
  },
)

test('close resolves as soon as the last call is aborted', WITHIN_GRACE, async (t) => {
  const broker = await fakeBroker(() => null)
  t.after(() => broker.close())
  const client = connect({ broker: broker.url })
  const earlierCalls = new AbortController()
  const lastCall = new AbortController()
  // The calls have no deadline, so only an abort ends them.
  const call = (value: number, { signal }: AbortController): Promise<void> =>
    assert.rejects(client.call('double', { value }, { signal, deadlineMs: Infinity }), { name: 'AbortError' })
  const waiting = Array.from({ length: 49 }, (_, value) => call(value, earlierCalls))
  const lastWaiting = call(49, lastCall)
  let isClosed = false
  const closed = client.close(GRACE_MS).then(() => {
    isClosed = true
  })
  earlierCalls.abort()
  await Promise.all(waiting)
  await waitFor(() => broker.bodies.length > 0, 'the last call to be sent')
  assert.equal(isClosed, false, 'one call still waits')
  lastCall.abort()
  await Promise.all([lastWaiting, closed])
})

test('a deadline may be infinite, but must be a number', async () => {
  let silent = true
  const broker = await fakeBroker((envelope) => (silent ? null : ok(envelope)))
  const client = connect({ broker: broker.url })
  const waiting = client.call('double', { value: 7 }, { deadlineMs: Infinity })
  await waitFor(() => broker.bodies.length >= 3, 'the call to be sent a third time')
  silent = false
  assert.equal((await waiting).value, 7)
  for (const deadlineMs of [Number.NaN, -1, '5' as unknown as number])
    await assert.rejects(client.call('double', {}, { deadlineMs }), { code: 'bad_request' })
  await client.close()
  broker.close()
})

test('a dead first broker is skipped, and used again when the second stops answering', async () => {
  const first = await fakeBroker(ok)
  first.close()
  let silent = false
  const second = await fakeBroker((envelope) => (silent ? null : ok(envelope)))
  const client = connect({ broker: [first.url, second.url] })
  assert.equal((await client.call('double', { value: 1 })).value, 1)
  assert.equal(second.bodies.length, 1)
  const revived = await fakeBroker(ok, first.url)
  silent = true
  assert.equal((await client.call('double', { value: 2 })).value, 2)
  await waitFor(async () => {
    await client.call('double', { value: 3 })
    return revived.bodies.flat().some(({ data }) => data.value === 3)
  }, 'the first broker to be used again')
  await client.close()
  second.close()
  revived.close()
})

test('an invalid endpoint is refused with an example', () => {
  for (const broker of ['localhost:5555', 'tcp://127.0.0.1', '', 7 as unknown as string])
    assert.throws(
      () => connect({ broker }),
      /^TypeError: broker must be an endpoint like tcp:\/\/127\.0\.0\.1:5555, got /,
    )
  assert.throws(() => connect({ broker: 'tcp://127.0.0.1:9', proxy: 'http://x' }), /^TypeError: proxy must be/)
})

test('an address with a login is refused, and the error does not show the password', () => {
  for (const broker of ['tcp://app:hush@127.0.0.1:5555', 'amqp://app:hush@mq:5672/', 'tcp://app:hush, x://y@mq:1'])
    assert.throws(
      () => connect({ broker }).close(),
      ({ message }: Error) => /the options user and password/.test(message) && !message.includes('hush'),
    )
  return connect({ broker: 'ipc://sockets/app@2' }).close()
})

test('an invalid subscription is refused', async () => {
  const client = connect({ broker: 'tcp://127.0.0.1:9', proxy: 'tcp://127.0.0.1:9' })
  for (const from of [-1, 1.5, Number.NaN, 'first' as 'last', '3' as unknown as number])
    assert.throws(() => client.subscribe('samba', { from }), /^TypeError: from must be/)
  assert.throws(() => client.subscribe('samba', { from: 0, live: true } as never), /^TypeError: .* give from or live/)
  assert.throws(() => client.subscribe({} as { user: string }), /^TypeError: subscribe needs/)
  const ended = client.subscribe('samba', { signal: AbortSignal.abort() })
  await ended.ready
  for await (const _ of ended) assert.fail('it is over')
  await client.close()
  assert.throws(() => client.subscribe('samba'), /^TypeError: the client is closed/)
})
