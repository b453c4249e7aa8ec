/** No body of a management request makes a node's server miss its peers (D40). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { manageAmqp } from '../../../src/platform/net/ask-listener.ts'
import { HEALTH_OFFSETS } from '../../../src/protocol/ports.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const LIMIT_MS = 120_000
/** A report of a silent server would have caused a view within this time. */
const AFTERMATH_MS = 2500

const listOf = <Entry>(length: number, make: (name: string) => Entry): Entry[] =>
  Array.from({ length }, (_, at) => make(`${at}`))

test('large bodies are read whole or refused, and cause no change of view among three nodes', async (t) => {
  const { nodes, start, remove } = await planNodes(3, { LOG_FORMAT: 'json', AMQP_MANAGEMENT_PORT: '5673' })
  t.after(remove)
  await start()
  const viewsOf = ({ log }: (typeof nodes)[number]): string[] => log().match(/^.*"installed view".*\n/gm) ?? []
  const hasAll = (line: string): boolean => JSON.parse(line).members.length === 3
  await waitFor(() => nodes.every((node) => viewsOf(node).some(hasAll)), 'a view of all', LIMIT_MS)
  const before = nodes.map(viewsOf)
  const ask = async (request: string, body?: string | FormData): Promise<string> => {
    const [method, path] = request.split(' ') as [string, string]
    const headers = { authorization: `Basic ${btoa('guest:guest')}` }
    const response = await fetch(`http://127.0.0.1:${nodes[0]!.config.managementPort}/api/${path}`, {
      method,
      headers,
      ...(body && { body }),
    })
    return `${response.status} ${await response.text()}`
  }

  // Parsing this takes seconds. With twice as much, a busy machine may exceed the time limit of a request.
  const many = `[${'{},'.repeat(LISTENER_LIMITS.definitionsBytes / 2 / 3)}{}]`
  assert.match(await ask('PUT queues/%2F/q', `{"arguments":{"a":${many}}}`), /^400 .*at most \d+ bytes/)
  assert.match(await ask('POST exchanges/%2F/amq.direct/publish', `{"a":${many}}`), /^400 .*beside its payload/)
  assert.match(await ask('POST definitions', `{"bindings":${many}}`), /^400 .*at most \d+ bindings/)
  const wide = JSON.stringify({ queues: [{ name: 'q', arguments: { note: 'n'.repeat(1 << 20) } }] })
  assert.match(await ask('POST definitions', wide), /^400 .*entry 0 of .*queues.* may have at most/)
  assert.match(await ask('POST definitions', `${'\n'.repeat(1 << 20)}{"users":[}`), /^400 .*line 1048577/)

  const usersOf = (prefix: string) => ({
    users: listOf(4000, (at) => ({ name: prefix + at, password: '🐇'.repeat(20), tags: [] })),
  })
  const form = new FormData()
  form.set('file', new Blob([`\ufeff${JSON.stringify(usersOf('form'), null, 2).replaceAll('\n', '\r\n')}`]))
  assert.equal(await ask('POST definitions', form), '204 ')
  const urls = nodes.map(({ config }) => `http://127.0.0.1:${config.healthPort + HEALTH_OFFSETS.listener}`)
  const call = { method: 'POST', path: 'definitions', body: usersOf('door') }
  assert.equal((await manageAmqp(urls, readClusterKey(nodes[0]!.config.keysDir), call)).status, 204)
  assert.equal(JSON.parse((await ask('GET users?columns=name')).slice(4)).length, 8001)

  const message = { routing_key: '', properties: {}, payload: '"\\'.repeat(1 << 20), payload_encoding: 'string' }
  assert.equal(await ask('POST exchanges/%2F/amq.direct/publish', JSON.stringify(message)), '200 {"routed":false}')
  await sleep(AFTERMATH_MS)
  assert.deepEqual(nodes.map(viewsOf), before)
})
