/** The steps of examples/orders/README.md, for its tests with and without Docker. */
import assert from 'node:assert/strict'
import type { Data } from '../../../src/client/client.ts'
import { waitFor } from '../wait.ts'

const LIMIT_MS = 120_000

export const ADD_CUSTOMER = 'keys add customer --http --send order --read payments --read shipped'.split(' ')

/** @param kill gets the name of the worker that has the payment */
export async function orderAndKill(
  httpPort: number | string,
  token: string,
  kill: (worker: string) => unknown,
): Promise<void> {
  let last: { result?: Data; error?: { data: Data } } = {}
  const rpc = async (method: string, params: Data): Promise<Data | undefined> => {
    const response = await fetch(`http://127.0.0.1:${httpPort}/rpc`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${token.trim()}` },
      body: JSON.stringify({ jsonrpc: '2.0', id: 1, method, params }),
    })
    last = (await response.json()) as typeof last
    return last.result
  }
  const until = (method: string, params: Data, holds = (_: Data): boolean => true): Promise<Data> =>
    waitFor(
      async () => {
        const result = await rpc(method, params)
        return result !== undefined && holds(result) && result
      },
      () => `another answer to ${method} than ${JSON.stringify(last)}`,
      LIMIT_MS,
    )

  const order = { order: '1001', item: 'pandeiro' }
  const payment = { queue: 'payments', dedupe: '1001' }
  const { job } = await until('order', order)
  const { worker } = await until('queue.job', payment, ({ state }) => state === 'leased')
  await kill(worker as string)
  assert.equal((await until('order', order)).job, job)
  await rpc('order', { order: 1002 })
  assert.equal(last.error?.data.description, 'order must be a text of 1 to 64 characters')

  const done = await until('queue.job', payment, ({ state }) => state === 'done')
  assert.notEqual(done.worker, worker)
  assert.equal((done.history as Data[])[0]!.event, 'expired')
  const { items } = await until('history', { channel: 'shipped' }, ({ items }) => (items as Data[]).length > 0)
  assert.deepEqual(
    (items as Data[]).map(({ payload }) => payload),
    [order],
  )
  await rpc('enqueue', { channel: 'shipments', payload: order })
  assert.equal(last.error?.data.description, 'key customer lacks the right --send for "shipments"')
}
