import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestOf, startReplicas } from './replicas.ts'

test('subscribers hear exactly the jobs of a list that are in the file, even if its last job is a duplicate', () => {
  const { servers, ask, settle } = startReplicas(3)
  ask(1, requestOf('set', 'queue.set', { queue: 'q' }))
  settle()
  for (const names of ['aabcb', 'd', 'ef']) {
    const jobs = [...names].map((dedupe) => ({ dedupe, payload: 1 }))
    ask(1, requestOf(names, 'enqueue', { channel: 'q', jobs }))
    settle()
  }
  const { effects, files, replica } = servers[0]!
  const heard = effects.flatMap((effect) => (effect.type === 'notify' ? effect.event : []))
  const lines = files.get('publications')!.map((line) => JSON.parse(line))
  assert.equal(heard.map(({ body }) => body.dedupe).join(''), 'abcdef')
  const headOf = ({ id, seq, clock, time }: (typeof heard)[number]) => [id, seq, clock, time]
  assert.deepEqual(heard.map(headOf), lines.map(headOf))
  assert.equal(replica.requests.writes.size, 0)
})
