import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect, type Data, parsePayload, type ServeHandler } from '../../../src/client/client.ts'
import { waitFor } from '../../support/wait.ts'
import { fakeBroker } from './fake-broker.ts'

/** Gives one call to a worker that has the default options. */
async function serveOnce(t: TestContext, handler: ServeHandler, request: Data = {}) {
  const warnings: string[] = []
  t.mock.method(console, 'error', (_: string, line: string) => warnings.push(line))
  const broker = await fakeBroker(() => (broker.bodies.length === 1 ? { call: 'c', request } : null))
  const client = connect({ broker: broker.url })
  t.after(() => client.close(0).finally(broker.close))
  client.serve('price', {}, handler)
  const { reply, error } = await waitFor(() => broker.bodies[1]?.[0]?.data, 'the outcome')
  return { reply, description: (error as Data | undefined)?.description, said: warnings, broker }
}

test('a reply is what its value means when the handler returns', async (t) => {
  const value = { link: new URL('https://example.org/'), prices: new Map([['tea', 3]]) }
  const { reply } = await serveOnce(t, () => {
    queueMicrotask(() => value.prices.clear())
    return value
  })
  assert.deepEqual(reply, { link: 'https://example.org/', prices: { tea: 3 } })
})

test('a reply that cannot arrive unchanged is an error for the caller, and a warning', async (t) => {
  const { description, said: warnings } = await serveOnce(t, async () => ({ tags: new Set(['a']) }))
  assert.match(String(description), /reply\.tags .* a Set/)
  assert.match(warnings.join(), /reply\.tags .* a Set/)
})

test('a worker says why its handler has failed, and that it has no broker', async (t) => {
  const {
    description,
    said: warnings,
    broker,
  } = await serveOnce(t, () => {
    throw new TypeError('fetch failed', { cause: new Error('no route') })
  })
  assert.equal(description, 'TypeError: fetch failed; caused by no route')
  assert.ok(warnings.includes(`compasso: the handler of price has failed: ${description}`), warnings.join())
  broker.close()
  await waitFor(() => warnings.at(-1)!.includes('has no connection'), 'the warning')
})

test('a handler gets all digits of an integer, and can reply with it', async (t) => {
  let got: unknown
  const handler: ServeHandler = ({ ids, timestamp }) => {
    got = { ids, timestamp }
    return { ids }
  }
  const request = { ids: parsePayload('[9007199254740993,1]'), timestamp: parsePayload('1800000000000000001') }
  const { description } = await serveOnce(t, handler, request)
  assert.deepEqual(got, { ids: [9007199254740993n, 1], timestamp: 1.8e18 })
  assert.equal(description, undefined)
})
