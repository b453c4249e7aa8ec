import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import type { WriteService } from '../../../src/protocol/service.ts'
import { createApplication } from '../../../src/services/index.ts'
import { checkRights } from '../../../src/services/rights.ts'
import { OCCASION, PLACED } from '../../support/occasion.ts'

test('queue.set does not change a queue that another has made on a foreign channel since the check of rights', () => {
  const app = createApplication()
  const state = app.create()
  const bodyOf = (request: Data): Data =>
    ((app.services.get('queue.set') as WriteService<unknown>).prepare(request, state, OCCASION) as { body: Data }).body
  const apply = (body: Data) => app.folds.get('queues')!.apply!({ ...PLACED, time: 0, clock: 1, body }, state)
  const spy = { key: 'spy', rights: { ...NO_RIGHTS, manage: ['spy*'] } }
  const request = { queue: 'spy-given', limit: 1 }
  assert.equal(checkRights(app as never, spy, { service: 'queue.set', data: request }, state), null)
  const late = bodyOf(request)
  assert.equal(apply(bodyOf({ queue: 'spy-given', channel: 'payroll' })), null)
  assert.equal(apply(late), 'already_exists')
  assert.equal(
    checkRights(app as never, spy, { service: 'queue.set', data: { queue: 'spy-given' } }, state)?.reason,
    'no_right',
  )
})

test('a name with invisible characters cannot stand for a channel that the server learns of after the check', () => {
  const app = createApplication()
  const check = (pattern: string, channel: string) =>
    checkRights(
      app as never,
      { key: 'spy', rights: { ...NO_RIGHTS, read: [pattern] } },
      { service: 'history', data: { channel } },
      app.create(),
    )
  assert.equal(check('pay\u200b*', 'pay\u200broll')?.reason, 'no_right')
  assert.equal(check('cafe*', 'cafe\u200b\u0301')?.reason, 'no_right')
  assert.equal(check('café*', 'café-olé'), null)
})
