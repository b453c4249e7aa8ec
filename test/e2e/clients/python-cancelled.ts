/** One library cancels the loser of a race, and then the whole workflow. The other replays that during the clean-up. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { type CallError, connect, type RunContext } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV } from '../../support/clients/python-package.ts'
import { waitFor } from '../../support/wait.ts'
import { watch } from '../processes/broker-harness.ts'

const [ORDERS, SHIPPING] = ['mixed orders', 'mixed shipping']
const LIMIT_MS = 60_000

const PRELUDE = `
import asyncio, sys, compasso, compasso.aio
key, orders, shipping = sys.argv[1:]
def effect(name):
    return lambda run: print("effect", name)
`
const THREADS = `
client = compasso.Client(key=key)
def handle(job):
    def sell():
        try:
            ship = lambda: job.step("ship", client.queue(shipping), {"b": 1.0, "a": None})
            charge = lambda: job.run("charge", lambda run: run.signal.wait())
            job.all(charge, ship, ship, lambda: job.wait_for("packed"))
        except compasso.Cancelled:
            job.run("refund", effect("refund"))
    job.race(sell, lambda: job.wait_for("cancel"))
    try:
        job.sleep("return period", 86_400_000)
    except compasso.Cancelled:
        job.wait_for("receipt")
        job.run("close", effect("close"))
        raise
client.workflow(orders).work(handle).wait()
`
const ASYNCIO = `
client = compasso.aio.Client(key=key)
async def handle(job):
    async def sell():
        try:
            ship = lambda: job.step("ship", client.queue(shipping), {"b": 1.0, "a": None})
            charge = job.run("charge", lambda run: asyncio.to_thread(run.signal.wait))
            await job.all(charge, ship(), ship(), job.wait_for("packed"))
        except compasso.Cancelled:
            await job.run("refund", effect("refund"))
    await job.race(sell(), job.wait_for("cancel"))
    try:
        await job.sleep("return period", 86_400_000)
    except compasso.Cancelled:
        await job.wait_for("receipt")
        await job.run("close", effect("close"))
        raise
async def main():
    await client.workflow(orders).work(handle).wait()
asyncio.run(main())
`

/** Starts a worker. @returns what stops it, and gives its effects */
type Start = () => () => Promise<string[]>

export async function crossCancellations(t: TestContext, key: string): Promise<void> {
  const client = connect({ key })
  t.after(() => client.close(0))
  const [orders, shipping] = [client.workflow(ORDERS), client.queue(SHIPPING)]
  await Promise.all([orders.set({ attempts: 1 }), shipping.set()])

  const inNode: Start = () => {
    const effects: string[] = []
    const worker = orders.work(async (job) => {
      const effect = (name: string) => job.run(name, () => void effects.push(name))
      const charge = () => job.run('charge', ({ signal }: RunContext) => once(signal, 'abort').then(() => null))
      const ship = () => job.step('ship', shipping, { a: null, b: 1 })
      const sell = () => job.all(charge, ship, ship, () => job.waitFor('packed')).catch(() => effect('refund'))
      await job.race(sell, () => job.waitFor('cancel'))
      await job.sleep('return period', 86_400_000).catch(async (error: CallError) => {
        await job.waitFor('receipt')
        await effect('close')
        throw error
      })
    })
    return () => worker.stop().then(() => effects)
  }
  const inPython =
    (program: string): Start =>
    () => {
      const words = ['-c', PRELUDE + program, key, ORDERS, SHIPPING]
      const { child, output } = watch(spawn(PYTHON, words, { env: PYTHON_ENV }))
      t.after(() => child.kill('SIGKILL'))
      return async () => {
        child.kill('SIGTERM')
        await once(child, 'close')
        assert.doesNotMatch(output(), /cannot follow|Traceback/)
        return output().match(/(?<=^effect ).*/gm) ?? []
      }
    }

  const pairs = [THREADS, ASYNCIO].map(inPython).flatMap((python) => [
    [python, inNode],
    [inNode, python],
  ])
  for (const [index, [first, second]] of pairs.entries()) {
    const { id, result } = await orders.start(`order ${index}`, null)
    const parksFor = (name: string): Promise<unknown> =>
      waitFor(async () => (await orders.get(id))?.waits_for?.some((wait) => wait.name === name), name, LIMIT_MS)
    const stopFirst = first!()
    await waitFor(async () => (await shipping.counts()).waiting === 2, 'the steps', LIMIT_MS)
    await orders.signal(id, 'cancel')
    await parksFor('return period')
    await orders.cancel(id)
    await parksFor('receipt')
    assert.deepEqual(await stopFirst(), ['refund'])
    const stopSecond = second!()
    await orders.signal(id, 'receipt')
    await assert.rejects(result({ signal: AbortSignal.timeout(LIMIT_MS) }), { code: 'cancelled' })
    assert.deepEqual(await stopSecond(), ['close'])
  }
  assert.equal((await shipping.counts()).dropped, 2 * pairs.length)
}
