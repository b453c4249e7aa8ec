/** D11: bindings, alternate exchanges and dead letters work only while a key that has declared them has the rights. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Rights } from '../../../src/protocol/rights.ts'
import { AT_LEAST_ONCE, deadTo, IN_MEMORY, KINDS, range, type Scene } from '../../support/virtual.ts'
import { type Connected, keysTest, NOTICE_MS } from '../../support/virtual-keys.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/listener-routes-5.jsonl')
const EVERYTHING = { send: ['*'], work: ['*'], read: ['*'], manage: ['*'] }

type Kind = {
  /** After this, a message for the exchange `from` passes on to the queue `out`. */
  declare(client: Connected): Promise<unknown>
  needs: Partial<Rights>
}

const FORWARDINGS: Record<string, Kind> = {
  'a binding of a queue': {
    declare: ({ channel }) => channel.assertExchange('from', 'topic').then(() => channel.bindQueue('out', 'from', '#')),
    needs: { read: ['from'], send: ['out'] },
  },
  'a binding of an exchange': {
    declare: ({ channel }) =>
      channel.assertExchange('from', 'fanout').then(() => channel.bindExchange('amq.fanout', 'from', '')),
    needs: { read: ['from'], send: ['amq.fanout'] },
  },
  'an alternate exchange': {
    declare: ({ channel }) => channel.assertExchange('from', 'direct', { alternateExchange: 'amq.fanout' }),
    needs: { read: ['from'], send: ['amq.fanout'] },
  },
}

async function declareOut({ channel }: Connected) {
  await channel.assertQueue('out')
  await channel.bindQueue('out', 'amq.fanout', '')
}

async function passes({ channel, drain }: Connected): Promise<boolean> {
  channel.publish('from', 'key', Buffer.from('x'))
  await channel.waitForConfirms()
  return (await drain('out')).length > 0
}

for (const [kind, { declare, needs }] of Object.entries(FORWARDINGS)) {
  keysTest(
    `${kind} stops with either of its rights, also in later terms, and resumes with both`,
    async (scene, keys) => {
      await declareOut(scene)
      await declare(await keys.set('app'))
      for (const right of Object.keys(needs)) {
        await keys.set('app', needs)
        assert.equal(await passes(scene), true)
        await keys.set('app', { ...EVERYTHING, [right]: [] })
        assert.equal(await passes(scene), false, right)
      }
      assert.match(scene.cluster.trace.join('\n'), /"from\\": no key that has declared .*stopped passing messages on/)
      const next = await scene.restart()
      assert.equal(await passes(next), false)
      await keys.set('app', needs)
      assert.equal(await passes(next), true)
    },
  )

  keysTest(`${kind} of a retired key works until that is removed`, async (scene, keys) => {
    await declareOut(scene)
    await declare(await keys.set('app'))
    const next = await keys.restartWith('retired')
    assert.equal(await passes(next), true)
    // Another host has known of a removal.
    await keys.remove('app')
    assert.equal(await passes(next), false)
    assert.equal(await passes(await keys.restartWith('retired')), false)
  })

  for (const remedy of ['adopt', 'remove', 'declare', 'delete'] as const)
    keysTest(
      `${kind} of a lost key refuses messages beyond its copies, and one remedy is: ${remedy}`,
      async (scene, keys) => {
        await declareOut(scene)
        await declare(await keys.set('app'))
        const next = await keys.restartWith('lost')
        assert.equal(await passes(next), false)
        await assert.rejects(passes(next), /nack/)
        const unconfirmed = await next.connection.createChannel()
        unconfirmed.publish('from', 'key', Buffer.from('x'))
        assert.match(String(await new Promise((resolve) => unconfirmed.on('error', resolve))), /406.*keys lost/)
        assert.deepEqual(await next.drain('out'), [])
        if (remedy === 'delete') await next.channel.deleteExchange('from')
        await (remedy === 'adopt' || remedy === 'remove' ? keys.decide('app', remedy) : declare(next))
        assert.equal(await passes(next), remedy !== 'remove')
        assert.equal(scene.vhost().exchanges.hasOrphans, false)
      },
      { limits: { lostKeyCopies: 1 } },
    )

  keysTest(`${kind} outlives its key only if another key with the rights has declared it`, async (scene, keys) => {
    await declareOut(scene)
    await declare(await keys.set('old'))
    await declare(await keys.set('app', needs))
    await declare(await keys.set('worker', { work: ['*'] }))
    const next = await scene.restart()
    await keys.remove('old')
    assert.equal(await passes(next), true)
    await keys.remove('app')
    await keys.set('worker')
    const namesake = await keys.set('app.2', needs)
    assert.equal(await passes(next), false)
    await declare(namesake)
    assert.equal(await passes(next), true)
  })
}

