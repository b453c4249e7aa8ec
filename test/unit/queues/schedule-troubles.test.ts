/** Schedules with other runtimes, wrong clocks, missing workers and limited keys. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { hiddenBy } from '../../../src/protocol/erasure.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { lineageBelow } from '../../../src/protocol/lineage.ts'
import { type Caller, NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { createFiring } from '../../../src/services/queues/schedules/firing.ts'
import type { Standing } from '../../../src/services/queues/schedules/state.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { checkRights } from '../../../src/services/rights.ts'
import { app, createBench, START } from './harness.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/schedules-level-12.bin')
const [HOUR, DAY] = [3_600_000, 86_400_000]
/** START is a Friday at 08:00 UTC. */
const DAILY = { every_ms: null, cron: '0 9 * * *' }

/** One server with the queue `q`. All times count from START. */
function setUp(level: number = NEWEST_LEVEL, sizes: Partial<Sizes> = {}) {
  const bench = createBench(sizes, level)
  const { call, state } = bench
  const [warnings, ranks, asked] = [[] as string[], [1], [] as (() => void)[]]
  const standings = new Map<string | undefined, Standing>()
  state.queues.schedules.standingOf = ({ key }) => standings.get(key) ?? 'allowed'
  const look = createFiring({
    rank: 1,
    state,
    ranks: () => ranks,
    warn: (_, { reason }) => warnings.push(reason),
    ask: (service, data, then) => asked.push(() => call(service, data), then),
  })
  let monotonic = 0
  /** Lets the clock show these times in turn. @returns `due` and `missed` of the new jobs */
  const at = (...times: number[]): number[][] => {
    const { length } = bench.lines
    for (const time of times.flatMap((one) => Array(6).fill(one))) {
      bench.now = START + time
      look(bench.now, 1000 * ++monotonic)
      for (const action of asked.splice(0)) action()
    }
    const metas = bench.lines.slice(length).flatMap((line) => JSON.parse(line).meta ?? [])
    return metas.map(({ due, missed }) => [due - START, missed])
  }
  const set = (more: Data = {}, caller?: Caller) =>
    call('schedule.set', { schedule: 's', channel: 'q', payload: 1, every_ms: 1000, ...more }, caller)
  /** Sets a schedule as another release or runtime has accepted it. */
  const store = (timing: Data) =>
    bench.apply('queues', { op: 'schedule', now: START, schedule: 's', channel: 'q', json: '1', ...timing })
  const work = (end: 'done' | 'failed'): void => {
    const { lease, jobs } = call('queue.take', { queue: 'q' })
    call('queue.finish', { queue: 'q', lease, [end]: [{ n: jobs[0].n, ...(end === 'failed' && { error: 'no' }) }] })
  }
  call('queue.set', { queue: 'q', attempts: 1 })
  return { ...bench, at, set, store, work, warnings, ranks, standings, view: () => call('schedules', {}).schedules[0] }
}

const seconds = (count: number): number[] => Array.from({ length: count + 1 }, (_, second) => 1000 * second)

test('zones and expressions that would be misread are refused', () => {
  const { set } = setUp()
  for (const timezone of ['BST', 'ast', 'ART', 'NST', 'GMT+3'])
    assert.match(String(set({ ...DAILY, timezone }).description), /must be an IANA name/, timezone)
  for (const cron of ['0 12 * * ? *', '0 12 ? * 2 *'])
    assert.match(String(set({ ...DAILY, cron }).description), /EventBridge/, cron)
})

