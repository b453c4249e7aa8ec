import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { createApplication, NO_HOST } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { applyClock } from '../../../src/services/queues/schedules/fire.ts'
import { createFiring } from '../../../src/services/queues/schedules/firing.ts'
import { nextTime, type Timing, timesAfter, whyNoTimes } from '../../../src/services/queues/schedules/times.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench, START } from './harness.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/schedules-level-9.bin')

function timesOf(cron: string, timezone: string, from: string, length: number): string[] {
  let time = Date.parse(from)
  return Array.from({ length }, () => {
    time = nextTime({ cron, timezone }, time)!.time
    return new Date(time).toISOString().slice(0, 16)
  })
}

test('a local time that the clocks skip fires once, when they have jumped', () => {
  assert.deepEqual(timesOf('30 2 * * *', 'America/New_York', '2027-03-13T00:00Z', 3), [
    '2027-03-13T07:30',
    '2027-03-14T07:00',
    '2027-03-15T06:30',
  ])
  assert.deepEqual(timesOf('30 2 * * *', 'Europe/Berlin', '2027-03-27T00:00Z', 3), [
    '2027-03-27T01:30',
    '2027-03-28T01:00',
    '2027-03-29T00:30',
  ])
  assert.deepEqual(timesOf('*/30 * * * *', 'Europe/Berlin', '2027-03-28T00:10Z', 3), [
    '2027-03-28T00:30',
    '2027-03-28T01:00',
    '2027-03-28T01:30',
  ])
  assert.deepEqual(timesOf('15 2 * * *', 'Australia/Lord_Howe', '2027-10-02T00:00Z', 2), [
    '2027-10-02T15:30',
    '2027-10-03T15:15',
  ])
})

test('a local time that occurs twice fires once', () => {
  assert.deepEqual(timesOf('30 1 * * *', 'America/New_York', '2027-11-06T00:00Z', 3), [
    '2027-11-06T05:30',
    '2027-11-07T05:30',
    '2027-11-08T06:30',
  ])
  assert.deepEqual(timesOf('30 2 * * *', 'Europe/Berlin', '2027-10-30T00:00Z', 3), [
    '2027-10-30T00:30',
    '2027-10-31T00:30',
    '2027-11-01T01:30',
  ])
  assert.deepEqual(timesOf('30 2 * * *', 'Europe/Berlin', '2027-10-31T01:10Z', 1), ['2027-11-01T01:30'])
})

test('29 February comes in leap years only', () => {
  assert.deepEqual(timesOf('0 0 29 2 *', 'Asia/Kolkata', '2092-01-01T00:00Z', 3), [
    '2092-02-28T18:30',
    '2096-02-28T18:30',
    '2104-02-28T18:30',
  ])
})

test('an expression that is invalid or never matches is refused with the reason', () => {
  const cases = [
    ['0 0 31 2 *', 'UTC', /matches no time in the future/],
    ['61 * * * *', 'UTC', /is invalid: .*minute/],
    ['', 'UTC', /is invalid/],
    ['2030-01-01T00:00', 'UTC', /must be an expression/],
    ['@daily', 'Mars/Olympus', /timezone: must be an IANA name/],
  ] as const
  for (const [cron, timezone, why] of cases) assert.match(String(whyNoTimes(cron, timezone, START)), why)
  assert.equal(whyNoTimes('@daily', 'america/sao_paulo', START), null)
})

test('missed times are counted, those of an expression up to a limit', () => {
  const hourly = { cron: '0 * * * *', timezone: 'Europe/Berlin' }
  const HOUR = 3_600_000
  const upTo = (timing: Timing, now: number) => {
    const { missed, next } = timesAfter(timing, { time: START }, now)
    return { missed, next: next?.time }
  }
  assert.deepEqual(upTo(hourly, START + HOUR - 1), { missed: 0, next: START + HOUR })
  assert.deepEqual(upTo(hourly, START + 5 * HOUR), { missed: 5, next: START + 6 * HOUR })
  assert.deepEqual(upTo(hourly, START + 2000 * HOUR), { missed: 1000, next: START + 2001 * HOUR })
  assert.deepEqual(upTo({ every_ms: 1000 }, START + HOUR), { missed: 3600, next: START + HOUR + 1000 })
})

function withSchedule(level = NEWEST_LEVEL) {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue: 'q' })
  const set = (more = {}) =>
    bench.call('schedule.set', { schedule: 's', channel: 'q', payload: 1, every_ms: 1000, ...more })
  /** Lets ranks 1, 2 … read these clocks, and tries to fire. @returns the meta of the job, if there is one */
  const fire = (...clocks: number[]) => {
    for (const [index, ms] of clocks.entries()) {
      bench.apply('publications', {})
      applyClock({ n: bench.lines.length, rank: index + 1, now: START + ms, body: {} }, bench.state)
    }
    bench.call('(fire)', { schedule: 's', channel: 'q', ranks: [1, 2, 3] })
    return JSON.parse(bench.lines.at(-1)!).meta
  }
  const next = () => bench.call('schedules', {}).schedules[0].next
  set()
  fire(0, 0)
  return { bench, set, fire, next }
}

test('a clock that is far ahead uses up no times, also when another one is far ahead later', () => {
  const { bench, set, fire, next } = withSchedule()
  assert.deepEqual([fire(9e6), fire(9e6, 999), next()], [undefined, undefined, START + 1000])
  assert.deepEqual([fire(9e6, 3500), next()], [{ schedule: 's', due: START + 1000, missed: 2 }, START + 4000])
  applyClock({ n: bench.lines.length + 1, rank: 3, now: START + 9e6, body: {} }, bench.state)
  assert.deepEqual(bench.call('(fire)', { schedule: 's', channel: 'q', ranks: [1, 2, 3] }), {})
  bench.now += 9e6
  set({ every_ms: 5000 })
  fire(9e6, 4000)
  assert.equal(next(), START + 5000)
})

