/** Workers with `ahead: true`. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../../../sim/amqp/cluster/cluster.ts'
import type { Client } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const AHEAD = { ahead: true }

async function fill(client: Client, count: number): Promise<number[]> {
  const reply = await client.call('enqueue', { channel: 'q', jobs: numbers(count).map((payload) => ({ payload })) })
  return (reply as { ns: number[] }).ns
}

const largestLease = ({ log }: Cluster) => Math.max(...log.lines.map(({ leased }) => leased?.length ?? 0))

for (const [what, options, ms, largest] of [
  ['quick handlers', AHEAD, 0, 17],
  ['four places', { ...AHEAD, concurrency: 4 }, 0, 68],
  ['slow handlers', AHEAD, 15, 1],
  ['no option', {}, 0, 1],
] as const)
  workflowTest(
    `with ${what}, jobs begin in order, and the largest lease has ${largest}`,
    async ({ cluster, client, queue, counts }) => {
      const [q, begun] = [await queue('q'), [] as unknown[]]
      await fill(client, 100)
      q.work(options, ({ payload }) => begun.push(payload) && ms > 0 && sleep(ms))
      await sleep(3000)
      assert.deepEqual([begun, (await counts('q')).done, largestLease(cluster)], [numbers(100), 100, largest])
    },
  )

workflowTest('behind a slow job, the buffer is released, and a dropped job never begins', async (scene) => {
  const [q, begun] = [await scene.queue('q'), [] as unknown[]]
  const ns = await fill(scene.client, 6)
  q.work(AHEAD, async ({ payload }) => {
    begun.push(payload)
    if (payload === 2) await scene.drop('q', ns[3]!).then(() => sleep(1000))
  })
  await sleep(200)
  const fates = await Promise.all([1, 2, 4].map((index) => scene.fate('q', ns[index]!)))
  assert.deepEqual(fates, ['done 1', 'leased 1', 'waiting 0'])
  await q.result(ns[5]!)
  assert.deepEqual([begun, largestLease(scene.cluster)], [[0, 1, 2, 4, 5], 5])
})

workflowTest('a stop releases the buffer', async ({ client, queue, fate }) => {
  const q = await queue('q')
  const ns = await fill(client, 4)
  const worker = q.work(AHEAD, ({ payload }): void => void (payload === 2 && worker.stop()))
  await worker.done
  assert.deepEqual(await Promise.all(ns.map((n) => fate('q', n))), ['done 1', 'done 1', 'done 1', 'waiting 0'])
})

for (const attempts of [2, 4])
  workflowTest(`with ${attempts} attempts, only the job that crashes its workers dies`, async (scene) => {
    const { cluster } = scene
    await scene.queue('q', { attempts, leaseMs: 1000 })
    const ns = await fill(scene.client, 30)
    for (const _ of numbers(attempts + 1)) {
      const process = cluster.scheduler.spawn('worker', async () => {
        cluster.connect().work('q', AHEAD, ({ payload }): unknown => payload === 5 && new Promise(() => process.kill()))
      })
      await sleep(5000)
    }
    assert.deepEqual([(await scene.counts('q')).done, await scene.fate('q', ns[5]!)], [29, `dead ${attempts}`])
    assert.equal(await scene.fate('q', ns[6]!), 'done 2')
  })
