/** A restriction must reach a broker whatever is full, and the command fails if it reaches none. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, symlinkSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { Dealer } from 'zeromq'
import { MAX_WAITING } from '../../../src/broker/traffic.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { KeyList } from '../../../src/platform/keys/list.ts'
import { curveOptions } from '../../../src/platform/net/libzmq/sockets.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { compasso } from '../../support/clients/command.ts'
import { planApart } from '../../support/cluster/apart.ts'
import { plantKey } from '../../support/cluster/keys.ts'
import { makeKey } from '../../support/cluster/limited.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

test('a key that floods a broker is removed from a host whose folder takes no removal', async (t) => {
  const apart = await planApart({ ACCESS: 'keys' })
  t.after(() => apart.stop())
  const { keysDir, brokerUrls } = apart.config
  const { credentials } = readKeyFile(makeKey(apart.config, 'leaked', null))
  const other = temporaryFolder(t)
  cpSync(keysDir, other, { recursive: true })
  apart.start('broker')
  const socket = new Dealer({ linger: 0, sendHighWaterMark: 0, ...curveOptions(credentials) })
  t.after(() => socket.close())
  socket.connect(brokerUrls[0]!)
  for (let i = 0; i < 20 * MAX_WAITING; i++) await socket.send(['', encode({ service: 'users', data: {} })])
  const metrics = () =>
    fetch(apart.healthUrl('broker', '/metrics')).then(
      (response) => response.text(),
      () => '',
    )
  await waitFor(
    async () => new RegExp(`queue_length\\{.*"unsent".* ${MAX_WAITING}\\n`).test(await metrics()),
    'a full broker',
  )

  // This folder reads as empty, but takes no file.
  symlinkSync(join(other, 'nowhere'), join(other, 'removed'))
  const { code, errors } = await compasso(['keys', 'remove', 'leaked'], {
    ACCESS: 'keys',
    KEYS_DIR: other,
    BROKER_URL: brokerUrls[0]!,
  })
  assert.equal(code, 0, errors)
  assert.match(
    errors,
    /^compasso: .*; the change is in force, and the cluster stores it where it can\n.*cannot be listed.*\n$/,
  )
  await apart.shows('broker', /of leaked was removed/)
  await apart.shows('broker', /its\s+name\s+was\s+leaked/)
})

test('a restriction that no broker of several has taken is an error, but stays on this host', async (t) => {
  const keysDir = temporaryFolder(t)
  plantKey(keysDir)
  const brokerUrls: string[] = []
  while (brokerUrls.length < 2) {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    brokerUrls.push(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`)
  }
  for (const name of ['leaked', 'web']) makeKey({ keysDir, brokerUrls, proxyOutUrls: brokerUrls }, name, null)
  const keys = (...words: string[]) =>
    compasso(['keys', ...words], { ACCESS: 'keys', KEYS_DIR: keysDir, BROKER_URL: brokerUrls.join() })
  for (const { code, out, errors } of await Promise.all([
    keys('remove', 'leaked'),
    keys('set', 'web', '--send', 'a'),
  ])) {
    assert.deepEqual([code, out], [1, ''])
    assert.match(errors, /stored only on this host, so the others still grant the old rights/)
  }
  assert.deepEqual(
    new KeyList(keysDir).keys.map(({ rights }) => rights?.send),
    [['a']],
  )
})
