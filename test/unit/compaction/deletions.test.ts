/** Q116 and Q118 across compactions: where a queue was deleted, and when the messages of an AMQP queue leave the files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { LISTENER_POLICY } from '../../../src/protocol/storage.ts'
import type { Files } from '../../../src/server/queues/completion.ts'
import { findDeletion } from '../../../src/server/queues/deletions.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { History, HOUR } from './history.ts'

function begin(level?: number) {
  const history = new History(level)
  const queue = (op: string, name: string, fields = {}): number =>
    history.add('queues', { op, queue: name, now: history.time, ...fields })
  const readable = (log: string) => ({
    ...inMemory(log, history.files.get(`${log}.jsonl`)!),
    declared: CATALOG.of(log),
  })
  const files: Files = {
    readArchived: assert.fail,
    manifest: () => history.base,
    readable,
    isBehind: () => false,
    query: async (query, upTo) => ({ ...(await queryLines(readable(query.log), query, upTo)), stale: false }),
  }
  const find = (name: string, channel: string): Promise<number> =>
    findDeletion(files, history.state.storage, { queue: name, channel }, history.all.length)
  return { history, queue, find }
}

for (const level of [OLDEST_LEVEL, LEVELS.removals - 1, LEVELS.removals])
  test(`the files of level ${level} say where a queue was deleted on each channel, also after a compaction`, async () => {
    const { history, queue, find } = begin(level)
    const channels = ['orders', 'sales', 'other']
    for (const channel of channels) history.add('channels', { channel })
    const deletions = ['orders', 'sales', 'orders'].map((channel) => {
      queue('set', 'audit', { channel, from: 'last' })
      queue('set', 'audit', { paused: true })
      return queue('delete', 'audit')
    })
    history.event('keep', { default: true, ms: HOUR })
    for (const step of [() => {}, () => history.cut({ piece: 100 })]) {
      step()
      const found = await Promise.all(channels.map((channel) => find('audit', channel)))
      assert.deepEqual([found, await find('another', 'orders')], [[deletions[2], deletions[1], 0], 0])
    }
  })

test('a queue that is made again gets no finished job that a slower queue has kept beyond the deletion', async () => {
  const { history, queue, find } = begin()
  history.add('channels', { channel: 'orders' })
  const [message] = history.publish('orders', 1)
  for (const name of ['slow', 'quick']) queue('set', name, { channel: 'orders', from: 0 })
  queue('delete', 'quick')
  history.event('keep', { default: true, ms: HOUR })
  history.age(2 * HOUR)
  history.cut()
  assert.deepEqual([history.stored('publications'), history.stored('queues')], [[message], []])
  assert.ok((await find('quick', 'orders')) > message!)
})

for (const [policy, keeps] of [
  [null, false],
  [{ channel: 'mail', ms: HOUR }, true],
  [{ default: true, ms: HOUR }, true],
] as const)
  test(`the next compaction ${keeps ? 'keeps' : 'removes'} the messages of a deleted AMQP queue under ${JSON.stringify(policy)}`, () => {
    const { history, queue } = begin()
    const term = history.add('routes', {
      op: 'hold',
      now: history.time,
      name: 'a',
      address: '',
      knows: LEVELS.removals,
    })
    const declare = (): number => queue('set', 'mail', { from: 'last', ...LISTENER_POLICY, term })
    declare()
    history.add('channels', { channel: 'mail' })
    if (policy !== null) history.event('keep', policy)
    const old = history.publish('mail', 2)
    queue('delete', 'mail', { term })
    declare()
    const later = history.publish('mail', 1)
    history.cut()
    assert.deepEqual(history.stored('publications'), keeps ? [...old, ...later] : later)
  })
