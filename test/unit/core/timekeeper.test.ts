import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { agreedAt, createPhysical, setLabError, type Wrong } from '../../../src/core/time/physical.ts'
import {
  clockStatus,
  countExchanged,
  createTimekeeper,
  stepTime,
  type Timekeeper,
  type TimekeepingEffect,
  type TimekeepingInput,
} from '../../../src/core/time/timekeeper.ts'
import type { Instance, Member, Rank, View } from '../../../src/protocol/replica.ts'
import { readTimekeeping, type TimekeepingMessage, timekeepingEnvelope } from '../../../src/protocol/timekeeping.ts'
import { spoil, spoilt } from '../hostile.ts'

const EPOCH = 1.7e12
const memberOf = (rank: number): Member => ({
  rank: rank as Rank,
  instance: `i${rank}` as Instance,
  origin: `server-${rank}@1` as Member['origin'],
  endpoint: { peer: '' },
})
const viewOf = (number: number, ranks: readonly number[]): View => ({
  number,
  nonce: `n${number}`,
  cluster: 'c',
  quorum: 2,
  members: ranks.map(memberOf),
})
type Log = Extract<TimekeepingEffect, { type: 'log' }> & { rank: number; at: number }
type Post = { from: number; to: Instance; message: TimekeepingMessage }

/** Timekeepers whose messages take no time; `now` is true time, and every process's clock runs by it. */
function createServers(wrong: Record<number, Partial<Wrong>>) {
  const ranks = Object.keys(wrong).map(Number)
  const servers = new Map<number, Timekeeper>()
  for (const rank of ranks) {
    const clock = createPhysical(0, EPOCH, { skewMs: 0, driftPpm: 0, ...wrong[rank] })
    servers.set(rank, createTimekeeper(rank as Rank, clock))
  }
  const post: Post[] = []
  const logs: Log[] = []
  const announced: [rank: number, term: number][] = []
  const all = {
    servers,
    logs,
    announced,
    /** These neither act nor hear. */
    paused: new Set<number>(),
    /** Messages that are on their way are lost. */
    loses: (_: Post): boolean => false,
    sent: 0,
    now: 0,
    of: (rank: number): Timekeeper => servers.get(rank)!,
    status: (rank: number) => clockStatus(servers.get(rank)!, all.now),
    give(rank: number, input: TimekeepingInput) {
      for (const effect of stepTime(all.of(rank), all.now, input)) {
        if (effect.type === 'send') post.push({ from: rank, to: effect.to, message: effect.message })
        else if (effect.type === 'log') logs.push({ ...effect, rank, at: all.now })
        else announced.push([rank, effect.term])
      }
      while (post.length > 0) all.deliver(post.shift()!)
    },
    deliver(sent: Post) {
      const to = Number(sent.to.slice(1))
      all.sent++
      if (all.paused.has(to) || all.loses(sent)) return
      const from = { cluster: 'c', rank: sent.from as Rank, instance: `i${sent.from}` as Instance, clock: 0 }
      const read = readTimekeeping(timekeepingEnvelope({ from, message: sent.message }, 0))
      assert.ok(read !== null, `nobody reads ${JSON.stringify(sent.message)}`)
      all.give(to, { type: 'message', ...read })
    },
    view(number: number, members: readonly number[], who: readonly number[] = members) {
      const view = viewOf(number, members)
      for (const rank of who) all.give(rank, { type: 'view', view: members.includes(rank) ? view : null })
    },
    run(ms: number) {
      for (const end = all.now + ms; all.now < end;) {
        all.now += 50
        for (const rank of ranks) if (!all.paused.has(rank)) all.give(rank, { type: 'tick', wall: EPOCH + all.now })
      }
    },
    rounds: (): Log[] => logs.filter(({ fields }) => fields.correction_ms !== undefined),
    texts: (rank: number): string[] => logs.filter((one) => one.rank === rank).map(({ text }) => text),
  }
  return all
}

const offsets = ({ status }: ReturnType<typeof createServers>, ranks: readonly number[]): number[] =>
  ranks.map((rank) => status(rank).offsetMs)

test('clocks 3000 ms ahead, 2000 ms behind and 500 ms ahead converge within 6 s of the first view', () => {
  const all = createServers({ 1: { skewMs: 3000 }, 2: { skewMs: -2000 }, 3: { skewMs: 500 } })
  all.view(1, [1, 2, 3])
  all.run(6000)
  assert.deepEqual(offsets(all, [1, 2, 3]).map(Math.round), [0, 0, 0])
  const now = [1, 2, 3].map((rank) => all.status(rank).now - EPOCH - all.now)
  assert.deepEqual(now.map(Math.round), [500, 500, 500])
  const { rawOffsetMs, errorMs, slewing, coordinator, term, round } = all.status(1)
  assert.deepEqual([Math.round(rawOffsetMs), errorMs, slewing, coordinator, term], [2500, 0, false, 1, 1])
  assert.ok(round > 3 && all.status(2).errorMs! < 2)
})

