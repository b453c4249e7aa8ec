/** ref in a cluster whose servers follow a log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type RefInput, refStep } from '../../../src/core/ref/ref.ts'
import { createRefState, persistedOf, type RefState, readPersisted } from '../../../src/core/ref/state.ts'
import { createTrust, judgeAnswer } from '../../../src/core/ref/trust.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { type Instance, type Rank, readReport } from '../../../src/protocol/replica.ts'

const endpoint = { peer: 'tcp://host:1' }
const EMPTY = {
  cluster: '',
  origin: null,
  fresh: true,
  installed: null,
  known: null,
  recorded: 0,
  quorum: 0,
  position: 0,
  joining: false,
  level: false,
  silent: [],
  hears: [],
}

const ask = (state: RefState, input: RefInput): Data =>
  refStep(state, 0, 'random', input).find((effect) => effect.type === 'reply')!.data

function beat(state: RefState, rank: number, more: Data): Data {
  const name = `server-${rank}`
  return ask(state, {
    type: 'heartbeat',
    name,
    endpoint,
    report: readReport({ ...EMPTY, rank, instance: name, ...more })!,
  })
}

test('ref names a new cluster, and remembers its first log across a restart', () => {
  const state = createRefState(null, 2, 0)
  assert.equal(beat(state, 1, { log: '' }).cluster, '')
  assert.equal(beat(state, 2, { log: '' }).cluster, 'random')
  beat(state, 1, { cluster: 'random', log: 'first' })
  const restarted = createRefState(readPersisted(JSON.parse(JSON.stringify(persistedOf(state)))), 2, 0)
  assert.equal(beat(restarted, 2, { cluster: 'random', log: 'second' }).log, 'first')
})

test('a ref without state learns cluster and ranks from the servers, and can forget a rank', () => {
  const state = createRefState(null, 2, 0)
  beat(state, 1, { log: '' })
  assert.equal(beat(state, 3, { cluster: 'old', log: 'first', level: true }).cluster, 'old')
  assert.deepEqual(ask(state, { type: 'status' }).ranks, [1, 2, 3])
  ask(state, { type: 'leave', instance: 'server-3' as Instance })
  assert.deepEqual(ask(state, { type: 'forget', rank: 3 as Rank }).ranks, [1, 2])
})

test('a server with the other engine is refused', () => {
  const [builtin, follower] = [{ joining: true }, { log: '' }]
  for (const [first, second, why] of [
    [builtin, follower, /has LOG_URL/],
    [follower, builtin, /has no LOG_URL/],
  ] as const) {
    const state = createRefState(null, 1, 0)
    beat(state, 1, first)
    assert.match(String(beat(state, 2, second).unfit), why)
    assert.equal(state.servers.size, 1)
  }
})

const OURS = { cluster: 'ours', log: 'new', level: true }

test('J3: a ref without state does not take the cluster of the first server that reports', () => {
  const state = createRefState(null, 3, 0)
  assert.equal(beat(state, 4, { cluster: 'theirs', log: 'other', level: true }).cluster, '')
  beat(state, 2, OURS)
  assert.equal(beat(state, 3, OURS).cluster, 'ours')
  assert.deepEqual([state.log, state.ranks], ['new', [1, 2, 3]])
})

test('J2: a ref with another cluster, log or engine stops no follower, unless a majority follows that log', () => {
  const refWith = (report: Data, stays: number): RefState => {
    const state = createRefState(null, 3, 0)
    for (const rank of [1, 2, 3]) beat(state, rank, report)
    const restarted = createRefState(persistedOf(state), 3, 0)
    for (let rank = 1; rank <= stays; rank++) beat(restarted, rank, report)
    return restarted
  }
  const trust = createTrust({ rank: 3 as Rank, directory: 'server-3', refUrl: 'tcp://host:1', engineAdvice: '' })
  const own = { ...OURS, total: 3, hearsOthers: false, slackMs: 0 }
  const verdictOn = (state: RefState): string => judgeAnswer(trust, own, beat(state, 3, OURS), 0).type
  assert.equal(verdictOn(refWith(OURS, 2)), 'take')
  assert.equal(verdictOn(refWith({ ...OURS, cluster: 'theirs' }, 2)), 'ignore')
  assert.equal(verdictOn(refWith({ cluster: 'ours', joining: true }, 1)), 'ignore')
  assert.equal(verdictOn(refWith({ ...OURS, log: 'old' }, 1)), 'ignore')
  assert.equal(verdictOn(refWith({ ...OURS, log: 'old' }, 2)), 'stop')
})
