import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { step } from '../../../src/core/replica.ts'
import type { Outcome } from '../../../src/core/types.ts'
import type { Application, WriteService } from '../../../src/protocol/service.ts'
import { APP, World } from './follower-world.ts'
import { app, requestOf, startReplicas } from './replicas.ts'

const FAILED = /"code":"internal","description":"service login failed: no such zone"/

const breakLogin = (t: TestContext, { services }: Pick<Application, 'services'>) =>
  t.mock.method(services.get('login') as WriteService<unknown>, 'prepare', () => {
    throw new RangeError('no such zone')
  })

test('on the built-in engine, an exception in prepare is logged and refuses only its request', (t) => {
  const { replica } = startReplicas(1).servers[0]!
  breakLogin(t, app)
  const requests = [requestOf('a', 'login', { user: 'ana' }), requestOf('b', 'channel', { channel: 'fado' })]
  const effects = step(replica, replica.now, [{ type: 'requests', requests, time: 0 }])
  for (const effect of effects)
    if (effect.type === 'commit')
      effects.push(...step(replica, replica.now, [{ type: 'committed', commitId: effect.commitId }]))
  const replyTo = (id: string) => JSON.stringify(effects.find((one) => one.type === 'reply' && one.replyTo === id))
  assert.match(replyTo('a'), FAILED)
  assert.match(replyTo('b'), /"data"/)
  assert.match(JSON.stringify(effects.find(({ type }) => type === 'warn')), /RangeError: no such zone/)
})

test('on a log, an exception in prepare refuses only its request', (t) => {
  const world = new World(1, 1 << 20)
  world.run(2000)
  breakLogin(t, APP)
  const outcomes = new Map<string, Outcome>()
  world.servers[0]!.ask('login', 'a', { user: 'ana' }, (outcome) => outcomes.set('a', outcome))
  world.servers[0]!.ask('channel', 'b', { channel: 'fado' }, (outcome) => outcomes.set('b', outcome))
  world.run(2000)
  assert.match(JSON.stringify(outcomes.get('a')), FAILED)
  assert.ok('data' in outcomes.get('b')!)
})
