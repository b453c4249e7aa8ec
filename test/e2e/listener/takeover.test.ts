/** The beginning of a term, on a real cluster whose answers from the files are held back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import type { Requests } from '../../../src/client/requests.ts'
import { Term } from '../../../src/listener/term.ts'
import { Vhost } from '../../../src/listener/vhost.ts'
import { startCluster, waitFor } from '../../support/cluster.ts'
import { startListener } from '../../support/listener.ts'
import { open } from './connecting.ts'

test('a new term serves its queues while it looks at their heads, one after the other', async (t) => {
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
  await channel.assertQueue('a first', { maxLength: 5 })
  await channel.assertQueue('empty')
  await channel.assertQueue('full', { maxLength: 2, overflow: 'reject-publish' })
  await channel.assertQueue('too long', { maxLength: 1 })
  await channel.assertQueue('unacked', { messageTtl: 0 })
  await channel.consume('unacked', () => {})
  await Promise.all([send('a first', 1), send('full', 1, 2), send('too long', 1), send('unacked', 1)])
  const viewOf = async (queue: string) => (await client.call('queues', { queue })).queues[0]!
  await waitFor(async () => (await viewOf('unacked')).leased === 1, 'the delivery')
  await listener.stop('SIGKILL')
  await client.call('enqueue', { channel: 'too long', payload: 2 })
  await client.call('listener.hold', { term: (await client.call('listener', {})).term, release: true })

  const looks: unknown[] = []
  let answerLooks = () => {}
  const answered = new Promise<void>((resolve) => (answerLooks = resolve))
  const call: Requests['call'] = async (service, data, options) => {
    if (service === 'queue.jobs') await (looks.push(data!.queue) && answered)
    return client.call(service, data, options)
  }
  term = new Term(call, (await client.call('listener.hold', { name: 'next' })).term as number)
  const answers = { client, idSecret: Buffer.alloc(32), handlerOf: () => assert.fail('nobody has sent a request') }
  const vhost = new Vhost(term, { name: 'next', complain: () => {}, answers })
  t.after(() => vhost.close())
  let isLoaded = false
  void vhost.load().then(() => (isLoaded = true))
  await waitFor(() => isLoaded && looks.length > 0, 'the queues to be loaded')

  const full = vhost.queues.get('full')!
  assert.equal(full.store.length, 2)
  assert.deepEqual(looks, ['a first'])
  assert.equal(`${(await full.get())!.entry.message.body}`, '1')
  await waitFor(async () => (await viewOf('too long')).done === 1, 'the oldest message to be dropped')
  assert.deepEqual(looks, ['a first'])

  answerLooks()
  await waitFor(async () => (await viewOf('unacked')).done === 1, "the dead listener's message to expire")
  assert.deepEqual([...new Set(looks)], ['a first', 'full', 'too long', 'unacked'])
})
