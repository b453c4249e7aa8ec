/** The plan for one message, for each situation of its source, its targets and their waiting queues. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WaitingNote } from '../../../../src/amqp/listener/message.ts'
import { keyOf, type Plan, Router } from '../../../../src/amqp/listener/queues/dead-letters/router.ts'
import { type Target, UNROUTED } from '../../../../src/amqp/listener/queues/dead-letters/types.ts'
import { waitingNameOf } from '../../../../src/amqp/listener/queues/dead-letters/waiting-role.ts'
import { DELAY_QUEUE } from '../../../../src/amqp/listener/queues/delays.ts'
import type { QueueArguments } from '../../../../src/amqp/listener/queues/settings.ts'
import { AT_LEAST_ONCE, AT_MOST_ONCE, jobWith, messageWith, Scene } from './scene.ts'

const FULL = 'a queue for them is full'
const NO_ROUTE = "exchange 'dlx' has no queue for the key 'key'"
const NO_RIGHTS = 'the key has lost its rights'
const MEMORY_TARGET = 'memory'

type Situation = {
  /** The name and the arguments of the queue in which the message has died or become due. */
  source?: string
  strategy?: QueueArguments
  /** The targets by name. All but MEMORY_TARGET are replicated. */
  bound: string[]
  full?: string[]
  /** The targets for which earlier messages wait. */
  backlog?: string[]
  reached?: string[]
  movesUnrouted?: boolean
  scene?: Partial<Pick<Scene, 'waitingQueues' | 'whyStopped' | 'mayLackRoutes' | 'isAbandoned'>>
  prepare?(scene: Scene): void
}

/** `to` has the queues that get a copy now. `deferredFor` has the targets in the route, if there is one. */
type Expected = { to: string[] } | { why: string; deferredFor?: string[] }

const labelOf = ({ name, role: { waits } }: Target): string =>
  waits === undefined ? name : `waiting for ${waits.target === UNROUTED ? 'a route' : waits.target}`

function summarise({ targets, whyDeferred, route }: Plan): Expected {
  if (whyDeferred === null) return { to: targets.map(labelOf) }
  return route === UNROUTED ? { why: whyDeferred } : { why: whyDeferred, deferredFor: route.split('\n').slice(1) }
}

function planIn(situation: Situation) {
  const { source = 'source', strategy = AT_LEAST_ONCE, full = [], backlog = [], movesUnrouted = false } = situation
  const scene = Object.assign(new Scene(), { waitingQueues: 'available' }, situation.scene) as Scene
  const queue = scene.replicated(source, strategy)
  const create = (name: string) => (name === MEMORY_TARGET ? scene.inMemory(name) : scene.replicated(name))
  scene.bind(...situation.bound.map((name) => scene.queues.get(name) ?? create(name)))
  for (const name of full) scene.queues.get(name)!.full = true
  for (const name of backlog) scene.withBacklog.add(waitingNameOf(source, name))
  situation.prepare?.(scene)
  const reached = (situation.reached ?? []).map((name) => scene.queues.get(name)!)
  const entry = jobWith('body')
  return { scene, plan: new Router(queue, scene.host).plan({ entry, reason: 'expired', reached }, movesUnrouted) }
}

const fillMemory = ({ host }: Scene): void => host.memory.add(2 * host.memory.limit)
const unavailable = { waitingQueues: 'unavailable' } as const

