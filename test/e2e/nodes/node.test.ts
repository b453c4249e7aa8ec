import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import amqp from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../../src/run/testing/testing.ts'
import { compasso } from '../../support/clients/command.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { makeCertificates } from '../../support/cluster/certificates.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

/** Runs a command that knows only the node's offset. */
async function run(node: TestNode, words: string, input = ''): Promise<string> {
  const { code, out, errors } = await compasso(words.split(' '), { PORT_OFFSET: node.env.PORT_OFFSET! }, input)
  assert.equal(code, 0, `${words}: ${out}${errors}`)
  return out
}

async function send(url: string, text: string, options = {}): Promise<void> {
  const connection = await amqp.connect(url, options)
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('orders')
  channel.sendToQueue('orders', Buffer.from(text), { persistent: true })
  await channel.waitForConfirms()
  await connection.close()
}

async function receive(url: string, options = {}): Promise<string | false> {
  const connection = await amqp.connect(url, options)
  const message = await (await connection.createChannel()).get('orders', { noAck: true })
  await connection.close()
  return message === false ? false : message.content.toString()
}

test('a node alone serves all kinds of clients, and outlives a crash of its listener and console', async (t) => {
  const { nodes, folder, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  // Listener and console load the plug-ins too, so one can crash their thread.
  const [SERVICES_DIR, trigger] = [join(folder, 'services'), join(folder, 'crash')]
  mkdirSync(SERVICES_DIR)
  writeFileSync(
    join(SERVICES_DIR, 'crash.mjs'),
    `import fs from 'node:fs'
    import { isMainThread } from 'node:worker_threads'
    if (!isMainThread) setInterval(() => { if (fs.existsSync('crash')) { fs.rmSync('crash'); throw new Error('a bug') } }, 50)
    export const plugin = ({ z, statelessService }) =>
      ({ services: [statelessService({ name: 'own', summary: 'Answers.', schema: z.object({}), answer: () => ({ data: {} }) })] })`,
  )
  void node.start({ SERVICES_DIR })
  await node.ready()
  await send(node.amqp, 'kept')
  await run(node, 'channel news')
  const hear = async (message: string): Promise<void> => {
    const stream = (await fetch(`${node.http}/events?channel=news`))
      .body!.pipeThrough(new TextDecoderStream())
      .getReader()
    await run(node, `call publish user=ana channel=news message=${message}`)
    for (let text = ''; !text.includes(message);) text += (await stream.read()).value ?? assert.fail(text)
  }
  await hear('first')
  assert.match(await run(node, 'verify'), /all files are identical/)

  writeFileSync(trigger, '')
  await waitFor(() => !existsSync(trigger) && node.log().includes('being started again'), node.log)
  await node.ready()
  await hear('second')
  assert.equal(await receive(node.amqp), 'kept')

  for (const url of [node.health, node.http]) {
    const metrics = await (await fetch(`${url}/metrics`)).text()
    assert.equal(metrics.match(/^compasso_up\{.*\} 1$/gm)!.length, 6)
    assert.equal(metrics.match(/^compasso_memory_bytes\{/gm)!.length, 1)
    assert.deepEqual(metrics.match(/(?<=^compasso_topics\{process=")\w+/gm), ['proxy'])
  }
  assert.equal(await node.end(), 0, node.log())
  const roles = new Set(node.log().match(/(?<=^\d\d:\d\d:\d\d {2})\S+/gm))
  assert.deepEqual([...roles].sort(), ['broker', 'console', 'listener', 'node', 'proxy', 'ref', 'server-1'])
})

test("the broker's metrics show the messages that the listener gives directly to the server", async (t) => {
  const { nodes, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  node.start()
  await node.ready()
  const connection = await amqp.connect(node.amqp)
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('orders')
  for (let left = 100; left > 0; left--) {
    channel.sendToQueue('orders', Buffer.from('counted'))
    await channel.waitForConfirms()
  }
  await connection.close()
  const metrics = await (await fetch(`${node.health}/metrics`)).text()
  for (const name of ['request_seconds_count', 'messages_total.*"requests"', 'messages_total.*"replies"'])
    assert.match(metrics, new RegExp(`^compasso_broker_${name}.* \\d{3,}$`, 'm'))
})

test("an error in the listener closes its connections, and only another role's error ends the node", async (t) => {
  const { nodes, folder, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  const SERVICES_DIR = join(folder, 'services')
  mkdirSync(SERVICES_DIR)
  writeFileSync(
    join(SERVICES_DIR, 'bugs.mjs'),
    `import fs from 'node:fs'
    import { Socket } from 'node:net'
    import { isMainThread } from 'node:worker_threads'
    const { cork } = Socket.prototype
    Socket.prototype.cork = function () {
      if (this.localPort !== ${new URL(node.amqp).port} || !fs.existsSync('crash')) return cork.call(this)
      fs.rmSync('crash')
      throw new Error('a bug')
    }
    if (isMainThread) setInterval(() => { if (fs.existsSync('fail')) throw new Error('another bug') }, 50)
    export const plugin = ({ z, statelessService }) =>
      ({ services: [statelessService({ name: 'own', summary: 'Answers.', schema: z.object({}), answer: () => ({ data: {} }) })] })`,
  )
  const ended = node.start({ SERVICES_DIR })
  await node.ready()
  await send(node.amqp, 'kept')
  const connection = (await amqp.connect(node.amqp)).on('error', () => {})
  const closed = new Promise((resolve) => connection.once('close', resolve))
  writeFileSync(join(folder, 'crash'), '')
  connection.createChannel().catch(() => {})
  assert.match(String(await closed), /the listener has failed/)
  await node.ready()
  assert.equal(await receive(node.amqp), 'kept')
  writeFileSync(join(folder, 'fail'), '')
  assert.equal(await ended, 1, node.log())
})

test('a node that fails while its listener and console are busy ends with code 1, and does not abort', async (t) => {
  const { nodes, folder, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  const SERVICES_DIR = join(folder, 'services')
  mkdirSync(SERVICES_DIR)
  writeFileSync(
    join(SERVICES_DIR, 'fail.mjs'),
    `import fs from 'node:fs'
    import { isMainThread } from 'node:worker_threads'
    setInterval(() => {
      if (isMainThread && fs.existsSync('busy')) process.exit(1)
      if (isMainThread || !fs.existsSync('fail')) return
      fs.renameSync('fail', 'busy')
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500)
    }, 50)
    export const plugin = ({ z, statelessService }) =>
      ({ services: [statelessService({ name: 'own', summary: 'Answers.', schema: z.object({}), answer: () => ({ data: {} }) })] })`,
  )
  const ended = node.start({ SERVICES_DIR })
  await node.ready()
  writeFileSync(join(folder, 'fail'), '')
  assert.equal(await ended, 1, node.log())
})

test("each node's broker gives publications to its own server, and reads see them on any server", async (t) => {
  const { nodes, remove, start } = await planNodes(3)
  t.after(remove)
  await start()
  for (const [index, { broker }] of nodes.entries()) {
    const [writer, reader, channel] = [connect({ broker }), withFreshReads(connect({ broker })), `news-${index}`]
    t.after(() => Promise.all([writer.close(0), reader.close(0)]))
    await writer.call('channel', { channel })
    // A server that has refused a request while the cluster started is not preferred at first.
    const origins: string[] = []
    await waitFor(
      async () => {
        await writer.call('publish', { user: 'ana', channel, message: 'hello' })
        const { items } = await reader.call('history', { channel, limit: 1000 })
        assert.equal(items.length, origins.push(String(items.at(-1)?.origin)))
        return origins.slice(-6).filter((origin) => origin.startsWith(`server-${index + 1}@`)).length === 6
      },
      () => `six publications in a row on server ${index + 1}: ${origins.slice(-6)}`,
    )
  }
})

test('a node whose AMQP port is taken says so, and ends', async (t) => {
  const { nodes, remove } = await planNodes(1)
  const other = createServer().listen(nodes[0]!.config.amqpPort!, '127.0.0.1')
  t.after(() => Promise.all([other.close(), remove()]))
  await once(other, 'listening')
  assert.equal(await nodes[0]!.start(), 1, nodes[0]!.log())
  assert.match(nodes[0]!.log(), /is in use, perhaps by RabbitMQ/)
})

test('nodes name a mistyped secret, and have keys, TLS and commands on every host', async (t) => {
  const { nodes, folder, remove } = await planNodes(3, { ACCESS: 'keys' })
  t.after(remove)
  const { ca, server } = makeCertificates(folder)
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode]
  for (const node of nodes) {
    Object.assign(node.env, { LISTENER_CERT_FILE: server.cert, LISTENER_KEY_FILE: server.key })
    void node.start(node === third ? { CLUSTER_SECRET: `${node.env.CLUSTER_SECRET}x` } : {})
  }
  await waitFor(() => first.log().includes(`:${third.env.PORT_OFFSET} has another secret`), first.log, 60_000)
  await third.end()
  void third.start()
  for (const node of nodes) await node.ready()

  const key = join(folder, 'ana.key')
  await run(first, `keys add ana --out ${key}`)
  await run(second, 'password bia', 'a-long-password\n')
  const url = ({ config }: TestNode): string => `amqps://bia:a-long-password@127.0.0.1:${config.amqpPort}`
  const tls = { ca: [readFileSync(ca.cert)] }
  await send(url(second), 'secure', tls)
  for (const words of ['doctor', 'clocks', 'top --once', 'storage', 'queues', 'logs export']) await run(third, words)

  await first.end('SIGKILL')
  first.wipe()
  void first.start()
  await first.ready()
  const client = connect({ key, broker: first.broker })
  t.after(() => client.close(0))
  assert.equal((await client.call('channel', { channel: 'news' })).status, 'sucesso')
  assert.equal(await receive(url(first), tls), 'secure')
  const elsewhere = await compasso(['status'], { ...first.env, PORT_OFFSET: '0', DATA_DIR: join(folder, 'none') })
  assert.match(elsewhere.out + elsewhere.errors, /members 1, 2, 3 of 3/)
})

test('a single node grows to three, and shrinks to two', async (t) => {
  const { nodes, remove } = await planNodes(3, { CLUSTER_SECRET: '' })
  t.after(remove)
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode]
  void first.start({ PEERS: '' })
  await first.ready()
  await send(first.amqp, 'early')
  await first.end()
  for (const { env } of nodes) env.CLUSTER_SECRET_FILE = join(first.config.keysDir, 'cluster.json')
  for (const node of nodes) {
    void node.start()
    await node.ready()
  }
  assert.match(await run(third, 'status'), /members 1, 2, 3 of 3 servers, quorum 2/)
  assert.equal(await receive(third.amqp), 'early')
  await third.end()
  await run(second, 'forget 3')
  assert.match(await run(second, 'status'), /members 1, 2 of 2/)
})

test('a cluster for tests can have a listener', async (t) => {
  const { listener, stop } = await startCluster({ listener: true })
  t.after(stop)
  await send(listener, 'temporary')
  assert.equal(await receive(listener), 'temporary')
})

test('a lone node has a native write in its file when it answers, and an AMQP message soon after', async (t) => {
  const { nodes, remove, start } = await planNodes(1)
  t.after(remove)
  await start()
  const node = nodes[0]!
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  const isStored = (text: string): boolean =>
    readFileSync(join(node.config.dataDir, 'server-1', 'publications.jsonl'), 'utf8').includes(text)
  await client.call('queue.set', { queue: 'mail' })
  for (let i = 0; i < 20; i++) {
    await client.queue('mail').add(`job ${i}.`)
    assert.ok(isStored(`job ${i}.`))
    const params = { user: 'ana', channel: 'mail', message: `over HTTP ${i}.` }
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'publish', params })
    const headers = { 'content-type': 'application/json' }
    const answer = await (await fetch(`${node.http}/rpc`, { method: 'POST', headers, body })).text()
    assert.ok(isStored(params.message), answer)
  }
  await send(node.amqp, 'over AMQP')
  await waitFor(() => isStored('over AMQP'), 'the line of the AMQP message')
})