keysTest(
  'a stopped binding gets no events, needs the rights to be repeated, and can be removed',
  async (scene, keys) => {
    const bind = ({ channel }: Connected) => channel.bindQueue('stats', 'compasso.events', '#')
    const countCopies = async () => {
      await scene.client.call('enqueue', { channel: 'salaries', payload: 1 })
      await sleep(5000)
      return (await scene.drain('stats')).length
    }
    await scene.client.call('queue.set', { queue: 'salaries' })
    await scene.declare({ stats: {} })
    await bind(await keys.set('stats', EVERYTHING))
    assert.equal(await countCopies(), 1)
    const limited = await keys.set('stats', { send: ['stats'], work: ['stats'] })
    assert.equal(await countCopies(), 0)
    await assert.rejects(bind(limited), /lacks the right --read for "\*"/)
    await scene.channel.unbindQueue('stats', 'compasso.events', '#')
    await keys.set('stats')
    assert.equal(await countCopies(), 0)
  },
)

keysTest("a binding outlasts the loss of its key's file, but not the key's later removal", async (scene, keys) => {
  await declareOut(scene)
  await FORWARDINGS['a binding of a queue']!.declare(await keys.set('app', EVERYTHING))
  await keys.loseFiles()
  assert.equal(await passes(scene), true)
  await keys.remove('app')
  assert.equal(await passes(scene), false)
})

keysTest('an alternate exchange needs --read for its source', async (_, keys) => {
  const app = await keys.set('app', { ...EVERYTHING, read: [] })
  await assert.rejects(FORWARDINGS['an alternate exchange']!.declare(app), /lacks the right --read for "from"/)
})

for (const [kind, options] of KINDS)
  keysTest(`dead letters wait until a key with the rights declares their queue: ${kind}`, async (scene, keys) => {
    const q = { ...options, messageTtl: 1, ...deadTo('out') }
    await scene.declare({ out: {} })
    await (await keys.set('app')).declare({ q })
    for (const right of ['work', 'send']) {
      await (await keys.set('app', { ...EVERYTHING, [right]: [] })).declare({ q })
      await scene.send('q', right)
      await sleep(NOTICE_MS)
      assert.deepEqual(await scene.drain('out'), [])
    }
    await (await keys.set('next', { work: ['q'], send: ['out'] })).declare({ q })
    await sleep(NOTICE_MS)
    assert.deepEqual(await scene.drain('out'), ['work', 'send'])
  })

const ONE_PLACE = { maxLength: 1, overflow: 'reject-publish' }
const WAITING = { ...AT_LEAST_ONCE, ...deadTo('out'), messageTtl: 0 }

keysTest('waiting letters gain no rights by the deletion of their queue', async (scene, keys) => {
  await (await keys.set('app')).declare({ out: ONE_PLACE, q: WAITING })
  await scene.send('q', ...range(3))
  await sleep(NOTICE_MS)
  await keys.remove('app')
  const out = await scene.collect('out')
  const deleted = scene.channel.deleteQueue('q')
  scene.delayRequest('amq.rabbitmq.waiting', 300)
  await deleted
  await sleep(NOTICE_MS)
  assert.equal(out.length, 1)
})

keysTest('waiting letters arrive although their queue has come back without dead letters', async (scene) => {
  await scene.declare({ out: ONE_PLACE, q: { ...WAITING, ...IN_MEMORY } })
  await scene.send('q', ...range(3))
  await sleep(NOTICE_MS)
  const next = await scene.restart()
  await next.declare({ q: IN_MEMORY })
  const out = await next.collect('out')
  await sleep(NOTICE_MS)
  assert.equal(out.length, 3)
})

keysTest('a refused message becomes no dead letter without the rights', async (scene, keys) => {
  const q = { maxLength: 0, overflow: 'reject-publish-dlx', ...deadTo('out') }
  await (await keys.set('app')).declare({ out: {}, q })
  await keys.remove('app')
  await assert.rejects(scene.send('q', 'refused'), /nack/)
  assert.deepEqual(await scene.drain('out'), [])
})

keysTest('dead letters for a queue that is declared later need --send for its channel', async (scene, keys) => {
  const rights = { manage: ['q'], work: ['q'], send: ['view'] }
  await (await keys.set('app', rights)).declare({ q: { messageTtl: 1, ...deadTo('view') } })
  await scene.client.call('queue.set', { queue: 'view', channel: 'payments' })
  await scene.declare({ view: {} })
  await scene.send('q', 'letter')
  await sleep(NOTICE_MS)
  const next = await scene.restart()
  await sleep(NOTICE_MS)
  assert.deepEqual(await next.drain('view'), [])
  await keys.set('app', { ...rights, send: ['payments'] })
  assert.deepEqual(await next.drain('view'), ['letter'])
})

