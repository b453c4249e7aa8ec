/** A server with a slow disk does not set the others' pace. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportOf } from '../../../src/core/views/report.ts'
import { hasSlowDisk } from '../../../src/core/writes/slow-disk.ts'
import { requestOf, startReplicas } from './replicas.ts'

function start() {
  const replicas = startReplicas(3)
  const { servers, ask, settle, pass, heldDisks } = replicas
  let writes = 0
  /** @returns whether it is answered while no time passes */
  const write = (rank = 1): boolean => {
    const channel = `c${writes++}`
    ask(rank, requestOf(channel, 'channel', { channel }))
    settle()
    return servers[rank - 1]!.effects.some((effect) => effect.type === 'reply' && effect.replyTo === channel)
  }
  const writeSlowly = (ms: number, ...ranks: number[]): void => {
    for (const rank of ranks) heldDisks.add(rank)
    write()
    pass(ms / 2)
    pass(ms / 2)
    heldDisks.clear()
    settle()
  }
  const slowRanks = () => servers.filter(({ replica }) => hasSlowDisk(replica)).map(({ rank }) => rank)
  return { ...replicas, write, writeSlowly, slowRanks }
}

test('a server whose disk is outrun promises at once, but counts for no quorum', () => {
  const { write, writeSlowly, heldDisks } = start()
  writeSlowly(800, 3)
  heldDisks.add(3)
  assert.deepEqual([1, 2, 1, 2].map(write), [true, true, true, true])
  heldDisks.add(2)
  assert.equal(write(), false)
})

test('a disk counts as slow only after a series of late commits, and only for a while', () => {
  const { write, writeSlowly, slowRanks, pass } = start()
  for (let i = 0; i < 10; i++) {
    writeSlowly(100, 3)
    write()
  }
  writeSlowly(800, 1, 2, 3)
  assert.deepEqual(slowRanks(), [])
  for (let i = 0; i < 10; i++) writeSlowly(40, 3)
  assert.deepEqual(slowRanks(), [3])
  pass(15_000)
  assert.deepEqual(slowRanks(), [])
})

for (const [when, commitMs, rounds] of [
  ['after ten minutes', 1200, 470],
  ['when its disk is well', 50, 20],
] as const)
  test(`a server that was left out with a slow disk asks to join again ${when}`, () => {
    const { servers, feed, write, pass, heldDisks } = start()
    const { replica } = servers[2]!
    const view = { ...replica.known!, number: 2, members: replica.known!.members.slice(0, 2) }
    for (const rank of [1, 2, 3]) feed(rank, { type: 'view', view })
    heldDisks.add(3)
    const commitAfter = (ms: number): void => {
      write()
      pass(ms)
      const { commit } = replica.journal
      if (commit !== null) feed(3, { type: 'committed', commitId: commit.commitId })
    }
    for (let i = 0; i < 40; i++) commitAfter(1200)
    assert.equal(reportOf(replica).isCaughtUp, false)
    for (let i = 0; i < rounds; i++) commitAfter(commitMs)
    assert.equal(reportOf(replica).isCaughtUp, true)
  })
