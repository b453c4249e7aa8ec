/**
 * At each feature level, every version must decide alike, or servers in one view would get different files. What the
 * services decide at the levels that serve requests is therefore kept here as digests. Those of a released level never
 * change. `unit/upgrade/frozen` replays the events of all stored levels.
 */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { WINDOW_POSITIONS } from '../../../src/core/writes/window.ts'
import { createMethods } from '../../../src/http/rpc/methods.ts'
import { isMap } from '../../../src/protocol/envelope.ts'
import { LEVELS, NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { createApplication } from '../../../src/services/index.ts'
import { fromItsLevel } from '../../../src/services/levels.ts'
import { SIZES } from '../../../src/services/queues/snapshot.ts'
import { stateBytes } from '../../../src/services/snapshot.ts'
import { confirmTime } from '../../../src/services/storage/time.ts'
import { SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { PLACED } from '../../support/occasion.ts'
import { createAheadBench } from '../queues/ahead-state.ts'
import { createFairBench } from '../queues/fair-state.ts'
import { createFinishTakeBench, createHandoverBench, createLineTakeBench } from '../queues/handover-state.ts'
import { createBench } from '../queues/harness.ts'
import { createHeldBench } from '../queues/held-state.ts'
import { createLinkedBench } from '../queues/linked-state.ts'
import { createPackedBench } from '../queues/packed-state.ts'
import { createConvertedBench } from '../queues/plain-state.ts'
import { createReceivedBench } from '../queues/received-state.ts'
import { createFilledRecordBench } from '../queues/record-state.ts'
import { createRevivalBench } from '../queues/revival-state.ts'
import { createFilledUploadBench } from '../queues/uploading.ts'
import { createFilledWaitingBench } from '../queues/waiting-state.ts'

const app = createApplication()

const KNOWN: Record<number, object> = {
  18: { effects: '02e20a9a05e4f924', erasures: 'd45a617fa7914f84' },
  19: { effects: '2fd8070570daf337', erasures: '0e5a9589562c9281' },
}
const CHANGED = 'the rules have changed: see "Change the rules" in docs/internals/levels.md'

for (let level = SERVED_LEVEL; level <= NEWEST_LEVEL; level++)
  test(`the decisions of the services match the digests recorded for level ${level}`, () => {
    assert.deepEqual({ effects: digest(effects(level)), erasures: digest(erasures(level)) }, KNOWN[level], CHANGED)
  })

test('the limits, the requests and the list of write services are those that other versions expect', () => {
  const { idLength, pluginEventBytes } = LIMITS
  assert.deepEqual(
    { idLength, pluginEventBytes, window: WINDOW_POSITIONS, requests: digest(requests()), writes: digest(app.writes) },
    {
      idLength: 64,
      pluginEventBytes: 131_072,
      window: 1_000_000,
      requests: '559bc8bbc3c2dab1',
      writes: '5e9b02bd5efb76ee',
    },
    CHANGED,
  )
})

test('a service of a later level is unavailable until an event has raised the level by one', () => {
  const { call, state } = createBench({}, SERVED_LEVEL)
  const later = fromItsLevel({ ...confirmTime, since: SERVED_LEVEL + 1 }) as typeof confirmTime
  const prepare = () => later.prepare({ time: 1 }, state, { id: 'a', now: 1 })
  call('(rules)', { level: SERVED_LEVEL + 2 })
  const early = prepare()
  assert.ok('refusal' in early)
  assert.equal(early.refusal.code, 'unavailable')
  assert.match(early.refusal.description, /needs level 19 of the rules, and level 18 is in force/)
  for (const _ of [1, 2]) call('(rules)', { level: SERVED_LEVEL + 1 })
  assert.deepEqual([state.level, prepare()], [SERVED_LEVEL + 1, { body: { op: 'time', now: 1 } }])
})

const digest = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16)

/** What the writing services take, without what is said about it. */
function requests(): unknown {
  const methods = [...createMethods(app.services).values()]
  const writing = methods.filter(({ name }) => 'log' in app.services.get(name)!)
  const bare = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(bare)
    if (!isMap(value)) return value
    const { description: _, summary: __, 'x-same-as': ___, ...rest } = value
    return Object.entries(rest).map(([key, inner]) => [key, bare(inner)])
  }
  return bare(writing.map(({ name, parameters }) => ({ name, parameters })))
}