test('zones and expressions with several meanings are refused, and their plain forms accepted', () => {
  const { set } = setUp()
  const outcome = (timing: Data): unknown[] => {
    const { times, problem, code } = set({ ...DAILY, ...timing })
    return [times?.length, code ?? problem]
  }
  for (const timezone of ['JST', 'IST', 'PST', 'EST', 'mst'])
    assert.deepEqual(outcome({ timezone }), [undefined, 'bad_request'], timezone)
  assert.match(set({ ...DAILY, cron: '0 0 9 ? * 1-5', timezone: 'JST' }).description, /abbreviation.*Quartz/)
  // Only some versions of Node.js know these.
  for (const timezone of ['-03:00', '+0530', 'SystemV/EST5'])
    assert.match(String(set({ ...DAILY, timezone }).description), /or an offset|Node.js knows/, timezone)
  for (const cron of [
    '0 0 9 ? ? *',
    '0 30 9 * ? *',
    '0 0 0 * ? *',
    '? 9 * * *',
    '0 0 9 ? * 2-6',
    '0 0 9 ? * 6#3',
    '0 0 9 ? * 6L *',
    '0 9 */1 * 1',
    '0 9 1-7 * */7',
    ' 0 0\t9 */2 * MON',
  ])
    assert.deepEqual(outcome({ cron }), [undefined, 'bad_request'], cron)
  for (const timezone of ['utc', 'CET', 'GB', 'US/Eastern', 'Asia/Kolkata', 'Etc/GMT+3', 'EST5EDT'])
    assert.deepEqual(outcome({ timezone }), [3, undefined], timezone)
  for (const cron of ['0 0 9 ? * FRI#3', '0 0 9 15 * ?', '0 9 */2 * *', '0 9 */2 * +1', '0 9 1-31/2 * 1', '@weekly'])
    assert.deepEqual(outcome({ cron }), [3, undefined], cron)
})

test('a stored schedule that is ambiguous fires, says so, and can be set again and paused from its listing', () => {
  const { store, set, at, view, call } = setUp()
  store({ cron: '0 15 * * *', timezone: 'BST' })
  assert.equal(set({ ...DAILY, cron: '0 15 * * *', timezone: 'BST' }).status, 'OK')
  assert.deepEqual([at(0, HOUR), view().problem?.reason], [[[HOUR, 0]], 'ambiguous'])
  const { next, last, job, ...settings } = view()
  assert.equal(call('schedule.set', { ...settings, paused: true }).status, 'OK')
})

test('setting a schedule gives its next three times', () => {
  const { set, at } = setUp()
  const weekdays = { ...DAILY, cron: '0 0 9 ? * MON-FRI' }
  const on = (...days: number[]) => days.map((day) => START + HOUR + day * DAY)
  assert.deepEqual(set(weekdays).times, on(0, 3, 4))
  at(0, HOUR)
  assert.deepEqual([set(weekdays).times, set({ paused: true }).times], [on(3, 4, 5), []])
  assert.deepEqual(set({ ...DAILY, cron: '0 0 9 16 1 * 2027', paused: false }).times, on(1))
})

for (const timing of [{ cron: '* * * * *', timezone: 'Mars/Olympus' }, { cron: 'H * * * *' }])
  test(`a server that cannot read ${JSON.stringify(timing)} warns once, reads its clock and fires the others`, () => {
    const { store, set, at, view, warnings, lines } = setUp()
    store(timing)
    at(0)
    assert.match(lines.at(-1)!, /"op":"clock"/)
    set({ schedule: 't' })
    assert.deepEqual([at(0, 1000), view().problem.reason, warnings], [[[1000, 0]], 'unreadable', ['unreadable']])
    assert.equal(set({ ...timing, every_ms: null, paused: true }).status, 'OK')
  })

for (const [cron, local, next] of [
  ['0 19 * * *', undefined, DAY + 2 * HOUR],
  ['0 18,19 * * *', START + 11 * HOUR, DAY + HOUR],
  ['* * * * *', START + 11 * HOUR, HOUR + 60_000],
] as const)
  test(`"${cron}" goes on rightly from a time that other time zone data placed an hour earlier`, () => {
    const { store, apply, lines, at, view } = setUp()
    store({ cron, timezone: 'Asia/Tokyo' })
    apply('queues', {
      op: 'fire',
      now: START,
      schedule: 's',
      channel: 'q',
      follows: lines.length,
      next: START + HOUR,
      local,
    })
    assert.deepEqual([at(HOUR), view().next - START], [[[HOUR, 0]], next])
  })