test('nothing is corrected and no bound is stated before the first round', () => {
  const all = createServers({ 1: { skewMs: 3000 } })
  const { errorMs, driftPpm, coordinator, term, round } = all.status(1)
  assert.deepEqual([errorMs, driftPpm, coordinator, term, round], [null, null, null, 0, 0])
})

test('rounds run every 5 s when idle, and after 10 messages at most twice a second', () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(10_000)
  const rounds = (): number => all.status(1).round
  const quiet = rounds()
  const sent = all.sent
  all.run(60_000)
  assert.equal(rounds() - quiet, 12)
  // Two questions and answers, and a correction, for each of two.
  assert.equal(all.sent - sent, 12 * 10)
  const before = rounds()
  for (let i = 0; i < 100; i++) {
    countExchanged(all.of(1), 20)
    all.run(100)
  }
  assert.ok(rounds() - before > 10 && rounds() - before <= 21, `${rounds() - before} rounds in 10 s`)
})

test('an outlier is excluded and corrected, and no other clock moves', () => {
  const all = createServers({ 1: {}, 2: { skewMs: 3_600_000 }, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(30_000)
  assert.deepEqual(offsets(all, [1, 3]), [0, 0])
  assert.equal(Math.round(all.status(2).rawOffsetMs), 3_600_000)
  assert.ok(all.status(2).slewing)
  const told = all.rounds().filter(({ level }) => level === 'warn')
  assert.ok(told.length >= 2 && told.length <= 4, `${told.length} lines in 30 s`)
  for (const { fields } of told) assert.deepEqual(fields.thrown_out, [2])
})

test('without a majority no clock is corrected, and the log warns', () => {
  const all = createServers({ 1: {}, 2: { skewMs: 60_000 }, 3: { skewMs: -60_000 } })
  all.view(1, [1, 2, 3])
  all.run(5000)
  assert.deepEqual(
    [1, 2, 3].map((rank) => all.status(rank).errorMs),
    [null, null, null],
  )
  assert.match(all.rounds()[0]!.text, /no majority/)
  assert.equal(all.rounds()[0]!.level, 'warn')
})

test('a server that does not answer is reported as silent, and the others continue', () => {
  const all = createServers({ 1: {}, 2: { skewMs: 50 }, 3: {} })
  all.view(1, [1, 2, 3])
  all.paused.add(3)
  all.run(5000)
  assert.deepEqual(all.rounds()[0]!.fields.silent, [3])
  assert.equal(Math.round(all.status(2).rawOffsetMs), 25)
})

test('a lost correction is repeated in the next round, and is not applied twice', () => {
  const all = createServers({ 1: {}, 2: { skewMs: 3000 }, 3: {} })
  let lost = 0
  all.loses = ({ message, to }) => message.type === 'correct' && to === 'i2' && lost++ < 2
  all.view(1, [1, 2, 3])
  all.run(12_000)
  assert.ok(lost > 2)
  assert.deepEqual(offsets(all, [1, 2, 3]).map(Math.round), [0, 0, 0])
  assert.deepEqual(
    [1, 2, 3].map((rank) => Math.round(all.status(rank).now - EPOCH - all.now)),
    [1000, 1000, 1000],
  )
})

test('a correction from an older round, or from a server other than the coordinator, is ignored', () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(5000)
  const before = all.status(2)
  const view = { number: 1, nonce: 'n1' }
  const say = (rank: number, round: number): void => {
    const from = { cluster: 'c', rank: rank as Rank, instance: `i${rank}` as Instance, clock: 0 }
    const message = { type: 'correct', view, round, goal: 5000, epoch: 0, half: 0, ppm: 0, since: EPOCH } as const
    all.give(2, { type: 'message', from, message })
  }
  say(1, before.round - 1)
  say(1, before.round)
  say(3, before.round + 1)
  assert.deepEqual(all.status(2), before)
  say(1, before.round + 1)
  assert.equal(all.status(2).rawOffsetMs, -5000)
})

test('a new server, or one whose clock was set, is corrected, and the others do not move', () => {
  const all = createServers({ 1: {}, 2: {}, 3: { skewMs: 3000 } })
  all.view(1, [1, 2])
  all.run(3000)
  all.view(2, [1, 2, 3])
  all.run(8000)
  assert.deepEqual(
    [1, 2, 3].map((rank) => Math.round(all.status(rank).now - EPOCH - all.now)),
    [0, 0, 0],
  )
  all.give(2, { type: 'tick', wall: EPOCH + all.now + 5000 })
  assert.match(all.texts(2).at(-1)!, /was set/)
  const shown = all.status(2).now
  all.give(2, { type: 'tick', wall: EPOCH + all.now + 5000 })
  assert.equal(all.status(2).now, shown)
})

/** Three servers whose clocks are right and settled, with what the tests of the Lab's wrong clock need. */
function createLab() {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(6000)
  const aheadOfTrueTime = (read: (rank: number) => number): number[] =>
    [1, 2, 3].map((rank) => Math.round(read(rank) - EPOCH - all.now) + 0)
  return {
    all,
    setError: (rank: number, ms: number): void => setLabError(all.of(rank).clock, all.now, ms),
    shown: (): number[] => aheadOfTrueTime((rank) => all.status(rank).now),
    agreed: (): number[] => aheadOfTrueTime((rank) => agreedAt(all.of(rank).clock, all.now)),
  }
}

for (const liar of [1, 2])
  test(`the Lab's error of 5 s on server ${liar} is averaged, and healing undoes that without a step back`, () => {
    const { all, setError, shown, agreed } = createLab()
    setError(liar, 5000)
    assert.equal(shown()[liar - 1], 5000)
    assert.deepEqual(agreed(), [0, 0, 0])
    all.run(20_000)
    assert.deepEqual([...shown(), ...agreed()], Array(6).fill(1667))
    setError(liar, 0)
    assert.deepEqual([...shown(), ...agreed()], Array(6).fill(1667))
    all.run(20_000)
    assert.deepEqual([...shown(), ...agreed()], Array(6).fill(0))
    assert.doesNotMatch(all.texts(liar).join(), /was set|thrown out/)
  })

test("the Lab's error stays while there is no coordinator, and no deadline has it", () => {
  const { all, setError, shown, agreed } = createLab()
  all.view(2, [], [1, 2, 3])
  setError(2, 5000)
  all.run(30_000)
  assert.deepEqual([shown(), agreed(), all.status(2).slewing], [[0, 5000, 0], [0, 0, 0], false])
  setError(2, 0)
  all.view(3, [1, 2, 3])
  all.run(20_000)
  assert.deepEqual([...shown(), ...agreed()], Array(6).fill(0))
})

for (const errorMs of [3_600_000, -3_600_000])
  test(`the Lab's error of ${errorMs} ms never moves the agreed time, and nothing is left of it after healing`, () => {
    const { all, setError, shown, agreed } = createLab()
    const watch = (ms: number): void => {
      for (let passedMs = 0; passedMs < ms; passedMs += 50) {
        assert.deepEqual(agreed(), [0, 0, 0])
        all.run(50)
      }
    }
    setError(2, errorMs)
    assert.deepEqual(shown(), [0, errorMs, 0])
    watch(10_000)
    assert.ok(Math.abs(shown()[1]!) < Math.abs(errorMs) - 2000)
    setError(2, 0)
    const logged = all.logs.length
    assert.deepEqual(shown(), [0, 0, 0])
    watch(10_000)
    assert.deepEqual(shown(), [0, 0, 0])
    assert.deepEqual(new Set(all.logs.slice(logged).map(({ text }) => text)), new Set(['round']))
  })

test('the lowest rank is the coordinator, even when it is alone', () => {
  const all = createServers({ 7: {}, 10: {}, 9: {} })
  all.view(1, [10, 9, 7])
  assert.equal(all.status(10).coordinator, 7)
  all.view(2, [10], [10])
  all.run(1000)
  assert.deepEqual([all.status(10).coordinator, all.status(10).errorMs], [10, 0])
})

test("a coordinator that is not in a new view steps down, and another leads with that view's number", () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(2000)
  all.view(2, [2, 3], [1, 2, 3])
  all.run(2000)
  assert.deepEqual(
    [1, 2, 3].map((rank) => all.status(rank).coordinator),
    [null, 2, 2],
  )
  assert.deepEqual(all.announced, [
    [1, 1],
    [2, 2],
  ])
  const { round } = all.status(1)
  all.run(10_000)
  assert.deepEqual([all.status(1).round, all.status(1).term], [round, 1])
})

