import './scene.ts'
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../../../sim/amqp/cluster/cluster.ts'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import type { Client, Data } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const TEXT = 'João "x"\n'.repeat(30_000)
const BYTES = Buffer.alloc(270_000, 'ff00fe', 'hex')
const openIn = ({ servers }: Cluster) => servers[0]!.state.queues.uploads.open.size
const erase = ({ servers }: Cluster, message: number) => askServer(servers[0]!, '(erase)', { kind: 'message', message })

/** Resolves when a request with this text is sent. With `ms`, its connection then stands still. */
const whenSent = ({ network }: Cluster, text: string, ms = 0) =>
  new Promise<void>((resolve) => {
    network.onSend = (socket, bytes) => {
      if (!bytes.includes(text)) return
      network.onSend = null
      socket.stall(ms)
      resolve()
    }
  })

/** The servers let reads of pieces wait. @returns a function that ends this */
function holdPieces({ servers: [server] }: Cluster) {
  const service = server!.services.get('upload:read') as object
  const refusal = { code: 'unavailable', description: 'held', retriable: true }
  server!.services.set('upload:read', { ...service, read: () => ({ refusal }) })
  return () => server!.services.set('upload:read', service)
}

async function uploadInvalid(client: Client, owner: Data) {
  const upload = randomUUID()
  await client.call('upload:begin', { upload, as: 'json', bytes: 1, ...owner })
  await client.call('upload:piece', { upload, index: 0, data: '{' })
  return { upload }
}

workflowTest(
  'large payloads, results and follow-ups arrive unchanged',
  async ({ cluster, client, queue, messages }) => {
    const [q] = [await queue('q'), await queue('next')]
    const values = [TEXT, 1, BYTES, { TEXT, id: 2n ** 60n, map: new Map([[1, 2]]) }, '\0'.repeat(50_000)]
    const jobs = await q.addMany(values.map((payload) => ({ payload })))
    q.work({ ahead: true }, ({ send, payload, message }) => {
      send('next', payload)
      return message || payload
    })
    assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), values)
    await client.call('publish', { channel: 'next', payload: TEXT })
    assert.deepEqual(
      (await messages('next')).map(({ payload }) => payload),
      [...values, TEXT],
    )
    assert.equal(openIn(cluster), 0)
  },
)

workflowTest('a replay finds its large step', async ({ cluster, flows, queue, messages }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps')]
  const results: unknown[] = []
  steps.work(() => BYTES)
  parents.work(async ({ step, sleep }) => {
    results.push(await step('s', steps, { a: 1, TEXT }))
    await sleep('replay', 1000)
  })
  await (await parents.add(0)).result()
  assert.deepEqual([results, (await messages('steps')).length, openIn(cluster)], [[BYTES, BYTES], 1, 0])
})

workflowTest(
  'a repeated id doubles nothing, also after its upload has ended early',
  async ({ cluster, client, queue }) => {
    await queue('q')
    for (const [index, service] of ['enqueue', 'publish'].entries())
      for (const at of ['upload:piece', 'preview']) {
        const add = (by: Client) => by.call(service, { channel: 'q', payload: TEXT }, { id: `${index}-${at.length}` })
        const first = add(cluster.connect())
        await whenSent(cluster, at, 100)
        await client.call('upload:end', { upload: [...cluster.servers[0]!.state.queues.uploads.open.keys()][0]! })
        assert.equal((await first).n, (await add(cluster.connect())).n)
        await sleep(50)
      }
    assert.deepEqual([cluster.log.lines.filter(({ log }) => log === 'publications').length, openIn(cluster)], [4, 0])
  },
)

workflowTest('large adds take turns, small ones pass them, and close waits', async ({ cluster, client, queue }) => {
  const q = await queue('q')
  let most = 0
  cluster.log.onLine = () => {
    most = Math.max(most, openIn(cluster))
  }
  const large = numbers(6).map(() => client.call('enqueue', { channel: 'q', payload: BYTES }))
  const small = q.add(1)
  await client.close()
  for (const { n } of await Promise.all(large)) assert.ok(n > (await small).n)
  assert.equal(most, 4)
})

workflowTest('a signal, a deadline and close end an upload', async ({ cluster, client, queue, messages }) => {
  await queue('q')
  const [own, data] = [new AbortController(), { channel: 'q', payload: BYTES }]
  void whenSent(cluster, 'upload:piece').then(() => own.abort(new Error('mine')))
  await assert.rejects(client.call('enqueue', data, { signal: own.signal }), /mine/)
  cluster.log.commitMs = 100
  await assert.rejects(client.call('enqueue', data, { deadlineMs: 140 }), { code: 'timeout' })
  await sleep(500)
  assert.deepEqual([openIn(cluster), await messages('q')], [0, []])
  const refused = numbers(5).map(() => assert.rejects(client.queue('q').add(BYTES), /closed before/))
  await Promise.all([client.close(20), ...refused])
})

workflowTest(
  'a slow fetch or upload, a stop and an abort cost no attempt',
  async ({ cluster, client, queue, fate }) => {
    const q = await queue('q', { leaseMs: 1000, attempts: 1 })
    const [job, goOn] = [await q.add(BYTES), holdPieces(cluster)]
    const stopped = q.work(() => assert.fail())
    await sleep(300)
    await stopped.stop()
    await assert.rejects(client.call('queue.take', { queue: 'q' }, { deadlineMs: 3000 }), /held/)
    q.work({ concurrency: 2 }, ({ payload }) => {
      cluster.log.commitMs = 300
      return payload
    })
    await sleep(20_000)
    goOn()
    assert.deepEqual([await job.result(), await fate('q', job.n)], [BYTES, 'done 1'])
  },
)