for (const level of [9, NEWEST_LEVEL]) {
  test(`a schedule goes on after its clock was 400 days ahead at level ${level}`, () => {
    const { set, at, state, warnings } = setUp(level)
    set()
    at(0, 1000, 400 * DAY, 400 * DAY + 1000)
    state.level = NEWEST_LEVEL
    assert.deepEqual(at(9000, 10_000), [[10_000, 0]])
    assert.ok(warnings.includes('clock'))
  })

  test(`a daily job that a wrong clock added early at level ${level} is not added again`, () => {
    const { set, at, state } = setUp(level)
    set(DAILY)
    assert.deepEqual(at(0, 400 * DAY), [[HOUR, 399]])
    state.level = NEWEST_LEVEL
    assert.deepEqual(at(9000, HOUR, DAY + HOUR), [[DAY + HOUR, 0]])
  })

  test(`a start with a clock that is years behind adds no job to a schedule of level ${level}`, () => {
    const { set, at, state } = setUp(level)
    set(DAILY)
    at(0, HOUR)
    state.level = NEWEST_LEVEL
    assert.deepEqual(at(-9000 * DAY, 2 * HOUR, DAY + HOUR), [[DAY + HOUR, 0]])
  })
}

test('a schedule that was set under a wrong clock comes back, but only with a majority', () => {
  const { set, at, ranks, view } = setUp()
  at(400 * DAY)
  set(DAILY)
  at(400 * DAY)
  ranks.push(2, 3)
  assert.deepEqual([at(0), view().next - START, view().problem?.reason], [[], 400 * DAY + HOUR, 'clock'])
  ranks.length = 1
  assert.deepEqual([at(0, HOUR), view().problem], [[[HOUR, 0]], undefined])
})

test('clocks that go back some hours repeat no time, unless the schedule is paused and resumed', () => {
  const { set, at, view } = setUp()
  const hours = (...list: number[]) => at(...list.map((hour) => hour * HOUR)).map(([due]) => due! / HOUR)
  set({ every_ms: HOUR })
  assert.deepEqual(hours(0, 1, 2, -2, -1, 0, 1, 2, 3, 4), [1, 2, -1, 3, 4])
  assert.deepEqual([hours(1, 2), view().problem.reason], [[], 'clock'])
  for (const paused of [true, false]) set({ every_ms: HOUR, paused })
  assert.deepEqual(hours(2, 3), [3])
})

test('without overlap, a schedule waits for its last job, makes no events meanwhile, and outlives a dead one', () => {
  const { set, at, work, view, lines } = setUp()
  set({ overlap: false })
  assert.deepEqual(at(0, 1000), [[1000, 0]])
  const { length } = lines
  assert.deepEqual([at(2000, 3000), lines.length, view().problem.reason], [[], length, 'overlap'])
  work('failed')
  assert.deepEqual([at(4000), view().problem], [[[2000, 2]], undefined])
  work('done')
  assert.deepEqual(at(5000), [[5000, 0]])
})

test('behind a backlog, a job that is not loaded counts as open, and an urgent one that is done does not', () => {
  for (const priority of [0, 5]) {
    const { set, at, work, call } = setUp(NEWEST_LEVEL, { ready: 2, load: 2 })
    for (let payload = 0; payload < 9; payload++) call('enqueue', { channel: 'q', payload })
    set({ overlap: false, priority })
    at(0, 1000)
    work('done')
    assert.deepEqual(at(2000), priority > 0 ? [[2000, 0]] : [])
  }
})

test('a dead job with a key is named, and at most 1,000 jobs pile up behind it', () => {
  const { set, at, work, view, call } = setUp()
  set({ key: 'k' })
  at(0, 1000)
  const { job } = view()
  work('failed')
  assert.equal(at(...seconds(1010).slice(2)).length, 1000)
  assert.equal(view().problem.description, `dead job ${job} of queue "q" holds back its jobs`)
  call('queue.purge', { queue: 'q' })
  assert.deepEqual(at(1_010_000), [[1_002_000, 8]])
})

