/** How the console and the commands find the active listener among those that answer. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Door } from '../../../src/platform/base/door.ts'
import { readAmqp } from '../../../src/platform/net/ask-listener.ts'
import { startHealth } from '../../../src/platform/process/health.ts'

test('the report is that of the newest term, needs the token, and an absence has its cause', async (t) => {
  const start = async (answer: object): Promise<string> => {
    const health = await startHealth('listener', '127.0.0.1', 0, () => 0, { token: 'token', door: new Door('closed') })
    t.after(health.close)
    health.addRoute('GET', '/amqp', () => [200, answer])
    return `http://127.0.0.1:${health.port}`
  }
  const [standby, replaced, active] = await Promise.all([
    start({ state: 'inactive' }),
    start({ state: 'active', term: 1 }),
    start({ state: 'active', term: 2 }),
  ])
  assert.deepEqual(await readAmqp([standby, replaced, active], {}, 'token'), { state: 'active', term: 2 })
  for (const [state, urls] of Object.entries({ none: [], inactive: [standby] }))
    assert.deepEqual(await readAmqp(urls, {}, 'token'), { state })
  await assert.rejects(readAmqp([active], {}), { status: 401 })
})
