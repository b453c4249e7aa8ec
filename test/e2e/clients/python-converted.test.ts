/** Python's workers finish converted jobs. `e2e/queues/converting` has the same fixture, and the rest of its rules. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { convertQueue } from '../../support/fixtures/converting.ts'
import { PLAIN_PARENTS } from '../../support/fixtures/plain-parents.ts'
import { waitFor } from '../../support/wait.ts'
import { watch } from '../processes/broker-harness.ts'

/** The stories of support/fixtures/plain-parents.ts. In a thread, each operation blocks, so no event loop is needed. */
const PROGRAM = `
import asyncio, functools, inspect, sys
import compasso, compasso.aio
kind, broker = sys.argv[1:]
client = (compasso if kind == "threads" else compasso.aio).Client(broker)
async def value_of(given):
    return await given if inspect.isawaitable(given) else given
async def handle(job):
    step = lambda name, queue="effects": value_of(job.step(name, client.queue(queue), f"{name} of {job.payload}"))
    wait = lambda name, **options: value_of(job.wait_for(name, **options))
    match job.payload:
        case "approvals":
            paid = [await step("reserve")]
            for amount in 100, 1_000_000: paid += [await wait("approval"), await step(f"pay {amount}")]
            return paid
        case "cards":
            try: paid = await step("declined card")
            except compasso.CallError: paid = await step("second card")
            return [paid, await wait("shipped")]
        case "early": return [await value_of(job.sleep("nap", 86_400_000)), await wait("approval")]
        case "died": return [await step("reserve"), await step("declined card")]
        case "timed out": return [await step("reserve"), await wait("approval", timeout_ms=1)]
        case "nested": return [await step("reserve"), await step("parcel", "parcels")]
        case "parcel of nested": return [await step("label"), await wait("collected")]
        case "unlinked": return [await step("reserve"), await step("ship")]
        case "twice": return [await step("charge"), await step("charge"), await wait("shipped")]
        case "crowd": return [await step("reserve"), await wait("approval")]
        case "subscription":
            for month in range(1, 9):
                await step(f"month {month}")
                ms = 1 if month < 3 else 86_400_000
                branches = [lambda: job.wait_for("cancel"), lambda: job.sleep("month", ms)]
                end = job.race(*branches) if kind == "threads" else await job.race(*(one() for one in branches))
                if end: return [month, end]
def drive(job):
    try: handle(job).send(None)
    except StopIteration as end: return end.value
def work(handler):
    for name in "orders", "parcels": client.workflow(name).work(handler, concurrency=8)
    return client.wait()
async def main():
    await work(handle)
work(drive) if kind == "threads" else asyncio.run(main())
`

async function finishConverted(t: TestContext, kind: string): Promise<void> {
  const { nodes, folder, start, remove } = await planNodes(1)
  const { broker } = nodes[0]!
  const client = connect({ broker })
  t.after(() => client.close(0).then(remove))
  execFileSync('tar', ['-xzf', PLAIN_PARENTS, '--no-same-owner', '-C', folder])
  await start()
  for (const name of ['orders', 'parcels']) await convertQueue(client, name)
  const effects: unknown[] = []
  client.queue('effects').work(({ payload }) => {
    effects.push(payload)
    return `${payload}, now`
  })
  const { child, output } = watch(spawn(PYTHON, ['-c', PROGRAM, kind, broker], { env: PYTHON_ENV }))
  t.after(() => child.kill('SIGKILL'))
  const orders = client.workflow('orders')
  const within = { signal: AbortSignal.timeout(120_000) }

  const { n: unnamed } = (await client.call('queue.jobs', { queue: 'orders' })).jobs.find(({ id }) => id === undefined)!
  for (const value of ['ana', 'bia'])
    await client.call('queue:signal', { queue: 'orders', n: unnamed, name: 'approval', value })
  await orders.signal('approvals', 'approval', 'bia')
  const paid = [
    'reserve of approvals, earlier',
    'ana',
    'pay 100 of approvals, now',
    'bia',
    'pay 1000000 of approvals, now',
  ]
  assert.deepEqual(await client.result('orders', unnamed, within), paid)

  const [parcel] = (await client.call('queue.jobs', { queue: 'parcels' })).jobs
  await client.call('queue:signal', { queue: 'parcels', n: parcel!.n, name: 'collected', value: 'at noon' })
  await orders.signal('cards', 'shipped', 'today')
  await orders.signal('timed out', 'approval', 'late')
  await orders.retry(['died', 'timed out'])
  await orders.signal('subscription', 'cancel', 'enough')
  await orders.signal('crowd 0', 'approval', 'eva')
  // The fixture is older than the sleeps of `early` and `subscription`, which last a day.
  const results = {
    approvals: paid,
    cards: ['second card of cards, earlier', 'today'],
    early: [null, 'ana'],
    died: ['reserve of died, earlier', 'declined card of died, now'],
    'timed out': ['reserve of timed out, earlier', 'late'],
    nested: ['reserve of nested, earlier', ['label of parcel of nested, earlier', 'at noon']],
    unlinked: ['reserve of unlinked, earlier', 'ship of unlinked, now'],
    subscription: [4, 'enough'],
    'crowd 0': ['reserve of crowd, earlier', 'eva'],
  }
  for (const [id, result] of Object.entries(results)) assert.deepEqual(await orders.result(id, within), result, id)

  await orders.signal('twice', 'shipped')
  await waitFor(async () => (await client.call('queue.job', { queue: 'orders', dedupe: 'twice' })).diverged, output)
  assert.deepEqual(effects.sort(), [
    ...['declined card of died', 'month 4 of subscription', 'pay 100 of approvals', 'pay 100 of approvals'],
    ...['pay 1000000 of approvals', 'pay 1000000 of approvals', 'ship of unlinked'],
  ])
  assert.doesNotMatch(output(), /does not expect|Traceback/)
}

for (const kind of ['threads', 'asyncio'])
  test(`Python's ${kind} finish converted jobs, and repeat no step`, { skip: packageIsMissing() }, (t) =>
    finishConverted(t, kind),
  )