test("without a worker, each time adds a job and the schedule says so, but it leaves room in a queue's limit", () => {
  for (const [limit, jobs] of [
    [0, 20],
    [10, 5],
  ]) {
    const { set, at, view, call } = setUp()
    call('queue.set', { queue: 'q', limit })
    set()
    assert.deepEqual([at(...seconds(20)).length, view().problem?.reason], [jobs, 'backlog'])
    assert.equal(call('enqueue', { channel: 'q', payload: 1 }).status, 'OK')
  }
})

test('a schedule says that it is late, or has no queue', () => {
  const { set, at, view, ranks, call } = setUp()
  set()
  ranks.push(2, 3)
  at(HOUR)
  assert.equal(view().problem?.reason, 'late')
  call('queue.delete', { queue: 'q' })
  assert.equal(view().problem.reason, 'no_queue')
})

const keyOf = (publicKey: string, manage: string[] = []): Caller => ({
  key: 'web',
  publicKey,
  rights: { ...NO_RIGHTS, send: ['q'], manage },
})

test("a key that may only send cannot replace, resume or delete another's schedule, even under the same name", () => {
  for (const first of [undefined, keyOf('aa')]) {
    const { set, call, view } = setUp()
    set({ paused: true }, first)
    const other = keyOf('bb')
    const replies = [
      set({ payload: 2 }, other),
      set({ paused: false }, other),
      call('schedule.delete', { schedule: 's' }, other),
    ]
    assert.deepEqual(
      replies.map(({ reason }) => reason),
      Array(3).fill('no_right'),
    )
    assert.deepEqual([set({}, other).status, view().owner?.key], ['OK', first?.publicKey])
    assert.deepEqual([set({ payload: 2 }, keyOf('cc', ['q'])).status, view().owner.key], ['OK', 'cc'])
  }
})

test("a schedule stops with its key's right, and goes on when that returns or another key takes it over", () => {
  const { set, at, view, standings } = setUp()
  set({}, keyOf('aa'))
  for (const paused of [true, false]) set({ paused })
  standings.set('aa', 'denied')
  assert.deepEqual([at(0, 1000), view().problem?.reason], [[], 'no_right'])
  standings.clear()
  assert.deepEqual(at(2000), [[1000, 1]])
  standings.set('aa', 'unknown')
  assert.equal(set({ payload: 2 }, keyOf('bb')).reason, 'no_right')
  standings.set('aa', 'removed')
  set({}, keyOf('bb'))
  assert.deepEqual([at(3000), view().owner.key], [[[3000, 0]], 'bb'])
})

test('a stored schedule without an owner belongs to the first key that sets it again', () => {
  const writer = setUp()
  writer.set()
  const { clock, origin, seq, id, time, by, ...stored } = JSON.parse(writer.lines.at(-1)!)
  const { set, view, apply } = setUp()
  assert.equal(apply('queues', stored), null)
  assert.deepEqual([view().owner, set({}, keyOf('aa')).status, view().owner?.key], [undefined, 'OK', 'aa'])
})

test('payloads count in bytes, and stored ones above the limit can still be set again', () => {
  const large = (index: number) => ({ schedule: `s${index}`, payload: '語'.repeat(86_000) })
  const [fresh, old] = [setUp(), setUp(11)]
  const accepted = [fresh, old].map(
    ({ set }) => seconds(39).filter((index) => set(large(index)).status === 'OK').length,
  )
  old.state.level = NEWEST_LEVEL
  assert.deepEqual([accepted, old.set(large(0)).status, old.set(large(1)).code], [[32, 40], 'OK', 'too_large'])
})

test('an erased schedule is gone at once, and its name is closed until the compaction', () => {
  const { set, call, view, cut } = setUp()
  const subject = { kind: 'schedule', schedule: 's' }
  set()
  call('(erase)', subject)
  assert.deepEqual([view(), set().code], [undefined, 'unavailable'])
  cut()
  assert.equal(set().status, 'OK')
})