const NEW_MESSAGES: [title: string, Situation, Expected][] = [
  ['all targets get the message', { bound: ['a', MEMORY_TARGET] }, { to: ['a', MEMORY_TARGET] }],
  ['a target that has it already is left out', { bound: ['a', 'b'], reached: ['a'] }, { to: ['b'] }],
  ['nothing is owed once all targets have it', { bound: ['a'], reached: ['a'] }, { to: [] }],
  ['only the copy of a full target waits', { bound: ['a', 'b'], full: ['a'] }, { to: ['b', 'waiting for a'] }],
  [
    'at most once, no copy waits for a full target',
    { strategy: AT_MOST_ONCE, bound: ['a'], full: ['a'] },
    { to: ['a'] },
  ],
  [
    'without a waiting queue, a full target defers the whole message',
    { bound: ['a', 'b'], full: ['a'], scene: unavailable },
    { why: FULL, deferredFor: ['a', 'b'] },
  ],
  ['it follows earlier ones through their waiting queue', { bound: ['a'], backlog: ['a'] }, { to: ['waiting for a'] }],
  [
    'it is deferred if it cannot join the earlier ones',
    { bound: ['a'], backlog: ['a'], scene: unavailable },
    { why: 'earlier ones wait', deferredFor: ['a'] },
  ],
  [
    'it is deferred if the waiting queue cannot store it',
    {
      bound: ['a'],
      full: ['a'],
      prepare: (scene) => Object.assign(scene.waitingQueue('source', 'a').store, { whyNot: () => 'too large' }),
    },
    { why: FULL, deferredFor: ['a'] },
  ],
  [
    'a full memory delays only the target in memory, also at most once',
    { strategy: AT_MOST_ONCE, bound: ['a', MEMORY_TARGET], prepare: fillMemory },
    { to: ['a', 'waiting for memory (in memory)'] },
  ],
  [
    'a full memory defers it if there is no waiting queue',
    { bound: [MEMORY_TARGET], prepare: fillMemory, scene: unavailable },
    { why: 'the memory is full', deferredFor: [MEMORY_TARGET] },
  ],
  ['at most once, it is dropped without a route', { strategy: AT_MOST_ONCE, bound: [] }, { to: [] }],
  ['at least once, it waits for a route', { bound: [] }, { why: NO_ROUTE }],
  ['it can wait for a route on disk', { bound: [], movesUnrouted: true }, { to: ['waiting for a route'] }],
  ['or else it does so in memory', { bound: [], movesUnrouted: true, scene: unavailable }, { why: NO_ROUTE }],
  [
    'it enters no cycle without a rejection',
    { bound: ['source'] },
    { why: "a letter that returned to queue 'source' would close a cycle" },
  ],
  [
    'it waits for missing rights, also at most once',
    { strategy: AT_MOST_ONCE, bound: ['a'], scene: { whyStopped: NO_RIGHTS } },
    { why: NO_RIGHTS },
  ],
  [
    'it waits if a replicated target cannot store it',
    { bound: ['a'], prepare: ({ queues }) => Object.assign(queues.get('a')!.store, { whyNot: () => 'too large' }) },
    { why: 'too large' },
  ],
  ['a delayed message without a route is dropped', { source: DELAY_QUEUE, bound: [] }, { to: [] }],
  [
    'a delayed message waits while clients may declare its route again',
    { source: DELAY_QUEUE, bound: [], scene: { mayLackRoutes: true } },
    { why: "exchange '' has no queue for the key 'key'" },
  ],
]

for (const [title, situation, expected] of NEW_MESSAGES)
  test(title, () => assert.deepEqual(summarise(planIn(situation).plan as Plan), expected))

test('there is no plan while a waiting queue is being created', () => {
  const creation = new Promise(() => {})
  assert.equal(planIn({ bound: ['a'], full: ['a'], scene: { waitingQueues: creation } }).plan, creation)
})

type Change = (scene: Scene, note: WaitingNote) => unknown

const bind = (scene: Scene, ...names: string[]): void =>
  scene.bind(...names.map((name) => scene.queues.get(name) ?? scene.replicated(name)))
const NO_LONGER_BOUND = 'the queue for which it has waited is deleted or no longer bound'
const AFTER_THE_JOB = Number.MAX_SAFE_INTEGER

/** Each begins with a copy that waits for the queue `late`, while the queue `served` has got its own. */
const WAITING_COPIES: [title: string, Change, Expected][] = [
  ['goes only to its own target', (scene) => bind(scene, 'served', 'late', 'new'), { to: ['late'] }],
  [
    'stays while its target is full',
    ({ queues }) => Object.assign(queues.get('late')!, { full: true }),
    { why: FULL, deferredFor: ['late'] },
  ],
  ['goes to the queue that replaces its target', (scene) => bind(scene, 'served', 'new'), { to: ['new'] }],
  ['is dropped if only served queues are left', (scene) => bind(scene, 'served'), { to: [] }],
  ['waits for a route if no queue is left', (scene) => bind(scene), { why: NO_LONGER_BOUND }],
  ['is dropped with its source', (scene) => Object.assign(scene, { isAbandoned: true }), { to: [] }],
  [
    'with too many targets to list goes only to queues that are younger than it',
    (scene, note) => {
      note.served = 'all'
      scene.bind(scene.replicated('old'), scene.replicated('young', {}, AFTER_THE_JOB))
    },
    { to: ['young'] },
  ],
]

function planWaitingCopy(change: Change, full: string[]): Plan {
  const { scene, plan } = planIn({ bound: ['served', 'late'], full })
  const waiting = (plan as Plan).forwarded.message.waiting!
  for (const queue of scene.bound) queue.full = false
  const waitingQueue = scene.waitingQueue('source', keyOf(scene.queues.get('late')!))
  change(scene, waiting)
  const entry = jobWith('body', { message: { ...messageWith('body'), waiting } })
  return new Router(waitingQueue, scene.host).plan({ entry, reason: 'due' }, false) as Plan
}

for (const [title, change, expected] of WAITING_COPIES)
  test(`a waiting copy ${title}`, () => assert.deepEqual(summarise(planWaitingCopy(change, ['late'])), expected))

test('a message that waits for two targets enters their common replacement under its id', () => {
  const noteWith = (...targets: string[]): WaitingNote =>
    planWaitingCopy((scene) => bind(scene, ...targets), ['served', 'late']).forwarded.message.waiting!
  const forReplacement = noteWith('new')
  assert.equal(typeof forReplacement.id, 'string')
  assert.equal(forReplacement.dedupe, forReplacement.id)
  assert.equal(noteWith('late').dedupe, undefined)
})
