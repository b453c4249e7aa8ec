/** Where keys share an id, a limited key must not get the answer to another's request that is under way. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { createWorld } from '../../scenario/run.ts'

test("on the built-in engine, a limited key's take gets no jobs of another take with its id", () => {
  const world = createWorld()
  const ask = (replyTo: string, service: string, data: object, id = replyTo, rights?: typeof NO_RIGHTS) => {
    const request = { replyTo, service, id, data: { ...data }, clock: 0, stamp: 0, rights }
    world.tell(1, { type: 'requests', requests: [request], time: 0 })
  }
  world.run('start 3')
  world.run('wait 200')
  for (const queue of ['secret', 'own']) ask(queue, 'queue.set', { queue })
  world.run('wait 200')
  ask('job', 'enqueue', { channel: 'secret', payload: 1 })
  world.run('wait 200')
  world.take()
  world.run('hold 1>2')
  const rights = { ...NO_RIGHTS, work: ['secret'] }
  for (const copy of ['owner', 'repeat']) ask(copy, 'queue.take', { queue: 'secret' }, 'same', rights)
  ask('thief', 'queue.take', { queue: 'own' }, 'same', NO_RIGHTS)
  world.run('release 1>2')
  world.run('wait 200')
  ask('thief again', 'queue.take', { queue: 'own' }, 'same', NO_RIGHTS)
  const answers = world.take().join('\n')
  assert.match(answers, /owner: .*"jobs":\[\{/)
  assert.match(answers, /repeat: .*"jobs":\[\{/)
  assert.match(answers, /thief: unavailable/)
  assert.match(answers, /thief again: bad_request, id: another request/)
})
