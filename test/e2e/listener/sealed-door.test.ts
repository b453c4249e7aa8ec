/** The management API on a listener's health port, as `rabbitmqctl` and the console call it (D50). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiSeals, sealCall } from '../../../src/platform/keys/api-calls.ts'
import { ClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { manageAmqp, readAmqp } from '../../../src/platform/net/ask-listener.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { startActiveListener, startListener } from '../../support/cluster/listener.ts'
import { waitFor } from '../../support/wait.ts'
import { open } from './connecting.ts'

test("a call needs the cluster's key, finds the active listener, and counts once", async (t) => {
  const cluster = await startCluster({ servers: 1 })
  t.after(() => cluster.stop())
  const active = await startActiveListener(cluster)
  t.after(() => active.stop())
  const standby = await startListener(cluster)
  t.after(() => standby.stop())
  await standby.becomes('standby')
  const [url, standbyUrl] = [active, standby].map(({ healthUrl }) => new URL(healthUrl).origin) as [string, string]
  const key = readClusterKey(cluster.config.keysDir)
  const declaration = { method: 'PUT', path: 'queues/%2F/q', body: { durable: true } }
  assert.deepEqual(await manageAmqp([standbyUrl], key, declaration), { status: 201, body: null })
  assert.equal((await manageAmqp([url], key, { ...declaration, body: {} })).status, 400)
  const asStranger = { ...declaration, as: { user: 'stranger', isDefined: true } }
  assert.equal((await manageAmqp([url], key, asStranger)).status, 401)

  const ana = { path: 'users/ana', body: { password: 'hush', tags: '' } }
  await manageAmqp([url], key, { method: 'PUT', ...ana })
  await manageAmqp([url], key, { method: 'PATCH', ...ana, body: { password: 'hush-hush' } })
  await manageAmqp([url], key, { method: 'DELETE', path: ana.path, as: { user: 'guest', isDefined: true } })
  const changes = () => (active.log().match(/^.*"definition_changed".*$/gm) ?? []).map((line) => JSON.parse(line).msg)
  await waitFor(() => changes().length === 3, active.log)
  assert.deepEqual(changes(), [
    `"rabbitmqctl" has added user 'ana'`,
    `"rabbitmqctl" has changed the password of user 'ana'`,
    `"guest" has deleted user 'ana'`,
  ])

  const { term } = (await readAmqp([url], { lists: '' }, monitoringToken(key))) as { term: number }
  const [seals, expires] = [createApiSeals(key), Date.now() + 60_000]
  const message = { routing_key: 'q', properties: {}, payload: 'hush', payload_encoding: 'string' }
  const call = { method: 'POST', path: 'exchanges/%2F/amq.default/publish', body: message }
  const body = sealCall(seals, 'a', call, expires)
  const post = async (token: string): Promise<number> =>
    (await fetch(`${url}/amqp/api`, { method: 'POST', headers: { authorization: `Bearer ${token}` }, body })).status
  const ticket = { id: 'a', term, expires }
  assert.equal(await post(monitoringToken(key)), 403)
  assert.equal(await post(createApiSeals(new ClusterKey()).tickets.close(ticket, expires)), 403)
  assert.equal(await post(seals.tickets.close({ ...ticket, id: 'b' }, expires)), 403)
  assert.equal(await post(seals.tickets.close({ ...ticket, term: term - 1 }, expires)), 503)
  const token = seals.tickets.close(ticket, expires)
  assert.deepEqual([await post(token), await post(token)], [200, 403])
  assert.equal((await (await open(t, active.url)).channel.checkQueue('q')).messageCount, 1)
})