workflowTest('a fetch ends at the time limit', async ({ cluster, queue }) => {
  const q = await queue('q', { timeoutMs: 1000, attempts: 1 })
  holdPieces(cluster)
  q.work(() => 1)
  await assert.rejects((await q.add(BYTES)).result(), /time limit/)
})

workflowTest('a value that is erased during its fetch is left out', async ({ cluster, queue, messages, warnings }) => {
  const q = await queue('q')
  const [large, small, goOn] = [await q.add(BYTES), await q.add(1), holdPieces(cluster)]
  const [page, seen] = [messages('q'), [] as number[]]
  q.work(({ n }) => seen.push(n))
  await sleep(50)
  await erase(cluster, large.n)
  goOn()
  await small.result()
  assert.deepEqual([seen, (await page).map(({ n }) => n), warnings()], [[small.n], [small.n], ''])
})

workflowTest('an invalid value stops no reader and no queue', async ({ client, queue, messages, fate }) => {
  const q = await queue('q')
  const first = await q.add(0)
  const { lease } = await client.call('queue.take', { queue: 'q' })
  const done = [{ n: first.n, large: await uploadInvalid(client, { queue: 'q', job: first.n, lease }) }]
  await client.call('queue.finish' as string, { queue: 'q', lease, done })
  const { n } = await client.call('enqueue' as string, {
    channel: 'q',
    large: await uploadInvalid(client, { channel: 'q' }),
  })
  const last = await q.add(1)
  q.work(() => 2)
  await Promise.all([assert.rejects(first.result(), /not valid json/), last.result()])
  assert.equal(await fate('q', n as number), 'dead 1')
  assert.match(String((await messages('q'))[1]!.message), /not valid json/)
})

workflowTest(
  "a replay gets a step's result of any size after its queue was deleted",
  async ({ client, queue, flows }) => {
    for (const result of ['small', TEXT]) {
      const [parents, steps] = [await flows(`p${result.length}`, { attempts: 2 }), await queue(`s${result.length}`)]
      const worker = steps.work(() => result)
      parents.work(async ({ step, attempt }) => {
        const got = await step('s', steps, 1)
        if (attempt > 1) return got === result
        await worker.stop()
        await client.call('queue.delete', { queue: steps.name })
        throw new Error('again')
      })
      assert.equal(await (await parents.add(0)).result(), true)
    }
  },
)

workflowTest(
  'an id that is reused for another payload is refused, whatever its size',
  async ({ client, queue, messages }) => {
    await queue('q')
    const add = async (id: string, payload: string) =>
      (await client.call('enqueue', { channel: 'q', payload }, { id })).n
    assert.equal(await add('a', TEXT), await add('a', TEXT))
    for (const other of ['small', `${TEXT.slice(0, -2)}!!`])
      await assert.rejects(add('a', other), { reason: 'id_reused' })
    await add('b', 'small')
    await assert.rejects(add('b', TEXT), { reason: 'id_reused' })
    assert.equal((await messages('q')).length, 2)
  },
)

/** @returns the names of the uploads that are begun from now on */
function watchUploads({ network }: Cluster): Set<string> {
  const names = new Set<string>()
  network.onSend = (_, bytes) => {
    const name = /upload:begin.*?([\da-f-]{36})/s.exec(bytes.toString('latin1'))?.[1]
    if (name !== undefined) names.add(name)
  }
  return names
}

workflowTest(
  'H9: a step is uploaded once, in spite of a full queue and a replay',
  async ({ cluster, queue, flows }) => {
    const [parents, steps] = [await flows('parents', { attempts: 2 }), await queue('steps', { limit: 1 })]
    const uploads = watchUploads(cluster)
    await steps.add('in the way')
    parents.work(async ({ step, attempt }) => {
      const result = await step('s', steps, TEXT)
      if (attempt === 1) throw new Error('once more')
      return result
    })
    const parent = await parents.add(1)
    await sleep(5000)
    assert.equal(uploads.size, 0)
    steps.work(({ payload }) => payload === TEXT)
    assert.deepEqual([await parent.result(), uploads.size], [true, 1])
  },
)

workflowTest('H9: nothing is uploaded for a refused job or a duplicate', async ({ cluster, client, queue }) => {
  const [q, uploads] = [await queue('q', { limit: 1 }), watchUploads(cluster)]
  const { n } = await q.add(1, { dedupe: 'a' })
  await assert.rejects(q.add(TEXT), { code: 'full' })
  await assert.rejects(client.call('publish', { channel: 'q', payload: TEXT }), { code: 'full' })
  await assert.rejects(client.call('enqueue', { channel: 'q', payload: TEXT, dedupe: 'a' }), { code: 'already_exists' })
  const [again] = await q.addMany([{ payload: TEXT, dedupe: 'a' }])
  assert.deepEqual([again!.n, again!.existed, uploads.size], [n, true, 0])
})

workflowTest(
  'H9: outdated or missing advice loses and doubles nothing',
  async ({ cluster, client, queue, messages }) => {
    await queue('q')
    const { services } = cluster.servers[0]!
    const add = (id: string) => client.call('enqueue', { channel: 'q', payload: TEXT }, { id })
    services.set('upload:check', {
      ...(services.get('upload:check') as object),
      read: () => ({ data: { needed: false } }),
    })
    const { n } = await add('first')
    services.delete('upload:check')
    assert.equal((await add('first')).n, n)
    await add('second')
    assert.equal((await messages('q')).length, 2)
  },
)
