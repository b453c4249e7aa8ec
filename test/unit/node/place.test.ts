import assert from 'node:assert/strict'
import { hostname } from 'node:os'
import { test } from 'node:test'
import { type Environment, loadConfig } from '../../../src/platform/config/config.ts'
import { serverFor } from '../../../src/run/node/folder.ts'
import { nodeVariables } from '../../../src/run/node/place.ts'
import { fakeDns } from '../../support/fake-dns.ts'

const place = async (env: Environment) => loadConfig(await nodeVariables(env))
const PEERS = '203.0.113.1, 203.0.113.2,203.0.113.3:100'

test('all addresses follow from the peers, and a node that others can reach wants keys', async () => {
  const config = await place({ PEERS, PEER_NAME: '203.0.113.3', REPLICAS: '7' })
  assert.deepEqual(config.brokerUrls, ['tcp://203.0.113.3:5655', 'tcp://203.0.113.1:5555', 'tcp://203.0.113.2:5555'])
  assert.equal(config.refUrl, 'tcp://203.0.113.1:5559')
  assert.deepEqual([config.name, config.replicas, config.peerPort], ['server-3', 3, 5660])
  assert.deepEqual([config.bindHost, config.access, config.amqpPort], ['0.0.0.0', 'keys', null])
})

test('a node alone is on loopback, and has a listener unless it is switched off', async () => {
  const config = await place({ PORT_OFFSET: '100' })
  assert.deepEqual([config.bindHost, config.access, config.amqpPort, config.replicas], ['127.0.0.1', null, 5772, 1])
  assert.equal((await place({ AMQP_PORT: 'off' })).amqpPort, null)
})

test('a node finds itself by its offset, its address, its host name or the name that it is given', async () => {
  for (const env of [
    { PEERS: 'localhost,localhost:100', PORT_OFFSET: '100' },
    { PEERS: 'localhost,localhost:100', PEER_NAME: 'localhost:100' },
    { PEERS: '127.0.0.1,127.0.0.2', BIND_HOST: '127.0.0.2' },
    { PEERS: `a.invalid,${hostname()}.invalid` },
    { PEERS: 'pod-10.invalid,pod-1.invalid', PEER_NAME: 'POD-1' },
  ])
    assert.equal((await place(env)).name, 'server-2', JSON.stringify(env))
})

test('a node waits for its own name, and refuses one that leads past its BIND_HOST', async (t) => {
  const { names } = fakeDns(t)
  t.mock.method(process.stderr, 'write', () => names.set('two.test', ['127.0.1.1']))
  const env = { PEERS: 'one.test,two.test' }
  assert.equal((await place(env)).name, 'server-2')
  await assert.rejects(place({ ...env, PEER_NAME: 'two', BIND_HOST: '203.0.113.2' }), /cannot reach itself/)
})

test('a wrong list or name is refused with its cause', async () => {
  for (const [env, why] of [
    [{ PEERS: 'a,b,A' }, /names each node once/],
    [{ PEERS: 'tcp://a:5555' }, /host names or IPv4 addresses/],
    [{ PEERS: '10.0.0.256' }, /host names or IPv4 addresses/],
    [{ PEERS: 'localhost,b' }, /not localhost/],
    [{ PEERS: 'a:5555,b:5555' }, /an offset, not a port/],
    [{ PEERS }, /none of the peers .* --name/],
    [{ PEERS: '127.0.0.2,127.0.0.3' }, /are all on this host/],
    [{ PEERS, PEER_NAME: 'd' }, /must be one of the peers/],
    [{ PEERS, PEER_NAME: '203.0.113.1', BIND_HOST: '127.0.0.1' }, /cannot reach/],
    [{ BROKER_PORT: 'tcp://203.0.113.1:5555' }, /enableServiceLinks/],
    [{ PEER_NAME: 'a' }, /no peers/],
    [{ BIND_HOST: '0.0.0.0' }, /set ACCESS/],
  ] as const)
    await assert.rejects(place(env), why)
})

test("a node does not start empty beside another server's data", async () => {
  const [alone, first] = [await place({}), await place({ PEERS, PEER_NAME: '203.0.113.1' })]
  assert.throws(() => serverFor(alone, ['server-1', 'server-2']), /give --peers/)
  assert.throws(() => serverFor(first, ['server-2']), /peer number 1, .* data of server-2/)
  assert.equal(serverFor(first, ['server-4']), 'server-4')
  assert.equal(serverFor(await place({ PEERS: 'localhost,localhost:100' }), ['server-2']), 'server-1')
})