/** The outcome of many events, and what can be read afterwards. */
function effects(level: number): unknown {
  const state = { ...app.create(), level }
  const outcomes: unknown[] = []
  const logs = new Set<string>()
  let clock = 0
  const apply = (log: string, body: Record<string, unknown>): void => {
    logs.add(log)
    outcomes.push(app.folds.get(log)!.apply!({ ...PLACED, body, clock: ++clock, time: clock }, state))
  }
  const list = { user: 'ana', name: 'list 0' }
  const tracks = Array.from({ length: LIMITS.playlistTracks + 1 }, (_, index) => `track ${index}`)
  for (const user of ['ana', 'rui', 'ana']) apply('logins', { user })
  for (const user of ['Zoé', 'Zoe\u0301', 'ａｎａ', 'Рита']) apply('logins', { user, first: true })
  for (const hash of ['first', 'second']) apply('passwords', { user: 'ana', hash, replaces: null })
  for (const channel of ['samba', 'choro', 'samba']) apply('channels', { channel })
  for (const twin of [{ name: 'fado' }, { name: 'fado ' }, { name: 'forró', first: true }, { name: ' fado' }]) {
    apply('channels', { ...twin, channel: twin.name })
    apply('playlists', { ...twin, operation: 'create', user: 'eva' })
  }
  for (let i = 0; i <= LIMITS.playlistsOfUser; i++)
    apply('playlists', { operation: 'create', user: 'ana', name: `list ${i}` })
  for (const operation of ['create', 'delete', 'delete']) apply('playlists', { operation, user: 'ana', name: 'list 1' })
  for (const track of tracks) apply('playlists', { operation: 'add', ...list, track })
  for (const operation of ['add', 'remove', 'remove', 'add'])
    apply('playlists', { operation, ...list, track: 'track 1' })
  for (const operation of ['add', 'remove', 'delete'])
    apply('playlists', { operation, user: 'rui', name: 'none', track: 'track 1' })
  for (const track of ['a', 'b', 'a']) apply('plays', { user: 'ana', track })
  apply('profiles', { user: 'ana', about: 'x', city: 'y', genre: 'samba' })
  apply('profiles', { user: 'ana', about: null, city: 'z' })
  for (const name of ['resize', 'resize', 'Resize']) apply('services', { name, summary: '', schema: null })
  apply('services', { forget: 'res*' })
  logs.add('queues').add('cuts').add('_rules').add('routes').add('_pieces').add('_sessions')
  const hasPlainSteps = level < LEVELS.conversions
  outcomes.push(queues(level))
  outcomes.push(suspects(level), jobsInMemory(level))
  outcomes.push(priorities(level), schedules(level))
  outcomes.push(ownedSchedules(level))
  outcomes.push(terms(level))
  outcomes.push(fences(level))
  if (hasPlainSteps) outcomes.push(links(level))
  outcomes.push(stateBytes(createAheadBench(level).state).toString('hex'))
  if (hasPlainSteps) outcomes.push(stateBytes(createFilledUploadBench(level).state).toString('hex'))
  outcomes.push(stateBytes(createFairBench(level).state).toString('hex'))
  outcomes.push(stateBytes(createPackedBench(level).bench.state).toString('hex'))
  if (hasPlainSteps) outcomes.push(stateBytes(createFilledWaitingBench(level).state).toString('hex'))
  if (hasPlainSteps) outcomes.push(revivals(level))
  if (hasPlainSteps) outcomes.push(stateBytes(createHeldBench(level).state).toString('hex'))
  if (hasPlainSteps) outcomes.push(received(level))
  outcomes.push(stateBytes(createHandoverBench(level).state).toString('hex'))
  outcomes.push(losses(level))
  outcomes.push(stateBytes(createFilledRecordBench(level).state).toString('hex'))
  if (!hasPlainSteps) outcomes.push(conversion())
  if (level >= LEVELS.conversions) {
    for (const day of [0, 1, 1, 8, 9]) apply('_sessions', { session: `${day}`, now: day * 86_400_000 })
    outcomes.push([...state.endedSessions], stateBytes(createLineTakeBench().state).toString('hex'))
    outcomes.push(stateBytes(createFinishTakeBench().state).toString('hex'))
  }
  assert.deepEqual([...logs].sort(), [...app.folds.keys()].sort(), 'an event of every kind')
  const reads = ['playlist.list', 'playlist.get', 'profile.get', 'top'].map((name) => {
    const service = app.services.get(name)!
    return service.ack === 'read' && service.read(list, state, 0)
  })
  return [outcomes, reads]
}