const routesOf = async ({ client }: Scene) => (await client.call('routes' as string, {})).routes as object[]
const stored = () =>
  readFileSync(FIXTURE, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))

async function declareStored({ channel, declare }: Connected) {
  await channel.assertExchange('from', 'topic', { alternateExchange: 'amq.fanout' })
  await declare({ out: deadTo('dead') })
  await channel.bindQueue('out', 'from', '#')
}

keysTest('owners are saved as in the fixture, and a repetition by an owner makes no event', async (scene, keys) => {
  const clients = [await keys.set('old'), await keys.set('app')]
  for (const client of clients) await declareStored(client)
  assert.deepEqual(await routesOf(scene), stored())
  let writes = 0
  scene.cluster.network.onSend = (_, bytes) => {
    if (bytes.includes('routes.set')) writes++
  }
  for (const client of clients) await declareStored(client)
  assert.equal(writes, 0)
})

keysTest('a route that was saved without owners depends on no key that repeats it', async (scene, keys) => {
  const { client } = scene
  await client.call('queue.set', { queue: 'out' })
  const routes = stored().map(({ name, value: { owners: _, ...value } }) => ({ name, value }))
  await client.call('routes.set', { term: scene.vhost().term.n, routes })
  const next = await scene.restart()
  await declareStored(await keys.set('app'))
  await keys.remove('app')
  assert.equal(await passes(next), true)
})

keysTest('a listener without a list from a broker routes nothing while it lacks an owner', async (scene, keys) => {
  await declareOut(scene)
  await FORWARDINGS['a binding of a queue']!.declare(await keys.set('app', EVERYTHING))
  await keys.loseFiles()
  // The simulated broker never gives a list, so the key comes back as a file.
  setTimeout(() => void keys.set('app', EVERYTHING), 20_000)
  assert.equal(await passes({ ...scene, ...(await scene.restart()) }), true)
})

keysTest('a consumer that loses its right leaves the stock to others, in order and unmarked', async (scene, keys) => {
  await scene.declare({ q: {} })
  await scene.send('q', ...range(1000))
  const { channel } = await keys.set('app', { work: ['q'] })
  let [got, isOpen] = [0, true]
  channel.on('close', () => {
    isOpen = false
  })
  await channel.prefetch(1)
  // With this, the right ends while the listener has a stock, and not between two takes.
  await sleep(10)
  await channel.consume('q', (message) => {
    got++
    setTimeout(() => isOpen && channel.ack(message!), 1)
  })
  await sleep(90)
  await keys.set('app', { send: ['q'] })
  assert.ok(!isOpen && got < 1000)
  assert.ok(scene.cluster.log.lines.some(({ released }) => (released as number[] | undefined)?.length))
  const rest = (await scene.drain('q')).filter((text) => text !== `${got - 1}*`)
  assert.deepEqual(rest, range(1000 - got, got))
})

for (const list of ['retired', 'lost'] as const)
  keysTest(`dead letters, delayed messages and events arrive once after their key was ${list}`, async (scene, keys) => {
    const app = await keys.set('app')
    await scene.client.call('queue.set', { queue: 'native' })
    await scene.declare({ out: {}, events: {}, foreign: { messageTtl: 30_000, deadLetterExchange: 'amq.fanout' } })
    await app.declare({ own: { messageTtl: 30_000, ...deadTo('out') } })
    await app.channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
    for (const source of ['amq.fanout', 'later']) await app.channel.bindQueue('out', source, '')
    await app.channel.bindQueue('events', 'compasso.events', '#')
    scene.channel.publish('later', '', Buffer.from('delayed'), { headers: { 'x-delay': 30_000 } })
    for (const queue of ['own', 'foreign']) await scene.send(queue, queue)
    const next = await keys.restartWith(list)
    await scene.client.call('enqueue', { channel: 'native', payload: 1 })
    await sleep(120_000)
    if (list === 'lost') {
      assert.deepEqual([await next.depth('out'), await next.depth('events')], [0, 0])
      await keys.decide('app', 'adopt')
      await sleep(5000)
    }
    assert.deepEqual((await next.drain('out')).sort(), ['delayed', 'foreign', 'own'])
    assert.equal(await next.depth('events'), 1)
  })

keysTest(
  "a lost key's binding refuses no message that it would not match, or that arrives anyway",
  async (scene, keys) => {
    await scene.declare({ out: {} })
    await (await keys.set('app')).channel.bindQueue('out', 'amq.topic', 'a.*')
    await scene.channel.bindQueue('out', 'amq.topic', '*.b')
    const { channel, drain } = await keys.restartWith('lost')
    for (const key of ['a.b', 'c.b', 'c.c']) channel.publish('amq.topic', key, Buffer.from(key))
    await channel.waitForConfirms()
    assert.deepEqual(await drain('out'), ['a.b', 'c.b'])
  },
)
