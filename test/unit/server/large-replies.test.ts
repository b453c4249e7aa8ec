import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkRequest } from '../../../src/protocol/service.ts'
import { createApplication } from '../../../src/services/index.ts'
import { PLACED } from '../../support/occasion.ts'

test('a service that answers with pages of a public file declares large replies', () => {
  const app = createApplication()
  const state = app.create()
  const event = { clock: 1, time: 1 }
  app.folds.get('logins')!.apply!({ ...PLACED, ...event, body: { user: 'ana' } }, state)
  app.folds.get('channels')!.apply!({ ...PLACED, ...event, body: { channel: 'samba' } }, state)
  const paging: string[] = []
  for (const service of new Set(app.services.values())) {
    if (service.ack !== 'read') continue
    for (const data of [{}, { user: 'ana' }, { channel: 'samba' }]) {
      const checked = checkRequest(service.schema, data)
      if ('refusal' in checked || !('query' in service.read(checked.request, state, 0))) continue
      paging.push(service.name)
      assert.equal(service.largeReplies, true, service.name)
    }
  }
  assert.deepEqual([...new Set(paging)].sort(), [
    'get_history',
    'history',
    'online',
    'plays',
    'private_history',
    'publications',
  ])
})
