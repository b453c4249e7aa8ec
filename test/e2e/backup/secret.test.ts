/** A node gets a new secret in each of the three ways. What its keys have set up goes on, unless they were removed. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqplib, { type ConfirmChannel } from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { fails, succeeds } from '../../support/backup.ts'
import { compasso } from '../../support/clients/command.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const newSecret = (): string => randomBytes(32).toString('hex')
const SCHEDULE = { schedule: 'tick', channel: 'ticks', payload: 1, every_ms: 1000 }

test('a new secret loses no message, schedule or backup', async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1, { ACCESS: 'keys', CLUSTER_SECRET: newSecret() })
  t.after(remove)
  const { env, config, end, wipe } = nodes[0]!
  const run = async (...words: string[]) => JSON.parse(await succeeds([...words, '--json'], env))
  const logIn = async (username: string): Promise<ConfirmChannel> => {
    const { token: password } = await run('keys', 'add', username, '--http')
    const connection = await amqplib.connect({ hostname: '127.0.0.1', port: config.amqpPort!, username, password })
    return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {})
  }
  const clientOf = (file: string) => {
    const client = connect({ key: join(folder, file) })
    t.after(() => client.close(0))
    return client
  }
  const addCron = async (file: string) => {
    await run('keys', 'add', 'cron', '--send', 'ticks', '--host', '127.0.0.1', '--out', join(folder, file))
    return clientOf(file)
  }
  const isConfirmed = (channel: ConfirmChannel): Promise<boolean> =>
    new Promise((resolve) => channel.publish('amq.fanout', '', Buffer.from('x'), {}, (error) => resolve(!error)))
  const checkEffects = async (channel: ConfirmChannel): Promise<void> => {
    assert.deepEqual(await channel.purgeQueue('bills'), { messageCount: 1 })
    assert.deepEqual(await channel.purgeQueue('stolen'), { messageCount: 0 })
    await channel.purgeQueue('ticks')
    await waitFor(async () => (await channel.get('ticks', { noAck: true })) !== false, 'a job of the schedule')
  }

  await start()
  for (const [name, queue] of Object.entries({ shop: 'bills', thief: 'stolen' })) {
    const channel = await logIn(name)
    for (const one of [queue, 'ticks']) await channel.assertQueue(one)
    await channel.bindQueue(queue, 'amq.fanout', '')
  }
  await (await addCron('first.key')).call('schedule.set', SCHEDULE)
  await run('keys', 'remove', 'thief')
  const backup = join(folder, 'backup')
  await run('backup', backup)

  await t.test('after keys retire', async () => {
    await fails(['keys', 'retire', '--yes'], env, /is in use .*no key was retired/)
    await end()
    assert.deepEqual(await run('keys', 'retire', '--yes'), { retired: ['cron', 'shop'] })
    env.CLUSTER_SECRET = newSecret()
    await start()
    const channel = await logIn('shop')
    assert.ok(await isConfirmed(channel))
    await checkEffects(channel)
    await (await addCron('second.key')).call('schedule.set', { ...SCHEDULE, payload: 2 })
    const read = (file: string) => JSON.parse(readFileSync(join(folder, file), 'utf8'))
    const updated = { ...read('first.key'), serverkey: read('second.key').serverkey }
    writeFileSync(join(folder, 'updated.key'), JSON.stringify(updated), { mode: 0o600 })
    await assert.rejects(clientOf('updated.key').call('key.rights', {}), { code: 'key_refused' })
    await run('backup', backup)
  })

  await t.test('after the list of keys was deleted', async () => {
    await end()
    rmSync(config.keysDir, { recursive: true })
    env.CLUSTER_SECRET = newSecret()
    await start()
    const channel = await logIn('shop')
    assert.ok(await isConfirmed(channel))
    assert.equal((await channel.checkQueue('bills')).messageCount, 0)
    const lost: { id: string; owns: string[] }[] = (await run('keys', 'lost')).keys
    const idOf = (name: string): string => lost.find(({ owns }) => owns.join().includes(name))!.id
    const resumed = await compasso(['schedule', 'resume', SCHEDULE.schedule], env)
    assert.match(resumed.out, /is not paused, but it is stopped.*keys lost/)
    assert.match((await compasso(['doctor'], env)).out, /→ adopt or remove its key, which this lists: .*keys lost/)
    await addCron('third.key')
    await fails(['keys', 'lost', idOf('bills'), '--adopt', 'cron'], env, /nothing was adopted.*lacks the right/)
    await run('keys', 'lost', idOf('bills'), idOf('ticks'), '--adopt', 'shop')
    await run('keys', 'lost', idOf('stolen'), '--remove')
    await fails(['keys', 'lost', idOf('stolen'), '--adopt', 'shop'], env, /is no lost key/)
    await waitFor(async () => (await channel.checkQueue('bills')).messageCount > 0, 'the copy for the adopted key')
    await checkEffects(channel)
  })

  await t.test('after restore --new-secret', async () => {
    await end()
    wipe()
    await fails(['restore', backup], env, /had another secret — add --new-secret/)
    const { keys, retired } = await run('restore', backup, '--new-secret')
    assert.deepEqual([keys, retired], [[], ['cron', 'shop']])
    await start()
    const channel = await logIn('shop')
    assert.ok(await isConfirmed(channel))
    await checkEffects(channel)
  })
})
