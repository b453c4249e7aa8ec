/** RPC workers in the servers: what is recorded and listed, and which `serve` gets that far. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseClientKey } from '../../../src/platform/keys/client-keys.ts'
import { type Data, readEnvelope } from '../../../src/protocol/envelope.ts'
import { BROKER_ITSELF, writePermit } from '../../../src/protocol/served.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { checkServe } from '../../../src/server/clients/served.ts'
import { createApplication, NO_HOST } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { serve } from '../../../src/services/served/serve.ts'
import { listServed } from '../../../src/services/served/services.ts'
import { createServed, type ServedState } from '../../../src/services/served/state.ts'
import { OCCASION, PLACED } from '../../support/occasion.ts'

const prepare = (request: Data, state: ServedState) => serve.prepare(request, state, OCCASION)
const apply = (body: Data, state: ServedState) => serve.apply!({ ...PLACED, body, time: 0, clock: 0 }, state)

test('a line and a key as they are first stored can be read', () => {
  const state = createServed()
  const body = '{"name":"resize","summary":"Makes a thumbnail.","schema":{"required":["width"]}}'
  assert.equal(apply(JSON.parse(body), state), null)
  assert.equal(JSON.stringify(state.served), `[${body}]`)
  const key = parseClientKey('{"name":"thumbs","worker":null,"serves":"resize"}\n', Buffer.alloc(32))
  assert.deepEqual([key?.worker, key?.serves], [null, 'resize'])
})

test('only what is new makes an event, and what a worker leaves out stays', () => {
  const state = createServed()
  apply({ name: 'resize', summary: 'Old.', schema: { a: 1 } }, state)
  assert.ok('data' in prepare({ name: 'resize' }, state))
  const body = { name: 'resize', summary: 'New.', schema: { a: 1 } }
  assert.deepEqual(prepare({ name: 'resize', summary: 'New.' }, state), { body })
  for (const wrong of [{ name: '__proto__' }, { summary: 1 }, { schema: [] }])
    assert.equal(apply({ ...body, ...wrong }, state), 'bad_request')
})

test('a thousand names are recorded and listed in pages, and one more is refused', () => {
  const state = createServed()
  const entry = (name: string): Data => ({ name, summary: 'x'.repeat(256), schema: null })
  for (let i = 0; i < 1000; i++) assert.equal(apply(entry(`name-${i}`), state), null)
  assert.ok('refusal' in prepare({ name: 'more' }, state))
  assert.deepEqual([apply(entry('more'), state), apply(entry('name-7'), state)], ['too_large', null])
  const pages: unknown[][] = []
  for (let after: unknown = ''; after !== null;) {
    const { data } = listServed.read({ after }, state, 0) as { data: Data }
    pages.push(data.services as unknown[])
    after = data.next
  }
  assert.deepEqual([pages.length, pages.flat()], [3, state.served.map((one) => ({ ...one, workers: 0 }))])
})

function withPlugin(name: string): Application {
  const plugin = ({ statelessService, z }: Kit) => ({
    services: [statelessService({ name, summary: 'Serves.', schema: z.object({}), answer: () => ({ data: {} }) })],
  })
  return createApplication(NO_HOST, [{ file: 'own.mjs', sha256: '', exports: { plugin } }])
}

test("serve needs the broker's own permit and a free name, unless it is a plug-in's", () => {
  const codeOf = (app: Application, identity: Buffer, name: string): string | undefined => {
    const request = readEnvelope({ service: 'serve', data: { name } })
    checkServe(app, [request], [identity, Buffer.alloc(8), writePermit({ name })])
    return request.wrong?.code
  }
  const client = Buffer.of(0, 0, 0, 0, 1)
  assert.equal(codeOf(withPlugin('double'), BROKER_ITSELF, 'resize'), undefined)
  assert.equal(codeOf(withPlugin('double'), BROKER_ITSELF, 'double'), 'reserved_name')
  assert.equal(codeOf(withPlugin('double'), client, 'resize'), 'bad_request')
  assert.equal(codeOf(withPlugin('serve'), client, 'publish'), undefined)
})
