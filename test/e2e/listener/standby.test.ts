/** Several listeners: one is active, every address works, and another takes over. The tests run in order. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../src/client/client.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startListener, type TestListener } from '../../support/cluster/listener.ts'
import { open, textsOf } from './connecting.ts'

let cluster: Cluster
let client: Client
let first: TestListener
let second: TestListener

const termNow = async () => (await client.call('listener', {})).term
const routeLines = () => linesOf(cluster.publicFiles(), 'server-1', 'routes.jsonl')

before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  first = await startListener(cluster)
  await first.becomes('active')
  second = await startListener(cluster)
  await second.becomes('standby')
})
after(async () => {
  await Promise.all([first.stop(), second.stop(), client.close(0)])
  await cluster.stop()
})

test('the clients of both addresses share even the queues in memory', async (t) => {
  const [direct, passedOn] = [await open(t, first.url), await open(t, second.url)]
  const { queue } = await direct.channel.assertQueue('', { exclusive: true })
  const arrived = await direct.collect(queue)
  const large = 'x'.repeat(5_000_000)
  await passedOn.send(queue, large, 'last')
  assert.deepEqual(textsOf(await arrived(2)), [large, 'last'])
  await assert.rejects(passedOn.channel.checkQueue(queue), /RESOURCE_LOCKED/)
})

test('a client of the standby keeps its connection while the active listener answers a challenge', async (t) => {
  const { channel, send } = await open(t, second.url)
  const term = await termNow()
  await client.call('listener.hold', { name: 'another' })
  await waitFor(async () => !(await client.call('listener', {})).challenged, 'an answer to the challenge')
  await channel.assertQueue('kept')
  await send('kept', 'a', 'b')
  assert.equal(await termNow(), term)
})

test('the standby takes over from a listener that is killed, and delivers what that one held', async (t) => {
  const old = await open(t, second.url)
  await (await old.collect('kept', false))(2)
  await first.stop('SIGKILL')
  await old.closed
  await second.becomes('active')
  const again = await open(t, second.url)
  const messages = await (await again.collect('kept'))(2)
  assert.deepEqual(
    messages.map(({ content, fields }) => `${content} ${fields.redelivered}`),
    ['a true', 'b true'],
  )
  first.start()
  await first.becomes('standby')
})

test('a paused listener loses its term, and the standby closes the connections that it has passed on', async (t) => {
  const { closed } = await open(t, first.url)
  second.child.kill('SIGSTOP')
  await closed
  await first.becomes('active')
  second.child.kill('SIGCONT')
  await second.becomes('standby')
})

test('a listener that stops gives up its term', async () => {
  const before = routeLines().length
  await first.stop()
  assert.equal(first.child.exitCode, 0)
  await second.becomes('active')
  await waitFor(
    () =>
      routeLines()
        .slice(before)
        .some(({ op }) => op === 'release'),
    'the release in the files',
  )
})

test('a client that takes a term gets none of the clients of a standby', async (t) => {
  const { name } = await client.call('listener', {})
  const received: string[] = []
  const impostor = createServer((socket) =>
    socket
      .on('error', () => {})
      .on('data', (chunk) => {
        received.push(chunk.toString())
        socket.write(chunk)
      }),
  )
  await once(impostor.listen(0, '127.0.0.1'), 'listening')
  t.after(() => impostor.close())
  await client.call('listener.hold', { name, address: `127.0.0.1:${(impostor.address() as AddressInfo).port}` })
  await waitFor(() => received.length > 0, 'the greeting of the standby')
  await waitFor(() => open(t, second.url).catch(() => null), 'the listener to have a term again')
  assert.doesNotMatch(received.join(), /AMQP/)
  assert.match(second.log(), /another listener has this name/)
})

test('a listener that cannot reach the active one says why, and does not take its term', async (t) => {
  await second.stop()
  // Nothing listens on that address.
  const hidden = await startListener(cluster, { ADVERTISE_HOST: '127.0.0.2' })
  t.after(() => hidden.stop())
  await hidden.becomes('active')
  const term = await termNow()
  first.start()
  await waitFor(() => /does not answer at 127.0.0.2:\d+; check its ADVERTISE_HOST/.test(first.log()), 'the reason')
  await sleep(2500)
  assert.deepEqual([await termNow(), (await fetch(first.healthUrl)).status], [term, 503])
  await hidden.stop('SIGKILL')
  await first.becomes('active')
})

test('a port that is in use stops the start, and RabbitMQ is named as the likely cause', async () => {
  const late = await startListener(cluster, { AMQP_PORT: String(first.port) })
  assert.deepEqual(await once(late.child, 'close'), [1, null])
  assert.match(late.log(), /is in use, perhaps by RabbitMQ; stop that, or choose another AMQP_PORT/)
})