test('setting a schedule again keeps its next time and its pause, and a pause gives no job afterwards', () => {
  const { bench, set, fire, next } = withSchedule()
  bench.now += 5000
  set()
  set({ payload: 2 })
  assert.deepEqual([next(), fire(5000, 5000).missed], [START + 1000, 4])
  assert.match(bench.lines.at(-1)!, /"payload":2}/)
  set({ paused: true })
  set()
  assert.deepEqual([next(), fire(9000, 9000)], [null, undefined])
  bench.now += 5000
  set({ paused: false })
  assert.deepEqual([fire(10_000, 10_000), next()], [undefined, START + 11_000])
})

test('a time that has fired does not come again when a server that is behind changes the schedule', () => {
  const { set, fire, next } = withSchedule()
  fire(1000, 1000)
  set({ every_ms: null, cron: '* * * * * *' })
  fire(1500, 1500)
  assert.equal(next(), START + 2000)
})

test('a schedule whose queue is gone can be paused, and names no older job as its last', () => {
  const { bench, set, fire } = withSchedule()
  fire(1000, 1000)
  bench.call('queue.delete', { queue: 'q' })
  fire(2000, 2000)
  assert.deepEqual([set({ paused: true }).status, bench.call('schedules', {}).schedules[0].job], ['OK', null])
})

test('a server fires only when those before it have fired nothing for their turns', () => {
  const { bench } = withSchedule()
  const { schedules } = bench.state.queues
  for (const rank of [2, 1]) applyClock({ n: 100 - rank, rank, now: START + 1000, body: {} }, bench.state)
  const firing = new Set<number>()
  const looks = [1, 2, 3].map((rank) =>
    createFiring({ rank, state: bench.state, warn() {}, ranks: () => [1, 2, 3], ask: () => firing.add(rank) }),
  )
  const at = (ms: number) => {
    for (const look of looks) look(START + 1000, ms)
    return [...firing]
  }
  assert.deepEqual(at(0), [2])
  schedules.fired.set(2, 1)
  assert.deepEqual([at(600), at(1200), at(1300), at(2000)], [[2], [2], [2, 1], [2, 1, 3]])
})

test('a fire that was made before a change, or before another fire, has no effect', () => {
  const { bench, set, fire } = withSchedule()
  fire(1000, 1000)
  const { op, now, schedule, channel, follows, due, next } = JSON.parse(bench.lines.at(-2)!)
  const again = (more = {}) => bench.apply('queues', { op, now, schedule, channel, follows, due, next, ...more })
  assert.equal(again(), 'already_exists')
  const current = { follows: bench.state.queues.schedules.byId.get('s\nq')!.n, next: next + 1000 }
  set({ payload: 2 })
  assert.equal(again(current), 'already_exists')
})

test('wrong schedules, and one too many, are refused', () => {
  const { bench, set } = withSchedule()
  bench.call('queue.set', { queue: 'other' })
  const cases: [object, RegExp][] = [
    [{ every_ms: 999 }, /every_ms: must be at least 1000/],
    [{ cron: '* * * * *' }, /give either cron or every_ms/],
    [{ timezone: 'UTC' }, /a timezone needs cron/],
    [{ every: 5 }, /unknown field "every"/],
    [{ key: 'k', priority: 1 }, /cannot have a priority/],
    [{ dedupe: 'd' }, /dedupe needs dedupe_until/],
    [{ dedupe_until: 'done' }, /must be one of taken, closed/],
    [{ schedule: 'new', channel: 'none' }, /has no queue/],
  ]
  for (const [more, why] of cases) assert.match(set(more).description, why)
  assert.equal(bench.call('schedule.delete', { schedule: 's', channel: 'other' }).code, 'not_found')
  const large = Array.from({ length: 33 }, (_, i) => set({ schedule: `s${i}`, payload: 'x'.repeat(260_000) }).code)
  assert.deepEqual(large.slice(-2), [undefined, 'too_large'])
  for (let i = 33; i < LIMITS.schedules; i++) assert.equal(set({ schedule: `t${i}` }).status, 'OK')
  assert.deepEqual([set({ schedule: 'last' }).code, set({ payload: 2 }).status], ['too_large', 'OK'])
})

test('a stored state with schedules is read, and written alike', () => {
  const { bench, set, fire } = withSchedule(9)
  set({ schedule: 'night', every_ms: null, cron: '0 7 * * *', timezone: 'Europe/Berlin', key: 'k', paused: true })
  fire(1000, 1000)
  const listed = bench.call('schedules', {})
  bench.state.queues = readQueues([readFileSync(FIXTURE)])
  assert.deepEqual(Buffer.concat(encodeQueues(bench.state.queues)), readFileSync(FIXTURE))
  assert.deepEqual([bench.call('schedules', {}), fire(2000, 2000).due], [listed, START + 2000])
})

test('a plug-in with the name of a newer service replaces only that', () => {
  const plugin = ({ z, statelessService }: Kit) => ({
    services: [
      statelessService({ name: 'schedules', summary: 'Ours.', schema: z.object({}), answer: () => ({ data: {} }) }),
    ],
  })
  const { services, switchedOff } = createApplication(NO_HOST, [
    { file: 'ours.mjs', sha256: '', exports: { plugin } } as never,
  ])
  assert.deepEqual([switchedOff, services.get('schedules')!.summary, services.has('enqueue')], [[], 'Ours.', true])
})
