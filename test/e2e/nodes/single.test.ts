/** A single node speaks of queues, clients, disk and backups, and says how long finished jobs are kept. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import amqp from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const OF_CLUSTERS =
  /\b(ranks?|views?|terms?|levels?|ref|broker|proxy|gateway|heartbeats?|quorum|members?|position|replicated|clocks?)\b/i

test('a single node speaks as a node', async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  const run = async (line: string, more = {}): Promise<string> => {
    const { code, out, errors } = await compasso(line.split(' '), { PORT_OFFSET: node.env.PORT_OFFSET!, ...more })
    assert.equal(code, 0, `${line}: ${out}${errors}`)
    return out
  }
  await start()
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  await client.queue('mail').set()
  const jobs = await client.queue('mail').addMany([{ payload: 1 }, { payload: 2 }])
  const connection = await amqp.connect(node.amqp)
  const channel = await connection.createChannel()
  await channel.assertQueue('orders')
  // Neither of them ever gets a job.
  await channel.consume('orders', () => {})
  await client.queue('idle').set({ keepMs: 86_400_000 })
  const idle = client.work('idle', () => {})
  await client.call('login', { user: 'ana' })
  await client.call('channel', { channel: 'clinic' })
  await client.call('publish', { user: 'ana', channel: 'clinic', message: 'a private word' })
  await waitFor(() => node.log().includes('no backup has been made'), node.log)
  const [status, doctor] = [await run('status'), await run('doctor')]
  await connection.close()
  await idle.stop()
  await client.call('queue.delete', { queue: 'idle' })

  await t.test('status and doctor tell of jobs, clients, disk and backups', () => {
    for (const text of [status, doctor]) {
      for (const fact of [
        /2 waiting, .* in 3 queues/,
        /1 AMQP connection; 2 queues have/,
        /disk.* free/,
        /no backup has been made/,
      ])
        assert.match(text, fact)
      assert.doesNotMatch(text, OF_CLUSTERS)
    }
  })

  await t.test('the log has no texts of messages', () => {
    assert.match(node.log(), /#clinic/)
    assert.doesNotMatch(node.log(), /a private word/)
  })

  await t.test('JSON and the level debug still have the cluster', async () => {
    assert.match(await run('status', { LOG_LEVEL: 'debug' }), /view 1, members 1 of 1/)
    assert.equal(JSON.parse(await run('status --json')).servers[0].rank, 1)
    const checks = JSON.parse(await run('doctor --json')).findings.map(({ check }: { check: string }) => check)
    for (const check of ['broker', 'proxy', 'ref', 'gateway', 'servers', 'rules', 'clock'])
      assert.ok(checks.includes(check), check)
  })

  await t.test('new queues keep a week and AMQP queues an hour, and doctor names a queue that keeps all', async () => {
    for (const text of [node.log(), status, doctor])
      assert.match(text, /new queues keep finished jobs for up to 7 days/)
    assert.doesNotMatch(doctor, /! retention/)
    assert.match(await run('keep'), /channel orders +1 hour, at most 100 MB/)
    await client.call('channel', { channel: 'samba' })
    await client.queue('samba').set()
    const advice = /! retention +the finished jobs of queue samba are kept for ever.*?compasso (keep [\w -]+)/s
    await run(`${advice.exec(await run('doctor'))![1]} --yes`)
    await run(`backup ${join(folder, 'backup')}`)
    // Jobs that wait for some seconds without a worker would be a problem of their own.
    client.work('mail', {}, () => 'sent')
    await Promise.all(jobs.map(({ n }) => client.result('mail', n)))
    assert.match(await run('doctor'), /up to 7 days.*last backup was made.*no problems found/s)
  })

  await t.test('the log of a start, a restart and their ends has nothing of the cluster', async () => {
    assert.equal(await node.end(), 0)
    const before = node.log().length
    await start()
    await waitFor(() => node.log().includes('the last backup was made'), node.log)
    assert.equal(await node.end(), 0)
    assert.doesNotMatch(node.log().slice(before), /for ever/)
    assert.doesNotMatch(node.log(), OF_CLUSTERS)
  })

  await t.test('a log in JSON has every record', async () => {
    void node.start({ LOG_FORMAT: 'json' })
    await waitFor(() => /"process":"server-1".*"msg":"installed view"/.test(node.log()), node.log)
  })
})
