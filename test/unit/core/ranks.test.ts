/** Ranks belong to disks, even if ref has lost its state or another server asks first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FoundDisk } from '../../../src/core/ref/ranks.ts'
import { createRefState, persistedOf, type RefState } from '../../../src/core/ref/state.ts'
import { type Instance, NO_CLUSTER } from '../../../src/protocol/replica.ts'
import { beat, fresh, members, rank, run, type Server, settled } from './ref-harness.ts'

type Asking = { disks?: FoundDisk[] | null; exclude?: number[] }

/** The rank that a name is given; the code of the refusal when it is none. */
function ask(ref: RefState, now: number, name: string, { disks = [], exclude = [] }: Asking = {}): unknown {
  const effects = run(ref, now, { type: 'rank', name, exclude: exclude.map(rank), disks })
  const answer = effects.at(-1)!
  return answer.type === 'reply' ? answer.data.rank : answer.type === 'refuse' ? answer.refusal.code : answer
}

const disk = (n: number, name: string, cluster = NO_CLUSTER): FoundDisk => ({ rank: rank(n), name, cluster })
/** A server of another kind sends its name alone. */
const plain = { disks: null }

test('a ref that lost its state gives every server the rank of its own disk, in whatever order they ask', () => {
  const lost = createRefState(null, 3, 0)
  const servers = ['caio', 'ana', 'bia'].map((name, index) =>
    ask(lost, 10, name, { disks: [disk([3, 1, 2][index]!, name)] }),
  )
  assert.deepEqual(servers, [3, 1, 2])
})

test('the rank of a server that is down is not given to another', () => {
  const { ref, servers } = settled()
  const [first, , third] = servers as [Server, Server, Server]
  for (let now = 500; now < 10_000; now += 500) for (const server of [first, third]) beat(ref, now, server)
  assert.equal(ask(ref, 10_000, 'python', plain), 4, 'a server that keeps nothing')
  assert.equal(ask(ref, 10_000, 'new'), 4, 'a server with an empty directory on another machine')
  assert.equal(ask(ref, 10_000, 'server-2', { disks: [disk(2, 'server-2')] }), 2)
})

test('before a cluster exists, servers of another kind are numbered from 1, and yield their ranks to disks', () => {
  const ref = createRefState(null, 3, 0)
  assert.deepEqual([ask(ref, 5, 'ana', plain), ask(ref, 5, 'bia', plain), ask(ref, 5, 'ana', plain)], [1, 2, 1])
  assert.equal(ask(ref, 10, 'server-1'), 1)
  assert.equal(ask(ref, 10, 'ana', plain), 3)
})

test('containers with new names share the disks that lie in one folder', () => {
  const { ref } = settled()
  const disks = [disk(1, 'a1'), disk(2, 'b1'), disk(3, 'c1')]
  const ranks = ['a2', 'b2', 'c2', 'd2'].map((name) => ask(ref, 9000, name, { disks }))
  assert.deepEqual(ranks, [1, 2, 3, 4])
})

test('a server whose disk is missing from the shared folder gets the rank of the lost disk', () => {
  const { ref } = settled()
  const disks = [disk(1, 'a1'), disk(3, 'c1')]
  const ranks = ['a2', 'b2', 'c2'].map((name) => ask(ref, 9000, name, { disks }))
  assert.deepEqual(ranks, [1, 3, 2])
})

test('a disk of another cluster gives no claim to a rank', () => {
  const { ref, servers } = settled()
  for (const server of servers) beat(ref, 500, server)
  assert.equal(ask(ref, 500, 'stray', { disks: [disk(2, 'stray', 'other')] }), 4)
})

test('a server of another cluster is refused, and changes nothing', () => {
  const { ref, servers } = settled()
  for (const server of servers) beat(ref, 500, server)
  const before = JSON.stringify(persistedOf(ref))
  const stray: Server = { ...fresh(3, 'x'), fresh: false, known: 9 }
  const effects = beat(ref, 600, stray, { cluster: 'other' })
  const told = effects.flatMap((effect) => (effect.type === 'log' ? [effect.fields] : []))
  assert.deepEqual(told, [{ name: 'server-3', theirs: 'other', ours: ref.cluster }])
  const answer = effects.at(-1)!
  assert.ok(answer.type === 'reply' && answer.data.cluster === ref.cluster)
  assert.equal(JSON.stringify(persistedOf(ref)), before)
})

