/** A joining server whose disk is slower than the network copies a long history. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { State } from '../../../src/services/index.ts'
import { PIECE, requestOf, startReplicas } from './replicas.ts'

const POSITIONS = 20 * PIECE

function copyAll() {
  const { servers, add, ask, settle } = startReplicas(3)
  for (let n = 3; n <= POSITIONS; n++) {
    const channel = n % 17 === 0 ? 'fado' : 'samba'
    ask(1 + (n % 3), requestOf(`id-${n}`, 'publish', { user: 'ana', channel, message: `"olá"\n${n}` }))
    settle()
  }
  const joiner = add({ checkpointBytes: 5000 })
  // No time passes, so nothing is asked for twice.
  settle()
  return { giver: servers[0]!, joiner }
}

test('it asks one server for each next piece before it has written the last, and ends with the same data', () => {
  const { giver, joiner } = copyAll()
  const asked: { to: string; from: number; written: number }[] = []
  let written = 0
  for (const effect of joiner.effects) {
    if (effect.type === 'write') written = Math.max(written, effect.last)
    else if (effect.type === 'send' && effect.message.type === 'copy')
      asked.push({ to: effect.to, from: effect.message.from, written })
  }
  const { to } = asked[0]!
  const expected = Array.from({ length: 21 }, (_, i) => ({ to, from: i * PIECE, written: Math.max(0, i - 1) * PIECE }))
  assert.deepEqual(asked, expected)
  assert.equal(joiner.replica.position, POSITIONS)
  assert.deepEqual(joiner.files, giver.files)
  assert.deepEqual(joiner.replica.digest, giver.replica.digest)
  assert.deepEqual(joiner.replica.window.outcome, giver.replica.window.outcome)
})

test('it makes checkpoints on the way, each when all that it has journalled is written', () => {
  let [written, commits] = [0, 0]
  const positions: number[] = []
  for (const effect of copyAll().joiner.effects) {
    if (effect.type === 'write') written = Math.max(written, effect.last)
    else if (effect.type === 'commit') commits += Number(Buffer.concat(effect.records).includes('{"n":'))
    else if (effect.type === 'checkpoint') {
      assert.deepEqual([effect.checkpoint.position, commits * PIECE], [written, written])
      positions.push(written)
    }
  }
  assert.ok(positions.filter((position) => position < POSITIONS).length >= 3, `at ${positions}`)
})

test('K15: it gets no lines from a server whose files still have those of an agreed erasure', () => {
  const { servers, add, pass } = startReplicas(1)
  const { storage } = servers[0]!.replica.state as State
  storage.lingering = [
    { n: 2, time: 0, kind: 'channel', subject: { kind: 'channel', channel: 'samba' }, upTo: 2, cut: 1 },
  ]
  const { replica } = add({})
  pass(1000)
  assert.equal(replica.position, 0)
  storage.lingering = []
  pass(1000)
  assert.equal(replica.position, 2)
})
