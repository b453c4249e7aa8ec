/**
 * Which server `ref` excludes when other servers report that they are waiting for it. Times are in ms. A report without
 * a majority counts once it has lasted for 3000 ms, so one that begins at 500 has no effect before 3500.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instance } from '../../../src/protocol/replica.ts'
import { beat, fresh, members, rank, type Server, settled } from './ref-harness.ts'

const BEAT_MS = 500

/** All members send heartbeats from `from` until before `until`. @param silent the ranks that each rank reports */
function beatWhile(
  { ref, servers }: ReturnType<typeof settled>,
  from: number,
  until: number,
  silent: Record<number, number[]>,
): void {
  for (let now = from; now < until; now += BEAT_MS) {
    for (const server of servers) {
      if (!ref.view?.members.some((member) => member.instance === server.instance)) continue
      const known = ref.view.number
      beat(ref, now, { ...server, known, installed: ref.view }, { silent: (silent[server.rank] ?? []).map(rank) })
    }
  }
}

test('a server reported silent by most others is excluded; one that reports most others is the suspect', () => {
  for (const who of ['reported', 'reporter']) {
    const { ref, servers } = settled()
    const [first, second, third] = servers as [Server, Server, Server]
    if (who === 'reported') {
      beat(ref, 500, first, { silent: [rank(3)] })
      assert.deepEqual(members(ref.view), [1, 2, 3], 'one of two others is not most')
      beat(ref, 500, second, { silent: [rank(3)] })
    } else {
      beat(ref, 500, third, { silent: [rank(1), rank(2)] })
      assert.deepEqual(members(ref.view), [1, 2, 3], 'the others may be dead, and this one is left')
      for (const server of [first, second]) beat(ref, 600, server)
    }
    assert.deepEqual(members(ref.view), [1, 2])
  }
})

test('if two of three cannot reach each other, one is excluded after a delay', () => {
  const cluster = settled()
  beatWhile(cluster, 500, 3500, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 2, 3], 'it may pass')
  beatWhile(cluster, 3500, 4500, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 3], 'the one with the higher rank')
})

test('if two of three cannot reach each other only briefly, neither is excluded', () => {
  const cluster = settled()
  beatWhile(cluster, 500, 3000, { 1: [2], 2: [1] })
  beatWhile(cluster, 3000, 4000, {})
  beatWhile(cluster, 4000, 6500, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 2, 3])
})

test('if one of three does not hear another, the unheard server is excluded', () => {
  const cluster = settled()
  beatWhile(cluster, 500, 4500, { 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [2, 3])
})

test('a report from an older view does not carry over to the next view', () => {
  const cluster = settled(5)
  beatWhile(cluster, 500, 3000, { 1: [2], 2: [1], 3: [5], 4: [5] })
  beatWhile(cluster, 3000, 3400, { 1: [2, 5], 2: [1], 3: [5], 4: [5] })
  assert.deepEqual(members(cluster.ref.view), [1, 2, 3, 4], 'most reported rank 5')
  beatWhile(cluster, 3400, 6000, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 2, 3, 4])
  beatWhile(cluster, 6000, 8000, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 3, 4])
})

test('a server that waits for two servers that wait for each other is not excluded', () => {
  const cluster = settled()
  beatWhile(cluster, 500, 1500, { 1: [2], 2: [1], 3: [1, 2] })
  assert.deepEqual(members(cluster.ref.view), [1, 3])
})

test('two servers that cannot reach each other both stay if the quorum needs both', () => {
  const cluster = settled()
  beatWhile(cluster, 500, 1500, { 1: [3], 2: [3] })
  assert.deepEqual(members(cluster.ref.view), [1, 2])
  beatWhile(cluster, 1500, 9000, { 1: [2], 2: [1] })
  assert.deepEqual(members(cluster.ref.view), [1, 2])
})

test('two servers that wait for each other to install a view give way to a joining server', () => {
  const { ref, servers } = settled()
  const again: Server = { ...fresh(3, 'b'), fresh: false, known: 1 }
  const beatAll = (now: number, silent: Record<number, number>): void => {
    beat(ref, now, again)
    for (const server of servers.slice(0, 2)) {
      if (!ref.view?.members.some((member) => member.rank === server.rank)) continue
      beat(ref, now, { ...server, known: ref.view.number }, { silent: [silent[server.rank] ?? []].flat().map(rank) })
    }
  }
  for (let now = 500; now < 1500; now += BEAT_MS) beatAll(now, {})
  for (let now = 1500; now < 4500; now += BEAT_MS) {
    beatAll(now, { 1: 2, 2: 1 })
    assert.deepEqual(members(ref.view), [1, 2], 'the third has started again; it may pass')
  }
  for (let now = 4500; now < 6000; now += BEAT_MS) beatAll(now, { 1: 2, 2: 1 })
  assert.deepEqual(members(ref.view), [1, 3])
  assert.equal(ref.view?.members[1]?.instance, '3b')
})

test('an excluded server rejoins when all members hear it', () => {
  const cluster = settled()
  const { ref, servers } = cluster
  beatWhile(cluster, 500, 4500, { 1: [2], 2: [1] })
  const again: Server = { ...fresh(2), fresh: false, known: 2 }
  const hears = ['2a' as Instance]
  for (const heardBy of [[3], [1, 3]]) {
    beat(ref, 5000, again)
    for (const n of [1, 3]) {
      const server = { ...servers[n - 1]!, known: 2, installed: ref.view }
      beat(ref, 5000, server, { hears: heardBy.includes(n) ? hears : [] })
    }
    assert.deepEqual(members(ref.view), heardBy.length === 2 ? [1, 2, 3] : [1, 3])
  }
})
