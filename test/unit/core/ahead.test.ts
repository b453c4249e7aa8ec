/** Promises ahead: a stream of ordered writes on one server needs only its quorum. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Effect } from '../../../src/core/types.ts'
import { instanceOf, requestOf, startReplicas } from './replicas.ts'

const create = (channel: string) => requestOf(channel, 'channel', { channel })
const isAnswered = (effects: readonly Effect[], id: string) =>
  effects.some((effect) => effect.type === 'reply' && effect.replyTo === id)

/** Servers promise ahead after `aheadAfter` (32) writes in a row on another server. */
const LONG_STREAM = 40
const SHORT_STREAM = 10

function startStream(length: number) {
  const replicas = startReplicas(3)
  for (let i = 0; i < length; i++) {
    replicas.ask(1, create(`c${i}`))
    replicas.settle()
  }
  return replicas
}

test('after a stream, an ordered write is sent to one other server at once, and needs no more', () => {
  const { servers, ask, settle } = startStream(LONG_STREAM)
  const [sent] = ask(1, create('next')).filter((effect) => effect.type === 'broadcast')
  assert.deepEqual(sent!.soon, [instanceOf(2)])
  settle(1)
  assert.equal(isAnswered(servers[0]!.effects, 'next'), false)
  settle(1, 2)
  assert.equal(isAnswered(servers[0]!.effects, 'next'), true)
})

test('a few writes make no clock jump, and each needs all members', () => {
  const { servers, ask, settle } = startStream(SHORT_STREAM)
  ask(1, create('next'))
  settle(1, 2)
  assert.equal(isAnswered(servers[0]!.effects, 'next'), false)
  ask(3, create('other'))
  assert.ok(servers[2]!.replica.clock < 200)
})

for (const late of [create('late'), requestOf('late', 'publish', { user: 'ana', channel: 'samba', message: 'olá' })])
  test(`a ${late.service} on a server that has promised ahead is ordered after what it has not heard of`, () => {
    const { servers, ask, settle } = startStream(LONG_STREAM)
    for (let i = 0; i < 5; i++) {
      ask(1, create(`unheard${i}`))
      settle(1, 2)
    }
    ask(3, late)
    settle()
    const lines = [...servers[0]!.files.values()].flat().map((line) => JSON.parse(line))
    assert.equal(lines.sort((a, b) => a.n - b.n).at(-1).id, 'late')
    for (const { files } of servers) assert.deepEqual(files, servers[0]!.files)
  })

test('a read waits for every member, whatever they have promised ahead', () => {
  const { servers, ask, settle } = startStream(LONG_STREAM)
  ask(1, { ...requestOf('read', 'channels', {}), stamp: servers[0]!.replica.clock + 1 })
  settle(1, 2)
  assert.equal(isAnswered(servers[0]!.effects, 'read'), false)
  settle()
  assert.equal(isAnswered(servers[0]!.effects, 'read'), true)
})

test('a read on a server that has promised ahead sees a write that was answered without it', () => {
  const { servers, ask, settle } = startStream(LONG_STREAM)
  ask(1, create('unheard'))
  settle(1, 2)
  ask(3, requestOf('read', 'channels', {}))
  settle()
  const reply = servers[2]!.effects.find((effect) => effect.type === 'reply')
  assert.match(JSON.stringify(reply), /"unheard"/)
})

/** Whether a take on an empty queue is answered before any other server has heard of it. */
function skipsBarrier({ stream = LONG_STREAM, wait_ms = 1000, mayPark = true, hasJobOn = 0 }): boolean {
  const { servers, ask, settle } = startStream(stream)
  ask(1, requestOf('set', 'queue.set', { queue: 'samba', from: 0 }))
  settle()
  if (hasJobOn > 0) ask(hasJobOn, requestOf('job', 'publish', { user: 'ana', channel: 'samba', message: 'olá' }))
  settle(2, 3)
  const stamp = Math.max(...servers.map(({ replica }) => replica.clock)) + 1
  return isAnswered(ask(1, { ...requestOf('take', 'queue.take', { queue: 'samba', wait_ms }), stamp, mayPark }), 'take')
}

test('only a take that will be parked, and whose clock the promises ahead cover, needs no barrier', () => {
  assert.equal(skipsBarrier({}), true)
  for (const other of [{ stream: SHORT_STREAM }, { wait_ms: 0 }, { mayPark: false }, { hasJobOn: 3 }])
    assert.equal(skipsBarrier(other), false, JSON.stringify(other))
})