test('a ref that lost its state goes on with the cluster that most disks belong to', () => {
  const lost = createRefState(null, 3, 0)
  const kept = (n: number): Server => ({ ...fresh(n), fresh: false, known: 41 })
  for (let now = 0; now < 5000; now += 500) {
    beat(lost, now, kept(3), { cluster: 'other' })
    for (const n of [1, 2]) beat(lost, now, kept(n), { cluster: 'c' })
  }
  assert.deepEqual([lost.cluster, members(lost.view), lost.view?.cluster], ['c', [1, 2], 'c'])
})

test('a rank is not given to another process while its holder sends heartbeats', () => {
  const { ref, servers } = settled()
  for (let now = 100; now < 6000; now += 100) {
    if (now % 500 === 0) for (const server of servers) beat(ref, now, server)
    beat(ref, now, { ...fresh(2, `forged${now}`), fresh: false, known: 1 })
  }
  assert.equal(ref.view?.number, 1)
  const effects = beat(ref, 6000, { ...fresh(2, 'forged'), fresh: false, known: 1 })
  const answer = effects.at(-1)!
  assert.ok(answer.type === 'reply' && answer.data.holder === 'server-2')
})

test('an empty disk yields its rank to the disk that has the data', () => {
  const lost = createRefState(null, 3, 0)
  beat(lost, 0, fresh(1, 'new'))
  beat(lost, 100, { ...fresh(1), fresh: false, known: 7 })
  assert.deepEqual([...lost.servers.keys()], ['1a'])
})

test('a server that has left is listed again if it keeps sending heartbeats', () => {
  const { ref, servers } = settled()
  run(ref, 100, { type: 'leave', instance: '2a' as Instance })
  assert.deepEqual(members(ref.view), [1, 3])
  const [first, second, third] = servers as [Server, Server, Server]
  for (let now = 500; now < 6000; now += 500) {
    for (const server of [first, third])
      beat(ref, now, { ...server, known: ref.view!.number, installed: ref.view }, { hears: ['2a' as Instance] })
    beat(ref, now, { ...second, joining: true })
  }
  assert.deepEqual(members(ref.view), [1, 2, 3])
})

test('a pause of ref does not make it declare servers dead', () => {
  const { ref, servers } = settled()
  for (const server of servers) beat(ref, 500, server)
  // Its process was stopped: no ticks, and heartbeats that wait to be read.
  ref.steppedAt = 30_000
  ref.pausedMs += 29_500
  for (const server of servers.slice(0, 2)) beat(ref, 30_100, server)
  run(ref, 31_000, { type: 'tick' })
  assert.deepEqual(members(ref.view), [1, 2, 3])
})

test('a server is readmitted if it knows a view that ref never issued, even with the same number', () => {
  const { ref, servers } = settled()
  const [first, second, third] = servers as [Server, Server, Server]
  // An earlier ref issued another view 1, which reached the third alone.
  const orphan = { known: { number: 1, nonce: 'orphan' }, installed: null }
  for (let now = 500; now < 5000; now += 500) {
    for (const server of [first, second]) beat(ref, now, { ...server, known: ref.view!.number, installed: ref.view })
    if (ref.view!.number === 1) beat(ref, now, third, orphan)
    else beat(ref, now, { ...third, known: ref.view!.number, installed: ref.view })
  }
  assert.equal(ref.view?.number, 2)
  assert.deepEqual(members(ref.view), [1, 2, 3])
})

test('a view number too large to have a successor is refused', () => {
  const { ref, servers } = settled()
  const answer = beat(ref, 100, servers[0]!, { known: { number: Number.MAX_SAFE_INTEGER, nonce: 'n' } }).at(-1)!
  assert.ok(answer.type === 'refuse' && answer.refusal.code === 'bad_request')
  assert.equal(ref.behind, false)
})
