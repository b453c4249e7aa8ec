import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { showState } from '../../../sim/checks/whole.ts'
import { checkRequest } from '../../../src/protocol/service.ts'
import { createApplication } from '../../../src/services/index.ts'
import { PLACED } from '../../support/occasion.ts'

const app = createApplication()

/** What a service says to a request: the normalised request, or the refusal's code. */
function ask(service: string, data: Record<string, unknown>): unknown {
  const found = app.services.get(service)
  assert.ok(found, service)
  const checked = checkRequest(found.schema, data)
  return 'refusal' in checked ? checked.refusal.code : checked.request
}

const cases: [string, Record<string, unknown>, unknown][] = [
  ['login', { user: 'ana', timestamp: 1, clock: 2 }, { user: 'ana' }],
  ['register_user', { user: 'ana' }, { user: 'ana' }],
  ['login', {}, 'bad_request'],
  ['login', { user: 7 }, 'bad_request'],
  ['login', { user: 'replica/1' }, 'reserved_name'],
  ['channel', { channel: 'a\u0007' }, 'bad_request'],
  ['users', {}, {}],
  ['list_channels', { anything: 1 }, {}],
  ['publish', { user: 'ana', channel: 'samba', message: '' }, { user: 'ana', channel: 'samba', message: '' }],
  ['publish', { user: 'ana', channel: 'samba', message: 'x'.repeat(70_000) }, 'too_large'],
  ['publish', { user: 'ana', channel: 'samba' }, 'bad_request'],
  ['message', { src: 'ana', dst: 'rui', message: 'oi' }, { src: 'ana', dst: 'rui', message: 'oi' }],
  ['message', { from: 'ana', to: 'rui', message: 'oi' }, { src: 'ana', dst: 'rui', message: 'oi' }],
  ['message', { from: 'ana', message: 'oi' }, 'bad_request'],
  ['history', { channel: 'samba' }, { channel: 'samba' }],
  [
    'history',
    { user: 'ana', with: 'rui', limit: 10, before: null },
    { user: 'ana', with: 'rui', limit: 10, before: null },
  ],
  ['history', { channel: 'samba', user: 'ana' }, 'bad_request'],
  ['history', {}, 'bad_request'],
  ['history', { channel: 'samba', limit: 1001 }, 'bad_request'],
  ['history', { channel: 'samba', limit: 0.5 }, 'bad_request'],
]

for (const [service, data, expected] of cases)
  test(`${service} ${JSON.stringify(data).slice(0, 80)}`, () => assert.deepEqual(ask(service, data), expected))

test('events with arbitrary bodies cause no exception, and have the same effect on every server', async () => {
  const words = fc.constantFrom('ana', 'samba', 'create', 'add', 'remove', 'delete')
  const value = fc.oneof(words, fc.jsonValue())
  const keys = ['user', 'channel', 'name', 'track', 'operation', 'about', 'city', 'genre']
  const body = fc.record(Object.fromEntries(keys.map((key) => [key, value])), { requiredKeys: [] })
  const events = fc.array(fc.record({ log: fc.constantFrom(...app.folds.keys()), body }), { maxLength: 50 })
  await fc.assert(
    fc.property(events, (all) => {
      const states = [app.create(), app.create()]
      for (const { log, body } of all) {
        const [one, other] = states.map((state) =>
          app.folds.get(log)!.apply!({ ...PLACED, time: 5, clock: 1, body }, state),
        )
        assert.equal(one, other)
      }
      assert.equal(showState(states[0]), showState(states[1]))
    }),
    { numRuns: 300 },
  )
})