/** What a loss does to a leased, a waiting and a delayed job, and to the report of their deaths. */
function losses(level: number): unknown {
  const bench = createBench({}, level)
  const { call, apply, now } = bench
  for (const settings of [{ queue: 'graves' }, { queue: 'a', dead_to: 'graves' }]) call('queue.set', settings)
  const jobs = [0, 0, 900, 0].map((delay_ms) => call('enqueue', { channel: 'a', payload: 0, delay_ms }).n)
  call('queue.take', { queue: 'a' })
  const lost = [{ path: 'publications.jsonl', ranges: [[0, 1]] }]
  const terms = { cut: 1, after: 0, ranks: [1], known: 0, room: 1, piece: 1, eager: true }
  const gaps = [{ log: 'publications', first: jobs[0], last: jobs[2] }]
  apply('cuts', { op: 'cut', now, ...terms, lost })
  apply('cuts', { op: 'built', now, cut: 1, sha256: 'same', loss: { gaps, messages: [] } })
  for (const _ of [1, 2]) call('(damage jobs)', { queue: 'a', jobs })
  assert.equal(bench.state.queues.byName.get('a')!.dead, 3)
  const retried = call('queue.retry', { queue: 'a', jobs: [jobs[1]] }).code
  apply('cuts', { op: 'acknowledge', now, upTo: 100 })
  return [retried, call('queue.take', { queue: 'a', max: 4 }).jobs, stateBytes(bench.state).toString('hex')]
}

/** Which jobs each `take` gets. The files do not name them, so every later version must choose the same. */
function queues(level: number): unknown {
  const bench = createBench({ ready: 6, tail: 100 }, level)
  const taken: unknown[] = []
  bench.call('queue.set', { queue: 'a', attempts: 3 })
  bench.call('queue.set', { queue: 'b', channel: 'a', serial: true })
  for (let i = 0; i < 60; i++) {
    const payload = 'x'.repeat(i % 10 === 0 ? 200_000 : 1)
    bench.call('enqueue', { channel: 'a', payload, key: i % 3 ? null : `k${i % 4}`, delay_ms: i % 7 ? 0 : 9000 })
  }
  for (let i = 0; i < 80; i++) {
    const queue = i % 3 === 0 ? 'b' : 'a'
    const { lease, jobs } = bench.call('queue.take', { queue, max: 1 + (i % 12) })
    const each = (more: object) => jobs.map(({ n }: { n: number }) => ({ n, ...more }))
    const ends = [{ done: each({}) }, { failed: each({ error: 'no' }) }, { done: each({}) }]
    if (jobs.length > 0 && i % 4 < 3) bench.call('queue.finish', { queue, lease, ...ends[i % 4] })
    taken.push(jobs)
    bench.now += 1100 * (i % 9)
  }
  const list = bench.call('queues', {})
  // What a view says of a queue's position, and of a queue that is held back, is no rule.
  for (const view of list.queues) delete view.n
  for (const view of list.queues) if (view.held_by) Object.assign(view, { held_by: undefined, oldest_ms: 0 })
  return [SIZES, LIMITS.leaseBytes, taken, list]
}

/** Which jobs each `take` gets with priorities, a rate, a concurrency and a time limit, and after a purge. */
function priorities(level: number): unknown {
  const bench = createBench({ ready: 4, load: 2, tail: 100 }, level)
  const queue = 'a'
  bench.call('queue.set', { queue, attempts: 0, timeout_ms: 2000, concurrency: 5, rate: { max: 7, per_ms: 1500 } })
  return Array.from({ length: 60 }, (_, i) => {
    const jobs = [0, i % 5, 0].map((priority, index) => ({ payload: i, priority, delay_ms: (i + index) % 4 ? 0 : 900 }))
    bench.call('enqueue', { channel: queue, jobs })
    const { lease, jobs: taken } = bench.call('queue.take', { queue, max: 1 + (i % 4) })
    if (taken.length > 0 && i % 7 > 0)
      bench.call('queue.finish', { queue, lease, done: taken.map(({ n }: { n: number }) => ({ n })) })
    if (i === 40) bench.call('queue.purge', { queue })
    bench.now += i % 3 ? 5 : 700
    return taken
  })
}

