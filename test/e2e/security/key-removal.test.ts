/** A removal must reach a broker whatever is full. */
import assert from 'node:assert/strict'
import { cpSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Dealer } from 'zeromq'
import { MAX_WAITING } from '../../../src/broker/traffic.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { curveOptions } from '../../../src/platform/net/libzmq/sockets.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { planApart } from '../../support/apart.ts'
import { compasso } from '../../support/command.ts'
import { makeKey } from '../../support/limited.ts'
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
  assert.match(errors, /^compasso: .*; the change is in force, and the cluster stores it where it can\n$/)
  await apart.shows('broker', /of leaked was removed/)
  await apart.shows('broker', /its\s+name\s+was\s+leaked/)
})
