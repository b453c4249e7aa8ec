/** A server with a slow disk does not set the others' pace. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportOf } from '../../../src/core/views/report.ts'
import { hasSlowDisk } from '../../../src/core/writes/slow-disk.ts'
import { requestOf, startReplicas } from './replicas.ts'

// slow-disk.ts calls a disk slow once its commits have lagged for 300 ms in a row, and for at most 15 s.
const LONG_LAG_MS = 800
const SHORT_LAG_MS = 100
/** Ten of these in a row are enough. */
const SERIES_LAG_MS = 40
const MAX_SLOW_MS = 15_000
/** An expelled server whose commits take over 400 ms asks to join only every ten minutes. */
const TOO_SLOW_COMMIT_MS = 1200
const HEALTHY_COMMIT_MS = 50
const COMMITS_TO_NOTICE = 40
/** With those before them, these commits take a little over ten minutes. */
const COMMITS_UNTIL_RETRY = 470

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

test('a server whose disk lags behind a quorum promises at once, but counts for no quorum', () => {
  const { write, writeSlowly, heldDisks } = start()
  writeSlowly(LONG_LAG_MS, 3)
  heldDisks.add(3)
  assert.deepEqual([1, 2, 1, 2].map(write), [true, true, true, true])
  heldDisks.add(2)
  assert.equal(write(), false)
})

test('a disk counts as slow only after a series of late commits, and only for a while', () => {
  const { write, writeSlowly, slowRanks, pass } = start()
  for (let i = 0; i < 10; i++) {
    writeSlowly(SHORT_LAG_MS, 3)
    write()
  }
  writeSlowly(LONG_LAG_MS, 1, 2, 3)
  assert.deepEqual(slowRanks(), [])
  for (let i = 0; i < 10; i++) writeSlowly(SERIES_LAG_MS, 3)
  assert.deepEqual(slowRanks(), [3])
  pass(MAX_SLOW_MS)
  assert.deepEqual(slowRanks(), [])
})

for (const [when, commitMs, rounds] of [
  ['after ten minutes', TOO_SLOW_COMMIT_MS, COMMITS_UNTIL_RETRY],
  ['when its disk is well', HEALTHY_COMMIT_MS, 20],
] as const)
  test(`a server that was expelled with a slow disk asks to join again ${when}`, () => {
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
    for (let i = 0; i < COMMITS_TO_NOTICE; i++) commitAfter(TOO_SLOW_COMMIT_MS)
    assert.equal(reportOf(replica).isCaughtUp, false)
    for (let i = 0; i < rounds; i++) commitAfter(commitMs)
    assert.equal(reportOf(replica).isCaughtUp, true)
  })