/** Who gets a term, which jobs come back when one ends, and what routes and a deleted channel leave. */
function terms(level: number): unknown {
  const bench = createBench({}, level)
  const { call } = bench
  const policy = { keep_ms: 3_600_000, keep_bytes: 1 << 20, deletable: true }
  for (const queue of ['a', 'b']) call('queue.set', { queue, attempts: 4, lease_ms: 3000, ...policy })
  const taken = Array.from({ length: 40 }, (_, i) => {
    const { term } = call('listener.hold', { name: `listener ${(i >> 2) % 2}` })
    call('enqueue', { channel: 'a', jobs: [{ payload: i }], term })
    call('routes.set', { term, channel: i % 2 ? 'b' : null, routes: [{ name: `${i % 7}`, value: i % 3 || null }] })
    if (i % 5 === 0) call('listener.hold', { term, release: i % 15 === 0 })
    bench.now += 900
    return [term, call('queue.take', { queue: 'a', max: 3, term, upto: i % 4 ? null : 5 * i + 1 }).jobs]
  })
  call('queue.delete', { queue: 'b' })
  call('channel.delete', { channel: 'b' })
  return [taken, stateBytes(bench.state).toString('hex')]
}

/** What the events of a listener do if their conditions hold, and if they do not. */
function fences(level: number): unknown {
  const bench = createBench({}, level)
  const { call } = bench
  const queue = 'a'
  let [term, known] = [0, 0]
  return Array.from({ length: 80 }, (_, i) => {
    if (i % 11 === 0) term = call('listener.hold', { name: 'listener' }).term
    call('queue.set', { queue, from: 0, attempts: 0, lease_ms: 1000, timeout_ms: 4000 })
    const made = call('queues', {}).queues[0].n
    const apply = (op: string, fields: object) =>
      bench.apply('queues', { op, queue, now: bench.now, made: i % 13 === 12 ? made - 1 : made, ...fields, term })
    for (const delay_ms of [0, 0, 700]) call('enqueue', { channel: queue, payload: i, delay_ms })
    if (i % 6 === 0) call('listener.hold', { term, watch: made, closing: i % 12 ? ['b'] : [] })
    if (i % 8 === 1) call('queue.take', { queue })
    const { lease, jobs } = call('queue.take', {
      queue,
      term,
      turn: 2 * i,
      known,
      max: 3,
      leave: i % 4,
      peek: i % 3 > 0,
    })
    if (i % 5 > 0) known = lease ?? known
    const codes = [
      i % 2 === 0 && apply('finish', { held: [jobs[0]?.n ?? 1] }),
      apply('take', { max: 1, turn: 2 * i + (i % 7 ? 0 : 1), known }),
    ]
    bench.now += 400 * (i % 5)
    if (i % 9 === 0) codes.push(apply('purge', { ends: [known] }))
    if (i % 3 === 0) codes.push(apply('delete', { known, if_empty: i % 2 === 0, if_unused: i % 2 === 1 }))
    return [jobs, codes, stateBytes(bench.state).toString('hex')]
  })
}

/** Which events of schedules count, and what they leave. */
function schedules(level: number): unknown {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue: 'a' })
  return Array.from({ length: 30 }, (_, i) => {
    const changes = { payload: i >> 2, every_ms: i < 20 ? 1000 : 3000, paused: i % 9 === 4 }
    if (i % 2 === 0) bench.call('schedule.set', { schedule: 's', channel: 'a', ...changes })
    bench.call('(read clock)', { channel: 'a' })
    bench.call('(fire)', { schedule: 's', channel: 'a', ranks: [1] })
    bench.now += 400 * (i % 7)
    const list = bench.call('schedules', {})
    // What a view says of a problem is no rule.
    for (const view of list.schedules) delete view.problem
    return list
  })
}

