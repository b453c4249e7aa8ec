/** One node goes on with what 0.5.0 has stored. test/vectors/README.md describes the fixture. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { succeeds } from '../../support/backup.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { VECTORS } from '../../support/fixtures/old-nodes.ts'

for (const source of ['killed', 'salvaged', 'half-salvaged', 'backup.tar'])
  test(`node-level-18: ${source} keeps its workflow, its message, its user and its losses`, async (t) => {
    const { nodes, folder, start, remove } = await planNodes(1)
    t.after(remove)
    const node = nodes[0]!
    execFileSync('tar', ['-xzf', join(VECTORS, 'node-level-18.tar.gz'), '--no-same-owner', '-C', folder])
    if (source === 'backup.tar') await succeeds(['restore', join(folder, source)], node.env)
    else renameSync(join(folder, source), node.config.dataDir)
    if (source === 'half-salvaged') await succeeds(['salvage', '--yes'], node.env)
    await start()

    const logIn = (login: string) => amqplib.connect(node.amqp.replace('//', `//${login}@`))
    await assert.rejects(logIn('guest:guest'), /ACCESS.REFUSED/)
    const connection = await logIn('clerk:only-for-this-fixture')
    const letter = await (await connection.createChannel()).get('letters', { noAck: true })
    await connection.close()
    assert.deepEqual(letter && [`${letter.content}`, letter.fields.redelivered], ['unacked', true])

    const client = connect({ broker: node.broker, user: 'clerk', password: 'only-for-this-fixture' })
    t.after(() => client.close(0))
    const orders = client.workflow('orders')
    orders.work(async (job) => [
      await job.run('charge', () => 'charged now'),
      await job.race(
        () => job.waitFor('approval'),
        () => job.waitFor('approval'),
      ),
      await job.waitFor('approval'),
      await job.waitFor('note'),
    ])
    await orders.signal('first', 'note', 'late')
    const result = await orders.result('first', { signal: AbortSignal.timeout(60_000) })
    assert.deepEqual(result, ['charged earlier', 'ana', 'rui', 'late'])
    const { waiting, dead } = await client.queue('mail').counts()
    assert.deepEqual([waiting, dead], source === 'killed' ? [400, 0] : [375, 25])
    assert.equal((await client.queue('payouts').counts()).parked, 3)
    await client.close()
    const { losses } = JSON.parse(await succeeds(['damage', '--json'], node.env))
    assert.equal(losses.length, source === 'killed' ? 0 : 1)
  })