test('questions and corrections of an older term are ignored', () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(2000)
  all.paused.add(1)
  all.view(2, [2, 3], [2, 3])
  all.run(1000)
  const before = all.status(3)
  const from = { cluster: 'c', rank: 1 as Rank, instance: 'i1' as Instance, clock: 0 }
  const view = { number: 1, nonce: 'n1' }
  const correction = { type: 'correct', view, round: 99, goal: 5000, epoch: 0, half: 0, ppm: 0, since: EPOCH } as const
  all.give(3, { type: 'message', from, message: correction })
  const { sent } = all
  all.give(3, { type: 'message', from, message: { type: 'clock', view, round: 99, question: 1 } })
  assert.equal(all.sent, sent, 'no answer')
  assert.deepEqual(all.status(3), before)
  assert.equal(all.status(3).coordinator, 2)
})

test('a coordinator that was paused and comes back into its old view changes nothing', () => {
  const all = createServers({ 1: { skewMs: 5000 }, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(2000)
  all.paused.add(1)
  all.view(2, [2, 3])
  all.run(5000)
  all.paused.delete(1)
  const { now, round } = all.status(2)
  for (const end = all.now + 3000; all.now < end; all.now += 50) all.give(1, { type: 'tick', wall: EPOCH + all.now })
  assert.deepEqual([all.status(1).term, all.status(1).coordinator], [1, 1], 'it has not heard of the new view')
  assert.deepEqual([all.status(2).term, all.status(2).coordinator, all.status(2).round], [2, 2, round])
  assert.ok(Math.abs(all.status(2).now - now - 3000) < 2)
})

test('an answer that arrived while the coordinator was paused is not used', () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  const late: Post[] = []
  let loses = false
  all.loses = (sent) => loses && sent.message.type === 'time' && late.push(sent) > 0
  all.view(1, [1, 2, 3])
  loses = true
  all.run(50)
  assert.equal(late.length, 2)
  loses = false
  all.now += 1900
  for (const sent of late) all.deliver(sent)
  all.run(3000)
  const corrections = all
    .rounds()
    .flatMap(({ fields }) => Object.values(fields.correction_ms as Record<string, number>))
  assert.ok(corrections.length > 3 && corrections.every((ms) => ms === 0), corrections.join(' '))
})

test('an idle coordinator logs one line every 10 s', () => {
  const all = createServers({ 1: {}, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(60_000)
  const lines = all.logs.filter(({ level }) => level !== 'debug')
  assert.ok(lines.length < 15, lines.map(({ text }) => text).join('\n'))
})

test('drift is reported once it is known', () => {
  const all = createServers({ 1: { driftPpm: 300 }, 2: {}, 3: {} })
  all.view(1, [1, 2, 3])
  all.run(120_000)
  assert.deepEqual(
    [1, 2, 3].map((rank) => Math.round(all.status(rank).driftPpm! / 10)),
    [20, -10, -10],
  )
  assert.ok(offsets(all, [1, 2, 3]).every((one) => Math.abs(one) < 5))
})

test('a correction with the highest possible round number leaves rounds for the next coordinator', () => {
  const all = createServers({ 1: {}, 2: {}, 3: { skewMs: 50 } })
  all.view(1, [1, 2, 3])
  all.run(3000)
  const last = {
    type: 'correct',
    round: Number.MAX_SAFE_INTEGER,
    goal: 0,
    epoch: 0,
    half: 0,
    ppm: 0,
    since: 0,
  } as const
  all.deliver({ from: 1, to: 'i2' as Instance, message: { ...last, view: { number: 1, nonce: 'n1' } } })
  all.view(2, [2, 3])
  all.run(3000)
  assert.equal(all.status(3).coordinator, 2)
  assert.ok(all.status(3).round > 3)
})

test('arbitrary messages cause no exception, and the time stays valid', async () => {
  await fc.assert(
    fc.property(spoilt, (all) => {
      const servers = createServers({ 1: { skewMs: 300 }, 2: {}, 3: {} })
      const sent: Post[] = []
      servers.loses = (post) => sent.push(post) < 0
      servers.view(1, [1, 2, 3])
      servers.run(3000)
      for (const one of all) {
        const { from, to, message } = sent[one.which % sent.length]!
        const sender = { cluster: 'c', rank: from as Rank, instance: `i${from}` as Instance, clock: 1 }
        const { service, data } = timekeepingEnvelope({ from: sender, message }, 1)
        const read = readTimekeeping({ service, data: spoil(data, one) })
        if (read !== null) servers.give(Number(to.slice(1)), { type: 'message', ...read })
      }
      const before = [1, 2, 3].map((rank) => servers.status(rank).now)
      servers.run(5000)
      for (const rank of [1, 2, 3]) {
        const passed = servers.status(rank).now - before[rank - 1]!
        assert.ok(passed > 2000 && passed < 10_000, `the clock of server ${rank} went on by ${passed} ms in 5000`)
      }
    }),
    { numRuns: 200 },
  )
})
