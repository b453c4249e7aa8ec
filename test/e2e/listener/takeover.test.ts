/** The beginning of a term, on a real cluster. One of its answers from the files is held back. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'
import type { Requests } from '../../../src/client/requests.ts'
import { Term } from '../../../src/listener/term.ts'
import { Vhost } from '../../../src/listener/vhost.ts'
import { startCluster, waitFor } from '../../support/cluster.ts'
import { startListener } from '../../support/listener.ts'
import { open } from './connecting.ts'

test('a new term looks at the heads of its queues in turn, and a look that hangs stops only its own queue', async (t) => {
  const cluster = await startCluster({ servers: 1, bots: 0 })
  await cluster.ready
  const client = connect({ broker: cluster.config.brokerUrls })
  const listener = await startListener(cluster)
  let term: Term | undefined
  t.after(async () => {
    await Promise.all([listener.stop(), term?.release()])
    await client.close(0)
    await cluster.stop()
  })
  await listener.becomes('active')
  const { channel, send } = await open(t, listener.url)
  await channel.assertQueue('asked', { messageTtl: 0 })
  await channel.assertQueue('empty')
  await channel.assertQueue('rejecting', { maxLength: 2, overflow: 'reject-publish' })
  await channel.assertQueue('plain')
  await channel.assertQueue('too long', { maxLength: 1 })
  await channel.assertQueue('unacked', { messageTtl: 0 })
  await channel.consume('unacked', () => {})
  await Promise.all([send('rejecting', 1, 2), send('plain', 1), send('too long', 1), send('unacked', 1)])
  const viewOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
  await waitFor(async () => (await viewOf('unacked')).leased === 1, 'the delivery')
  await listener.stop('SIGKILL')
  for (const channel of ['asked', 'too long']) await client.call('enqueue', { channel, payload: 2 })
  await client.call('listener.hold', { term: (await client.call('listener', {})).term, release: true })

  const looks: unknown[] = []
  const call: Requests['call'] = async (service, data, options) => {
    if (service === 'queue.jobs') looks.push(data!.queue)
    if (service === 'queue.jobs' && data!.queue === 'rejecting') await once(term!.ended, 'abort')
    return client.call(service, data, options)
  }
  term = new Term(call, (await client.call('listener.hold', { name: 'next' })).term as number)
  const answers = { client, idSecret: Buffer.alloc(32), handlerOf: () => assert.fail('nobody has sent a request') }
  const vhost = new Vhost(term, { name: 'next', complain: () => {}, answers })
  t.after(() => vhost.close())
  await vhost.load()
  await setImmediate()
  assert.deepEqual(looks, ['rejecting'])
  assert.equal(vhost.queues.get('rejecting')!.store.length, 2)

  // The look at the first queue never ends.
  assert.equal(await vhost.queues.get('asked')!.count(), 0)
  await waitFor(async () => (await viewOf('too long')).done === 1, 'the oldest message to be dropped')
  await waitFor(async () => (await viewOf('unacked')).done === 1, "the dead listener's message to expire")
  assert.deepEqual([...new Set(looks)].sort(), ['asked', 'plain', 'rejecting', 'too long', 'unacked'])
})
