/** The plain parents of 0.5.0 end as workflows. `support/fixtures/plain-parents-main.ts` has made them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import type { JudgedQueue } from '../../../src/services/queues/troubles/list.ts'
import { succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { convertQueue } from '../../support/fixtures/converting.ts'
import { CROWD, handlerOf, PLAIN_PARENTS } from '../../support/fixtures/plain-parents.ts'
import { waitFor } from '../../support/wait.ts'

test('converted jobs repeat no step, and each approval needs its own signal', async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1)
  t.after(remove)
  const { env, broker } = nodes[0]!
  execFileSync('tar', ['-xzf', PLAIN_PARENTS, '--no-same-owner', '-C', folder])
  await start()
  const client = connect({ broker })
  t.after(() => client.close(0))
  const run = (...words: string[]): Promise<string> => succeeds(words, env)
  const orders = client.workflow('orders')
  const within = { signal: AbortSignal.timeout(120_000) }
  const isUnconverted = async (name: string): Promise<boolean> => {
    const { queues } = await client.call('queues', { details: true })
    return queues.find(({ queue }) => queue === name)!.troubles!.some(({ kind }) => kind === 'unconverted')
  }
  await convertQueue(client, 'prints')

  // A plain worker gets only the new job, although a signal has woken the kept one.
  const parcels = client.queue('parcels')
  const [parcel] = (await client.call('queue.jobs', { queue: 'parcels' })).jobs
  await run('queue', 'signal', 'parcels', String(parcel!.n), 'collected', '"at noon"')
  const plain = parcels.work(({ payload }) => `plain ${payload}`)
  assert.equal(await (await parcels.add('new')).result(within), 'plain new')
  await plain.stop()
  assert.equal(await isUnconverted('parcels'), true)
  assert.match(await run('doctor'), /queue parcels: unconverted[\s\S]*queue convert parcels/)
  assert.match(await run('job', 'parcels', String(parcel!.n)), /^job \d+ is kept until its queue is converted\n/)
  assert.match(await run('queue', 'jobs', 'parcels'), /^\d+ +delayed +0 +its conversion/m)
  const { errors } = await compasso(['queue', 'retry', 'orders', '--dead'], env)
  assert.match(errors, /dead — queue "orders" is unconverted, and .*compasso doctor/)

  for (const name of ['orders', 'parcels', 'audits'])
    assert.equal(await run('queue', 'convert', name), `queue ${name} now has workflows\n`)
  assert.equal(await run('queue', 'convert', 'orders'), 'queue orders has workflows already\n')
  assert.equal(await isUnconverted('parcels'), false)

  const effects: unknown[] = []
  const options = { concurrency: 50, onError() {} }
  for (const name of ['effects', 'slow'])
    client.queue(name).work(({ payload }) => {
      effects.push(payload)
      return `${payload}, now`
    })
  const handler = handlerOf((name) => client.queue(name))
  for (const name of ['orders', 'parcels', 'audits', 'prints']) client.workflow(name).work(options, handler)

  const { n: named } = (await orders.get('approvals'))!
  const { n: unnamed } = (await client.call('queue.jobs', { queue: 'orders' })).jobs.find(({ id }) => id === undefined)!
  await run('queue', 'signal', 'orders', '--number', String(unnamed), 'approval', '"ana"')
  for (const n of [named, unnamed])
    await waitFor(async () => {
      const { entries } = await client.call('workflow:record', { queue: 'orders', n })
      return entries.some(({ kind, index, state }) => kind === 'signal' && index === 1 && state === 'open')
    }, 'the second wait for an approval')
  assert.equal(effects.includes('pay 1000000 of approvals'), false)
  for (const n of [named, unnamed]) {
    await client.call('queue:signal', { queue: 'orders', n, name: 'approval', value: 'bia' })
    assert.deepEqual(await client.result('orders', n, within), [
      ...['reserve of approvals, earlier', 'ana', 'pay 100 of approvals, now', 'bia', 'pay 1000000 of approvals, now'],
    ])
  }

  const declined = (await client.call('workflow:record', { queue: 'orders', id: 'cards' })).entries[0]!
  await assert.rejects(client.queue('effects').retry(declined.n!), { code: 'not_found' })
  await orders.signal('cards', 'shipped', 'today')
  await orders.signal('timed out', 'approval', 'late')
  await orders.retry(['died', 'timed out'])
  await orders.signal('subscription', 'cancel', 'enough')
  // The fixture is older than the sleeps of `early` and `subscription`, which last a day.
  const results = {
    cards: ['second card of cards, earlier', 'today'],
    early: ['slept', 'ana'],
    died: ['reserve of died, earlier', 'declined card of died, now'],
    'timed out': ['reserve of timed out, earlier', 'late'],
    nested: ['reserve of nested, earlier', ['label of parcel of nested, earlier', 'at noon']],
    unlinked: ['reserve of unlinked, earlier', 'ship of unlinked, now'],
    subscription: [4, 'enough'],
  }
  for (const [id, result] of Object.entries(results)) assert.deepEqual(await orders.result(id, within), result, id)
  assert.deepEqual(await client.workflow('prints').result('leased', within), [
    'reserve of leased, earlier',
    'print of leased, now',
  ])

  const crowd = Array.from({ length: CROWD }, (_, index) => [orders, `crowd ${index}`] as const)
  await Promise.all(
    [...crowd, [client.workflow('audits'), 'audit'] as const].map(async ([workflow, id]) => {
      await workflow.signal(id, 'approval', id)
      assert.deepEqual(await workflow.result(id, within), ['reserve of crowd, earlier', id])
    }),
  )

  await orders.signal('twice', 'shipped')
  await waitFor(async () => (await client.call('queue.job', { queue: 'orders', dedupe: 'twice' })).diverged, 'doubt')
  assert.deepEqual(effects.sort(), [
    ...['declined card of died', 'month 4 of subscription'],
    ...['pay 100 of approvals', 'pay 100 of approvals', 'pay 1000000 of approvals'],
    ...['pay 1000000 of approvals', 'print of leased', 'ship of unlinked'],
  ])
  await client.close(0)
})

test('a caught failure stays final if its fallback has no link, and a plain step waits for its conversion', async (t) => {
  const { nodes, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  void node.start({ HOLD_RULES: '1' })
  await node.ready()
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  const within = { signal: AbortSignal.timeout(120_000) }
  const options = { onError() {} }
  const [orders, cards, parcels] = [client.workflow('orders'), client.queue('cards'), client.queue('parcels')]
  for (const queue of ['orders', 'cards', 'parcels']) await client.queue(queue).set({ attempts: 1 })
  const charges: unknown[] = []
  cards.work(options, ({ payload }) => {
    charges.push(payload)
    if (charges.length === 1) throw new Error('declined')
    return payload
  })

  const { n } = await client.queue('orders').add(null, { dedupe: 'order' })
  const { lease } = await client.call('queue.take', { queue: 'orders', waits: true })
  const jobs = [{ dedupe: `${n}/orders/first`, payload: 'first' }]
  const { ns } = await client.call('step:add', { queue: 'orders', n, lease: lease!, to: 'cards', jobs })
  await assert.rejects(client.result('cards', ns[0]!, within), { code: 'job_dead' })
  await (await cards.add('second', { dedupe: `${n}/orders/second` })).result(within)
  await client.call('queue.finish', { queue: 'orders', lease, failed: [{ n, error: 'a bug' }] })
  await node.end()
  void node.start()
  await node.ready()
  await convertQueue(client, 'orders')
  await orders.retry('order')

  const pack = (job: object) => (job as { sleep(name: string, ms: number): Promise<unknown> }).sleep('pack', 1)
  const plain = parcels.work(options, pack)
  orders.work(options, async (job) => [
    await job.step('first', cards, 'first').catch(() => job.step('second', cards, 'second')),
    await job.step('parcel', parcels, null).catch(() => job.step('refund', cards, 'refund')),
  ])
  await waitFor(async () => {
    const [{ troubles }] = (await client.call('queues', { queue: 'parcels', details: true })).queues as [JudgedQueue]
    return charges.length > 2 || troubles.some(({ kind }) => kind === 'unconverted')
  }, 'the parcel to be kept')
  await plain.stop()
  await convertQueue(client, 'parcels')
  client.workflow('parcels').work(options, (job) => pack(job).then(() => 'sent'))
  assert.deepEqual(
    [await orders.result('order', within), charges],
    [
      ['second', 'sent'],
      ['first', 'second'],
    ],
  )
  await client.close(0)
})