test('a stored schedule with an owner, a last job and a place that it has left is read, and written alike', () => {
  const { set, at, state } = setUp(12)
  set({ ...DAILY, timezone: 'Asia/Tokyo', overlap: false }, keyOf('aa'))
  at(0, 400 * DAY, 0)
  const bytes = Buffer.concat(encodeQueues(state.queues))
  assert.deepEqual(bytes, readFileSync(FIXTURE))
  assert.deepEqual(readQueues([readFileSync(FIXTURE)]).schedules.byId, state.queues.schedules.byId)
})

/** The queues `q` and `r` each have a schedule `s`. */
function withNamesakes(level: number = NEWEST_LEVEL) {
  const bench = setUp(level)
  bench.call('queue.set', { queue: 'r' })
  bench.set({ channel: 'r', every_ms: 2000 }, keyOf('bb'))
  const listed = (): string[] => bench.call('schedules', {}).schedules.map(({ channel }: Data) => channel)
  return { ...bench, listed, second: bench.set({}, keyOf('aa')) }
}

test('from level 16 on, schedules with one name have their own times, jobs and owners', () => {
  const { at, call, lines } = withNamesakes()
  assert.equal(at(0, 1000, 2000).length, 3)
  const seen = call('schedules', {}).schedules.map(
    ({ job, owner }: { job: number; owner: Data }) => `${JSON.parse(lines[job - 1]!).channel} ${owner.key}`,
  )
  assert.deepEqual(seen, ['q aa', 'r bb'])
  const old = withNamesakes(15)
  old.apply('publications', { channel: 'q', schedule: 's', payload: 1 })
  assert.deepEqual([old.second.code, old.view().job], ['already_exists', old.lines.length])
})

test('a name alone deletes a schedule only if the key may send to no other with that name', () => {
  const { call, state, listed } = withNamesakes()
  const remove = (...send: string[]) => {
    const caller = { ...keyOf('aa'), rights: { ...NO_RIGHTS, send } }
    const asked = { service: 'schedule.delete', data: { schedule: 's' } }
    return checkRights(app, caller, asked, state) ?? call(asked.service, asked.data, caller)
  }
  for (const { description } of [call('schedule.delete', { schedule: 's' }), remove('*')])
    assert.equal(description, 'schedule "s" exists for 2 channels ("q", "r"); name the channel too')
  assert.deepEqual(
    [remove().reason, remove('q').status, remove('q').reason, listed()],
    ['no_right', 'OK', 'no_right', ['r']],
  )
  assert.deepEqual([call('schedule.delete', { schedule: 's' }).status, listed()], ['OK', []])
})

test('a page may end between schedules with one name, and a name still works as a cursor', () => {
  const { call, set } = withNamesakes()
  for (const schedule of ['a', 's ']) set({ schedule })
  let after: string | null = null
  const pages = [1, 2, 3, 4].map(() => {
    const { schedules, next } = call('schedules', { limit: 1, after })
    after = next
    return [schedules[0].schedule + schedules[0].channel, next]
  })
  assert.deepEqual(pages.flat(), ['aq', 'a', 'sq', 's\nq', 'sr', 's', 's q', null])
  for (const after of [1, '', 's\n', 's\nq\nr']) assert.match(call('schedules', { after }).description, /^after/)
})

test("the erasure of one channel's schedule leaves its namesake, and that one's steps on the same channel", () => {
  const { call, set, state, listed } = withNamesakes()
  const subject = { kind: 'schedule', schedule: 's', channel: 'q' }
  const hidden = (channel: string): boolean[] => {
    const first = lineageBelow({ n: 1, channel, key: 0, schedule: 's' })
    const step = { channel: 'q', lineage: lineageBelow({ n: 2, channel: 'q', key: 0, lineage: first }) }
    return [{ channel, schedule: 's' }, step].map((line) => hiddenBy(CATALOG, state.storage)!('publications', 3, line))
  }
  call('(erase)', subject)
  assert.deepEqual([listed(), set().code, set({ channel: 'r' }).status], [['r'], 'unavailable', 'OK'])
  assert.deepEqual([...hidden('q'), ...hidden('r')], [true, true, false, false])
  call('(erase)', { kind: 'schedule', schedule: 's' })
  assert.deepEqual([listed(), hidden('r')], [[], [true, true]])
})

