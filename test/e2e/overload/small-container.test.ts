/** A node that is told of a small container must stay within it. No kernel enforces the limit here. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { connect as connectAmqp } from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { MALLOC_ENV, V8_FLAGS } from '../../../src/run/launcher/launch.ts'
import { compasso } from '../../support/clients/command.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { mappedOf, peakOf, pretendContainer } from '../../support/memory.ts'

const LIMIT_MIB = 256

test('an unread queue neither outgrows 256 MiB nor stops others, and full caps are reported', async (t) => {
  pretendContainer(LIMIT_MIB)
  const planned = await planNodes(1, MALLOC_ENV, V8_FLAGS)
  t.after(() => planned.remove())
  await planned.start()
  const node = planned.nodes[0]!
  const open = async () => (await connectAmqp(node.amqp)).on('error', () => {})
  const [hog, other] = [await open(), await (await open()).createConfirmChannel()]
  const flood = await hog.createChannel()
  await other.assertQueue('unread', { exclusive: true })
  await other.assertQueue('healthy')
  let isBlocked = false
  const blocked = once(hog, 'blocked').then(() => (isBlocked = true))
  while (!isBlocked)
    if (!flood.sendToQueue('unread', Buffer.alloc(10_000))) await Promise.race([blocked, once(flood, 'drain')])
  for (let i = 0; i < 2000; i++) other.sendToQueue('healthy', Buffer.alloc(1000))
  await other.waitForConfirms()

  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  const begin = (_: unknown, i: number) =>
    client.call('upload:begin', { upload: `${i}`.padStart(16, '0'), as: 'text', bytes: 1, channel: 'healthy' })
  await Promise.all(Array.from({ length: 500 }, begin))
  const { out } = await compasso(['doctor', '--json'], node.env)
  for (const text of [
    /messages in memory are at \d+ %[^;]* queue unread has/,
    /uploads are at 50 %[^;]* healthy has 500/,
  ]) {
    assert.match(out, text)
    await waitFor(() => text.test(node.log()), 'the warning')
  }
  assert.match(await (await fetch(`${node.http}/metrics`)).text(), /cap_used_ratio\{.*cap="uploads".*\} 0\.5$/m)
  const peak = peakOf(node.pid()) - mappedOf(node.pid())
  t.diagnostic(`${peak} MiB`)
  assert.ok(peak < LIMIT_MIB, `${peak} MiB`)
})

test('unacked messages, an unread queue and large imports together stay within 256 MiB', async (t) => {
  pretendContainer(LIMIT_MIB)
  const planned = await planNodes(1, { ...MALLOC_ENV, AMQP_MANAGEMENT_PORT: '5673' }, V8_FLAGS)
  t.after(() => planned.remove())
  await planned.start()
  const node = planned.nodes[0]!
  const open = async () => (await connectAmqp(node.amqp)).on('error', () => {})
  const [slow, hog] = [await open(), await open()]
  const out = await slow.createConfirmChannel()
  await out.assertQueue('work', { deadLetterExchange: 'failed' })
  const [count, body] = [700, Buffer.alloc(100_000, 'x')]
  for (let sent = 1; sent <= count; sent++) {
    out.sendToQueue('work', body)
    if (sent % 20 === 0) await out.waitForConfirms()
  }
  let [delivered, isAcking] = [0, false]
  const acks: (() => void)[] = []
  const channels = await Promise.all(Array.from({ length: 8 }, () => slow.createChannel()))
  for (const channel of channels)
    await channel.consume('work', (message) => {
      delivered++
      if (isAcking) channel.ack(message!)
      else acks.push(() => channel.ack(message!))
    })
  await waitFor(() => node.log().includes('too many bytes are unacked'), 'deliveries that wait')

  const flood = await hog.createChannel()
  await flood.assertQueue('unread', { exclusive: true })
  let isBlocked = false
  const blocked = once(hog, 'blocked').then(() => (isBlocked = true))
  while (!isBlocked) if (!flood.sendToQueue('unread', body)) await Promise.race([blocked, once(flood, 'drain')])
  const importing = await fetch(`http://127.0.0.1:${node.config.managementPort}/api/definitions`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('guest:guest')}` },
    body: `{"queues":[${' '.repeat(1_200_000)}]}`,
  })
  assert.match(await importing.text(), /at most \d+ bytes with this little memory; send it in parts/)
  assert.ok(delivered * body.length < 16 << 20, `${delivered} messages are unacked`)

  isAcking = true
  for (const ack of acks) ack()
  await waitFor(() => delivered === count, 'the other deliveries', 120_000)
  const largest = Buffer.alloc(4 << 20, 'y')
  out.sendToQueue('work', largest)
  await out.waitForConfirms()
  await waitFor(() => delivered === count + 1, 'the largest message')
  const refused = once(out, 'error')
  out.sendToQueue('work', Buffer.alloc(largest.length + 1))
  assert.match((await refused)[0].message, /larger than max size 4194304; give the broker 512 MiB/)
  const peak = peakOf(node.pid()) - mappedOf(node.pid())
  t.diagnostic(`${peak} MiB`)
  assert.ok(peak < LIMIT_MIB, `${peak} MiB`)
})

test('HTTP refuses values that 256 MiB cannot hold, and serves all others', async (t) => {
  pretendContainer(LIMIT_MIB)
  const planned = await planNodes(1, MALLOC_ENV, V8_FLAGS)
  t.after(() => planned.remove())
  await planned.start()
  const node = planned.nodes[0]!
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  const post = async (method: string, params: object): Promise<string> => {
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
    const headers = { 'content-type': 'application/json' }
    return (await fetch(`${node.http}/rpc`, { method: 'POST', headers, body })).text()
  }
  const [fitting, beyond] = ['x'.repeat(3 << 20), 'y'.repeat(5 << 20)]
  const cause = /at most 4194304 bytes with this little memory; .*give the broker 512 MiB/
  const queue = client.queue('large')
  await queue.set()
  assert.match(await post('enqueue', { channel: 'large', payload: beyond }), cause)
  const { n } = await queue.add(beyond)
  assert.match(await post('queue.take', { queue: 'large', worker: 'web' }), cause)
  for (const _ of [1, 2]) assert.match(await post('enqueue', { channel: 'large', payload: fitting }), /"status":"OK"/)

  const { items, next } = JSON.parse(await post('history', { channel: 'large', after: n })).result
  assert.ok(items.length === 1 && items[0].payload === fitting && next === items[0].n, 'a page of one message')
  const events = await fetch(`${node.http}/events?channel=large&from=${n - 1}`)
  let text = ''
  for await (const piece of events.body!.pipeThrough(new TextDecoderStream())) {
    text += piece
    if (piece.includes('xxxx')) break
  }
  assert.match(text.slice(0, 2000), cause)

  client.work('large', {}, ({ payload }) => (payload as string).length)
  assert.equal(await client.result('large', n), beyond.length)
})

for (const [given, accepted] of [
  [{}, 40_000],
  [{ JOBS_IN_MEMORY: '22000' }, 22_000],
] as const)
  test(`256 MiB take ${accepted} of 40000 delayed jobs with ${JSON.stringify(given)}`, async (t) => {
    pretendContainer(LIMIT_MIB)
    const planned = await planNodes(1, { ...MALLOC_ENV, ...given }, V8_FLAGS)
    t.after(() => planned.remove())
    await planned.start()
    const node = planned.nodes[0]!
    const client = connect({ broker: node.broker })
    t.after(() => client.close(0))
    const queue = client.queue('reminders')
    await queue.set()
    const batch = Array.from({ length: 1000 }, (_, payload) => ({ payload, delayMs: 86_400_000 }))
    for (let sent = 0; sent < 40_000; sent += batch.length)
      await queue.addMany(batch).catch((error) => assert.equal(error.code, 'full'))
    assert.equal((await queue.counts()).delayed, accepted)
    assert.ok(peakOf(node.pid()) - mappedOf(node.pid()) < LIMIT_MIB)
  })