/** Who may change a schedule, when it waits for its jobs, and where it goes when the clocks jump. */
function ownedSchedules(level: number): unknown {
  const bench = createBench({}, level)
  const { call, state } = bench
  call('queue.set', { queue: 'a', limit: 6 })
  return Array.from({ length: 60 }, (_, i) => {
    state.queues.schedules.standingOf = () => (i % 7 ? 'allowed' : 'removed')
    const settings = { schedule: 's', channel: 'a', payload: 1, every_ms: 1000, overlap: i % 20 < 12 }
    const { code } = call('schedule.set', settings, { key: `k${i % 3}`, rights: NO_RIGHTS })
    call('(read clock)', { channel: 'a' })
    for (const service of ['(rewind)', '(fire)']) call(service, { schedule: 's', channel: 'a', ranks: [1] })
    if (i % 6 === 0) call('queue.purge', { queue: 'a' })
    bench.now += i % 9 ? 1000 : i % 2 ? -1e6 : 1e6
    return [code, stateBytes(state).toString('hex')]
  })
}

/** The lines of steps, and what a retry and a drop of their parent do to them. */
function links(level: number): unknown {
  const { call, lines, parent, state } = createLinkedBench(level)
  return ['queue.retry', 'queue.drop'].map((service) => {
    call(service, { queue: 'parents', jobs: [parent.n] })
    return [lines, stateBytes(state).toString('hex')]
  })
}

/** The lines of parents that die of a step, and what the retry of another step and of that one does to them. */
function revivals(level: number): unknown {
  const { first, second, killParents, retry, lines, state } = createRevivalBench(level)
  killParents()
  return [second, first].map((step) => {
    retry(step)
    return [lines, stateBytes(state).toString('hex')]
  })
}

/** What a done parent drops, the retry of a revived parent, longer policies, and the channels of deleted queues. */
function received(level: number): unknown {
  const { lines, state } = createReceivedBench(level)
  return [lines, stateBytes(state).toString('hex')]
}

/** The event of a conversion, and the records that it makes. */
function conversion(): unknown {
  const { bench, state } = createConvertedBench()
  return [bench.lines, stateBytes(state).toString('hex')]
}

/** Which jobs a busy worker gets after leases have run out. */
function suspects(level: number): unknown {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue: 'a', attempts: 2, lease_ms: 1000, backoff_ms: 0 })
  for (let i = 0; i < 6; i++) bench.call('enqueue', { channel: 'a', payload: i })
  return Array.from({ length: 12 }, (_, i) => {
    bench.now += 700
    return bench.call('queue.take', { queue: 'a', max: 2, busy: i % 3 > 0 })
  })
}

/** How many messages a queue loads, by the number of jobs that other queues have in memory. */
function jobsInMemory(level: number): unknown {
  return [99_500, 149_500, 219_500, 239_500].map((entries) => {
    const { call, apply, state } = createBench({}, level)
    state.queues.entries = entries
    for (let i = 0; i < 50; i++) call('queue.set', { queue: `q${i}` })
    for (let i = 0; i < 1200; i++) apply('publications', { channel: 'q0', payload: i })
    const { jobs, channel } = state.queues.byName.get('q0')!
    return [jobs.size, channel.tail.length - channel.skip, state.queues.sizes.entries]
  })
}

/** The state after policies, erasures and a compaction. All servers must make the same snapshot of it. */
function erasures(level: number): unknown {
  const { call, cut, state } = createBench({ ready: 4, tail: 3 }, level)
  for (const user of ['ana', 'Zoé']) call('login', { user })
  for (const queue of ['a', 'b']) call('queue.set', { queue, keep_ms: 3_600_000 })
  const add = (i: number) =>
    call('enqueue', { channel: i % 5 ? 'a' : 'b', payload: i, key: `k${i % 7}`, dedupe: `${i}` })
  const jobs = Array.from({ length: 20 }, (_, i) => add(i).n)
  call('(keep)', { default: true, bytes: 1000 })
  for (const subject of [{ message: jobs[2] }, { key: 'k4', channel: 'a' }, { channel: 'b' }, { user: 'Zoé' }])
    call('(erase)', { kind: Object.keys(subject)[0], ...subject })
  for (let now = 0; now < 200; now++) call('(backup)', { digest: `${now}`, replaces: `${now - (now % 3)}`, now })
  cut()
  return stateBytes(state).toString('hex')
}