for (const until of ['taken', 'closed'])
  test(`a schedule waits without events until its job is ${until}, says why, and loses no time`, () => {
    const { set, at, work, view, lines, call } = setUp()
    set()
    set({ dedupe_until: until })
    at(0, 1000)
    const [{ length }, { next, last, job, ...settings }] = [lines, view()]
    assert.deepEqual([at(2000, 3000), lines.length], [[], length])
    call('schedule.set', settings)
    assert.deepEqual(view().problem, {
      reason: 'dedupe',
      description: `it waits, because job ${job} holds the name "s"`,
    })
    work('failed')
    if (until === 'closed') {
      assert.deepEqual([at(4000), view().problem.reason], [[], 'dead_job'])
      call('queue.drop', { queue: 'q', jobs: [job] })
    }
    assert.deepEqual([at(4000), view().problem], [[[2000, 2]], undefined])
    call('queue.delete', { queue: 'q' })
    assert.deepEqual([at(5000), view().problem.reason], [[], 'no_queue'])
  })

test('if another job takes the name just after a fire, the next job counts its times, also from a stored state', () => {
  const { set, at, apply, call, work, state } = withNamesakes(16)
  const naming = { dedupe: 'd', dedupe_until: 'closed' }
  const fire = (missed: number, next: number) => {
    const follows = state.queues.schedules.byId.get('s\nq')!.n
    return apply('queues', { op: 'fire', now: START, schedule: 's', channel: 'q', follows, missed, next: START + next })
  }
  set({ channel: 'r', paused: true })
  set(naming)
  at(0)
  fire(1, 3000)
  call('enqueue', { channel: 'q', payload: 0, ...naming })
  assert.equal(apply('publications', { channel: 'q', ...naming, schedule: 's', payload: 1 }), 'already_exists')
  assert.equal(fire(0, 4000), 'full')
  work('done')
  const [bytes, file] = [Buffer.concat(encodeQueues(state.queues)), FIXTURE.replace('12.bin', '16.bin')]
  assert.deepEqual(bytes, readFileSync(file))
  state.queues.schedules = readQueues([readFileSync(file)]).schedules
  set({ ...naming, payload: 2 })
  assert.deepEqual(at(4000), [[1000, 3]])
  work('done')
  assert.deepEqual(at(5000), [[5000, 0]])
})

test('a message that is stored just after the last queue has gone counts its times, and no later job does', () => {
  const { set, at, apply, call, state } = setUp()
  const naming = { schedule: 's', channel: 'q', dedupe: 'd', dedupe_until: 'closed' }
  set(naming)
  at(0)
  const follows = state.queues.schedules.byId.get('s\nq')!.n
  apply('queues', { op: 'fire', now: START, schedule: 's', channel: 'q', follows, missed: 0, next: START + 2000 })
  call('queue.delete', { queue: 'q' })
  assert.equal(apply('publications', { ...naming, payload: 1 }), null)
  call('queue.set', { queue: 'q', from: 'last' })
  assert.deepEqual(at(2000), [[2000, 0]])
})

test("with per_key, a dead job holds back none of a schedule's jobs, and at most 1,000 pile up", () => {
  const { set, at, work, view, call } = setUp()
  call('queue.set', { queue: 'q', per_key: 1 })
  set({ key: 'k' })
  at(0, 1000, 2000)
  work('failed')
  assert.equal(view().problem, undefined)
  work('done')
  assert.deepEqual([at(...seconds(1010).slice(3)).length, view().problem.reason], [1000, 'backlog'])
})
