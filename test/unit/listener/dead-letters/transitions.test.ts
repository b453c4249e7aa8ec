/** Every pair of states of a forwarded message, and what each state means for the backlog's containers and counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { counts } from '../../../../src/amqp/listener/counts.ts'
import { Pending } from '../../../../src/amqp/listener/pending.ts'
import { Backlog, type ForwardingState } from '../../../../src/amqp/listener/queues/dead-letters/transitions.ts'
import { UNROUTED } from '../../../../src/amqp/listener/queues/dead-letters/types.ts'
import { jobWith, limitDeferred, Scene, settle } from './scene.ts'

type Row = {
  /** The transitions that lead a new message to this state. */
  path: ForwardingState[]
  next: ForwardingState[]
  isInLine: boolean
  isDeferred: boolean
}

const TABLE: Record<ForwardingState, Row> = {
  queued: { path: [], next: ['sending', 'discarding'], isInLine: true, isDeferred: false },
  sending: { path: ['sending'], next: ['finished', 'deferred', 'discarding'], isInLine: false, isDeferred: false },
  deferred: {
    path: ['sending', 'deferred'],
    next: ['sending', 'deferred', 'rerouting', 'discarding'],
    isInLine: false,
    isDeferred: true,
  },
  rerouting: {
    path: ['sending', 'deferred', 'rerouting'],
    next: ['sending', 'discarding'],
    isInLine: true,
    isDeferred: true,
  },
  discarding: { path: ['discarding'], next: ['finished'], isInLine: false, isDeferred: false },
  finished: { path: ['sending', 'finished'], next: [], isInLine: false, isDeferred: false },
}
const STATES = Object.keys(TABLE) as ForwardingState[]

function createBacklog(kind: 'replicated' | 'inMemory' = 'replicated') {
  const scene = new Scene()
  const unsettled = new Pending()
  const backlog = new Backlog(scene[kind]('source'), scene.host.unacked, unsettled)
  /** The line must be empty. */
  const addIn = (state: ForwardingState, onSettled = () => {}) => {
    backlog.add(jobWith(state), 'rejected', onSettled)
    const message = backlog.firstInLine()!
    const moveTo = (to: ForwardingState) =>
      to === 'rerouting' && message.state === 'deferred' ? backlog.reroute() : backlog.transition(message, to)
    TABLE[state].path.forEach(moveTo)
    return { message, moveTo }
  }
  return { backlog, addIn, unsettled, unacked: scene.host.unacked }
}

for (const from of STATES)
  for (const to of STATES) {
    const isAllowed = TABLE[from].next.includes(to)
    test(`a message that is ${from} ${isAllowed ? 'may' : 'cannot'} become ${to}`, () => {
      const deferredElsewhere = counts.now.heldDeadLetters
      const { backlog, addIn, unacked } = createBacklog()
      const { message, moveTo } = addIn(from)
      if (isAllowed) moveTo(to)
      else assert.throws(() => moveTo(to), new RegExp(`of queue "source" is ${from}, and cannot become ${to}`))
      const state = isAllowed ? to : from
      const { isInLine, isDeferred } = TABLE[state]
      assert.equal(message.state, state)
      assert.equal(backlog.firstInLine(), isInLine ? message : undefined)
      assert.deepEqual([...backlog.deferred], isDeferred ? [[UNROUTED, new Set([message])]] : [])
      assert.equal(backlog.deferredCount, Number(isDeferred))
      assert.equal(counts.now.heldDeadLetters - deferredElsewhere, Number(isDeferred))
      assert.equal(backlog.isRerouting, state === 'rerouting')
      assert.equal(unacked.used === 0, state === 'finished')
    })
  }

test('the caller of add hears once, and a retry counts as work until it ends', async (t) => {
  const { addIn, unsettled } = createBacklog()
  const onSettled = t.mock.fn()
  const { moveTo } = addIn('sending', onSettled)
  assert.equal(onSettled.mock.callCount(), 0)
  moveTo('deferred')
  assert.equal(onSettled.mock.callCount(), 1)
  assert.equal(unsettled.settled, null)
  moveTo('sending')
  assert.notEqual(unsettled.settled, null)
  moveTo('finished')
  await settle()
  assert.equal(unsettled.settled, null)
  assert.equal(onSettled.mock.callCount(), 1)
})

test('a message that is deferred on another route leaves its old one, and routes take turns', () => {
  const { backlog, addIn } = createBacklog()
  const first = addIn('deferred').message
  const second = addIn('deferred').message
  backlog.transition(first, 'deferred', 'a')
  backlog.transition(second, 'deferred', 'b')
  assert.deepEqual([...backlog.deferred.keys()], ['a', 'b'])
  backlog.moveRouteToEnd('a')
  assert.deepEqual([...backlog.deferred.keys()], ['b', 'a'])
  assert.equal(backlog.deferredCount, 2)
})

test('rerouted messages go before queued ones, in their order, and a purged one is passed over', () => {
  const { backlog, addIn } = createBacklog()
  const oldest = addIn('deferred').message
  const purged = addIn('deferred').message
  const newest = addIn('deferred').message
  const queued = addIn('queued').message
  backlog.reroute()
  backlog.transition(purged, 'discarding')
  assert.throws(() => backlog.transition(queued, 'sending'), /is not the first in line/)
  for (const message of [oldest, newest, queued]) {
    assert.equal(backlog.firstInLine(), message)
    assert.equal(backlog.isRerouting, message !== queued)
    backlog.transition(message, 'sending')
  }
  assert.equal(backlog.firstInLine(), undefined)
})

test('only a replicated queue has a limit on its deferred messages, in number and in bytes', (t) => {
  limitDeferred(t, 2)
  for (const kind of ['replicated', 'inMemory'] as const) {
    const { backlog, addIn, unacked } = createBacklog(kind)
    const hasLimit = kind === 'replicated'
    addIn('deferred')
    assert.equal(backlog.reachesLimit(1 / 2), hasLimit)
    assert.equal(backlog.reachesLimit(1), false)
    unacked.add(unacked.limit)
    assert.equal(backlog.reachesLimit(1), hasLimit)
  }
})
