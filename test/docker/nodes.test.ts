/** Three nodes with deploy/compose.yml and the steps of the manual. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../src/client/client.ts'
import { DEPLOY } from '../support/cluster/hosts.ts'
import { freePorts } from '../support/cluster/ports.ts'
import { PASSWORD, runScript, stepsWith } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, dataDir: cwd, env, compose } = await createProject('nodes')
const shell = (script: string): Promise<string> => runScript(script, { cwd, env })

test('three nodes keep their jobs through a lost volume, and through a restore', async (t) => {
  await compose('build', 'ref')
  const ports = await freePorts(12)
  const file = readFileSync(join(DEPLOY, 'compose.yml'), 'utf8').replace(
    /(?<=127\.0\.0\.1:)\d+/g,
    () => `${ports.pop()}`,
  )
  writeFileSync(join(cwd, 'compose.yml'), file)
  await assert.rejects(shell('docker compose up --detach'), /CLUSTER_SECRET.*openssl rand/)
  t.after(() => shell('docker compose down --volumes'))
  Object.assign(env, { RABBITMQ_DEFAULT_USER: 'shop', RABBITMQ_DEFAULT_PASS: PASSWORD, AMQP_WITHOUT_TLS: '1' })
  await shell(stepsWith('CLUSTER_SECRET='))
  for (const address of file.match(/127\.0\.0\.1:\d+(?=:5672')/g)!) {
    await (await amqplib.connect(`amqp://shop:${PASSWORD}@${address}`)).close()
    await assert.rejects(amqplib.connect(`amqp://${address}`), /403/)
  }

  const broker = file.match(/127\.0\.0\.1:\d+(?=:5555')/g)!.map((address) => `tcp://${address}`)
  const client = connect({ broker, proxy: [], key: join(cwd, 'ana.key') })
  t.after(() => client.close(0))
  const patient = { deadlineMs: MINUTE_MS }
  const add = (payload: string): Promise<unknown> => client.call('enqueue', { channel: 'orders', payload }, patient)
  await client.call('queue.set', { queue: 'orders' }, patient)
  await add('tea')
  await shell(`docker rm --force ${name}-node-1-1; docker volume rm ${name}_data-1`)
  await add('milk')
  await shell('docker compose up --detach --wait')

  await shell(stepsWith('node-1 compasso backup'))
  await add('too late')
  const restore = stepsWith('docker compose down --volumes')
  await assert.rejects(shell(`export CLUSTER_SECRET=$(openssl rand -hex 32); ${restore}`), /another secret/)
  await assert.rejects(shell(`mv backup.tar good.tar; head -c 2048 good.tar >backup.tar; ${restore}`))
  assert.equal((await client.call('history', { channel: 'orders' }, patient)).items.length, 3)
  await shell(`mv good.tar backup.tar; ${restore}`)
  const { items } = await client.call('history', { channel: 'orders' }, patient)
  assert.deepEqual(
    items.map(({ payload }) => payload),
    ['tea', 'milk'],
  )
})
