import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addressesFor } from '../../../src/cli/commands/keys/add.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'

const FROM_AFAR = { BROKER_URL: 'tcp://mq.example.org:5555', COMPASSO_USER: 'root', COMPASSO_PASSWORD: 'secret' }

test("a key that a login makes on another machine names the proxy on the broker's host", () => {
  assert.deepEqual(addressesFor(loadConfig(FROM_AFAR), {}).proxy, ['tcp://mq.example.org:5558'])
})

test('a proxy that the login names stays', () => {
  const config = loadConfig({ ...FROM_AFAR, PROXY_OUT_URL: 'tcp://events.example.org:6000' })
  assert.deepEqual(addressesFor(config, {}).proxy, ['tcp://events.example.org:6000'])
})
