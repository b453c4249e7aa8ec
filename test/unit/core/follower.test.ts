/** The invariants of the log engine (src/core/log-engine/README.md). FOLLOWER_SEEDS=5000 runs more storms. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { firstCheckpoint } from '../../../src/core/log-engine/follower.ts'
import type { Outcome } from '../../../src/core/types.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { APP, linesIn, Server, World } from './follower-world.ts'

const SEEDS = Number(process.env.FOLLOWER_SEEDS ?? 100)
const CALM_MS = 40_000

const resultOf = (outcome: Outcome): string => ('refusal' in outcome ? outcome.refusal.code : 'ok')

function assertWhole({ servers }: World): void {
  const essence = ({ files, follower: { state, digest, position } }: Server) => ({ files, state, digest, position })
  for (const server of servers) {
    assert.equal(server.state, 'following')
    assert.deepEqual(essence(server), essence(servers[0]!), 'L1')
  }
}

/** Clients that create channels, publish, read, and send earlier requests again. */
function createClients(world: World) {
  const { random } = world
  const sent: [service: string, id: string, data: Data][] = []
  const results = new Map<string, string>()
  const channels: unknown[] = []
  const write = (server: Server, [service, id, data]: (typeof sent)[number], mustSucceed = false): void =>
    server.ask(service, id, data, (outcome) => {
      const result = resultOf(outcome)
      if (result === 'unavailable') return
      assert.equal(result, results.get(id) ?? result, `L3: ${id} has one outcome`)
      if (mustSucceed) assert.equal(result, 'ok', 'L4: an acknowledged channel exists')
      if (service === 'channel' && result === 'ok' && !results.has(id)) channels.push(data.channel)
      results.set(id, result)
    })
  const act = (server: Server): void => {
    const channel = `c${Math.floor(sent.length / 6) + random.between(0, 2)}`
    const before = [...channels]
    if (random.chance(0.02)) return server.ask('history', 'read', { channel: before[0] })
    if (random.chance(0.25))
      return server.ask('channels', 'read', {}, (outcome) => {
        if ('data' in outcome)
          for (const one of before) assert.ok((outcome.data.channels as unknown[]).includes(one), 'L4')
      })
    if (sent.length > 0 && random.chance(0.4)) return write(server, random.pick(sent.slice(-random.pick([2, 20, 200]))))
    const service = random.pick(['channel', 'publish'])
    sent.push([service, `id-${sent.length}`, { user: 'ana', channel, message: 'olá' }])
    write(server, sent.at(-1)!, service === 'publish' && before.includes(channel))
  }
  return { act, results, channels }
}

function storm(seed: number): { copies: number; answers: number } {
  const world = new World(seed, 6000)
  const { act, results, channels } = createClients(world)
  world.isStormy = true
  while (world.now < 60_000) {
    const server = world.random.pick(world.servers)
    if (world.strikes(0.01)) server.restart()
    if (world.strikes(0.01)) server.cutPower()
    if (world.strikes(0.03)) server.disconnect()
    if (world.strikes(0.004)) server.pausedUntil = world.now + world.random.between(0, 20_000)
    if (world.strikes(0.002)) for (const one of world.servers) one.cutPower()
    act(server)
    world.run()
  }
  world.isStormy = false
  world.run(CALM_MS)
  assertWhole(world)

  const seqs = new Map<string, number>()
  const decided = new Map<string, string>()
  for (const [index, { n, origin, seq, id, skipped }] of linesIn(world.servers[0]!.files).entries()) {
    assert.deepEqual([n, seq], [index + 1, (seqs.get(origin) ?? 0) + 1], 'L2')
    seqs.set(origin, seq)
    assert.equal(skipped === 'duplicate', decided.has(id), 'L3')
    if (!decided.has(id)) decided.set(id, skipped ?? 'ok')
  }
  for (const [id, result] of results) assert.equal(decided.get(id), result, `the answer to ${id} was true`)
  for (const id of world.published) assert.equal(decided.get(id), 'ok')
  for (const list of [channels, world.published]) assert.equal(new Set(list).size, list.length)
  for (const { follower: f } of world.servers)
    assert.equal(f.waiters.size + f.deferred.length + f.queuedBytes + f.existingLines.size, 0)
  return { copies: world.copies, answers: results.size }
}

test('every answer is correct despite lost, doubled and late appends, restarts and power cuts', () => {
  const total = { copies: 0, answers: 0 }
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      const { copies, answers } = storm(seed)
      total.copies += copies
      total.answers += answers
    } catch (cause) {
      throw new Error(`seed ${seed}`, { cause })
    }
  }
  assert.ok(total.copies > SEEDS / 10 && total.answers > 50 * SEEDS, `too little happened: ${JSON.stringify(total)}`)
})

/** A running cluster whose last event, a login, is after its checkpoints. `before` is the log's length without it. */
function running(): { world: World; first: Server; before: number } {
  const world = new World(1, 1e9)
  const first = world.servers[0]!
  world.run(1000)
  first.ask('login', 'a', { user: 'ana' })
  world.run(5500)
  const before = world.entries.length
  first.ask('login', 'b', { user: 'rui' })
  world.run(500)
  assertWhole(world)
  assert.deepEqual([first.saved.checkpoint.position, first.follower.position], [1, 2])
  return { world, first, before }
}

for (const comeBack of ['disconnect', 'restart'] as const) {
  test(`L5: after a ${comeBack}, servers stop regardless of how much the log has lost`, () => {
    for (let length = running().before; length >= 0; length--) {
      const { world, first } = running()
      const files = new Map(first.files)
      world.entries.length = length
      for (const server of world.servers) server[comeBack]()
      world.run(500)
      for (const server of world.servers) {
        assert.match(server.state, /^the log has forgotten/)
        assert.deepEqual(server.files, files)
      }
    }
  })

  test(`L5: after a ${comeBack}, a server stops if the log has another event in place of its own`, () => {
    for (const [from, to] of [
      ['"rui"', '"eva"'],
      [/"logs":\[\["\w+"/, '"logs":[["publications"'],
    ] as const) {
      const { world, first, before } = running()
      const files = new Map(first.files)
      world.entries[before] = Buffer.from(String(world.entries[before]).replace(from, to))
      first[comeBack]()
      world.run(500)
      assert.match(first.state, /^the log has forgotten/)
      assert.deepEqual(first.files, files)
    }
  })
}

test('L7: a server of another cluster stops, and foreign or invalid entries have no effect', () => {
  const { world, first } = running()
  world.entries.push(...['', 'null\n', '{"compasso":1}\n'].map((text) => Buffer.from(text)))
  for (const oldest of [1, 3]) {
    world.oldest = oldest
    world.servers.push(new Server(world, 1, 'theirs'))
    world.run(500)
    assert.match(
      world.servers.pop()!.state,
      /^the log belongs to cluster ours-r\d+, but this server belongs to cluster theirs/,
    )
  }
  assertWhole(world)
  assert.equal(first.follower.position, 2)
})

test('L7: one server with other services stops; if all change, they continue and never fold older events', () => {
  const { world, first } = running()
  const upgrade = (server: Server): void => {
    server.app = { ...APP, writes: [...APP.writes, 'vote'] }
    server.restart()
  }
  world.run(6000)
  upgrade(first)
  world.run(6000)
  assert.match(first.state, /write services differ from server-\d's: additional vote/)
  first.files.clear()
  first.saved = { checkpoint: firstCheckpoint(world.cluster), files: new Map() }
  world.appends = []
  world.servers.forEach(upgrade)
  world.run(CALM_MS)
  assertWhole(world)
  assert.equal(world.copies, 1)
})

test('L2: a second server with the same rank replaces the first', () => {
  const { world, first } = running()
  world.servers.push(new Server(world, 1))
  world.run(1000)
  assert.match(first.state, /^another server has joined the log with rank 1/)
  world.servers.shift()
  assertWhole(world)
})

test('L3: an accepted copy that reaches the log after a refusal of its id is a duplicate', () => {
  const { world, first } = running()
  const [, second, third] = world.servers
  const results: string[] = []
  const create = (server: Server, id: string): void =>
    server.ask('channel', id, { channel: 'contested' }, (outcome) => void results.push(`${id} ${resultOf(outcome)}`))
  create(first, 'slow')
  world.appends = []
  create(second!, 'quick')
  world.run(200)
  create(third!, 'slow')
  world.run(3000)
  assert.deepEqual(results, ['quick ok', 'slow already_exists', 'slow already_exists'])
  const lines = linesIn(first.files).filter(({ id }) => id === 'slow')
  assert.deepEqual(
    lines.map(({ log, skipped }) => `${log} ${skipped}`),
    ['refusals already_exists', 'channels duplicate'],
  )
})

test("a limited key's take gets no jobs of another take with its id", () => {
  const { world, first } = running()
  for (const queue of ['secret', 'own']) first.ask('queue.set', queue, { queue })
  world.run(1000)
  first.ask('enqueue', 'job', { channel: 'secret', payload: 1 })
  world.run(1000)
  const answers: unknown[] = []
  const note = (outcome: Outcome) =>
    void answers.push('data' in outcome ? (outcome.data.jobs as unknown[]).length : resultOf(outcome))
  first.ask('queue.take', 'same', { queue: 'secret' }, note)
  first.ask('queue.take', 'same', { queue: 'own' }, note, NO_RIGHTS)
  world.run(1000)
  first.ask('queue.take', 'same', { queue: 'own' }, note, NO_RIGHTS)
  assert.deepEqual(answers, ['unavailable', 1, 'bad_request'])
})

test('without the log, the queue is bounded and every request is answered unavailable', () => {
  const { world, first } = running()
  const results: string[] = []
  const note = (outcome: Outcome): void => void results.push(resultOf(outcome))
  for (let i = 0; i < 100; i++) first.ask('login', `id-${i}`, { user: `user-${i}` }, note)
  first.ask('users', 'read', {}, note)
  assert.ok(results.length > 0 && results.length < 100, 'those beyond the bound are refused at once')
  for (const until = world.now + 5200; world.now < until; world.run()) world.appends = []
  assert.deepEqual(results, Array(101).fill('unavailable'))
  assert.equal(first.state, 'cut-off')
  world.run(CALM_MS)
  assertWhole(world)
})

test('L7: a newer server that has not joined does not stop the others', () => {
  const { world } = running()
  const probe = JSON.parse(String(world.entries[0]))
  for (const type of ['probe', 'unheard-of'])
    world.entries.push(Buffer.from(`${JSON.stringify({ ...probe, compasso: 2, session: 'new', type })}\n`))
  world.run(500)
  assertWhole(world)
})

test('L7: a server with other services does not take over while the log is unreachable', () => {
  const { world, first } = running()
  const others = world.servers.slice(1)
  world.run(6000)
  for (const server of others) server.pausedUntil = world.now + 40_000
  first.app = { ...APP, writes: ['vote'] }
  first.restart()
  world.run(500)
  for (const until = world.now + 30_000; world.now < until; world.run()) world.appends = []
  world.run(CALM_MS)
  assert.match(world.servers.shift()!.state, /write services differ/)
  assertWhole(world)
})

test('a connection that reads but loses all appends is given up', () => {
  const { world, first } = running()
  const { connection, session } = first.follower
  for (const until = world.now + 15_000; world.now < until; world.run()) {
    world.servers[1]!.ask('users', 'read', {})
    world.appends = world.appends.filter(({ record }) => !record.includes(session))
  }
  assert.notEqual(first.follower.connection, connection)
})

test('L9: after an erasure, the log is trimmed beyond its last line, but only when a majority has a checkpoint', () => {
  const { world, first } = running()
  const [, second, third] = world.servers as [Server, Server, Server]
  const isInLog = (): boolean => world.entries.slice(world.oldest - 1).some((entry) => entry.includes('"rui"'))
  const send = (server: Server, service: string, data: Data): void => {
    server.ask(service, `id-${world.now}`, data)
    world.run(500)
  }
  send(first, '(erase)', { kind: 'user', user: 'rui' })
  const known = first.follower.position
  send(first, '(cut)', { op: 'cut', cut: 1, after: 0, now: 0, ranks: [1, 2, 3], known, room: 0, piece: 1, eager: true })
  const built = { op: 'built', cut: 1, now: 0, sha256: 'same', erasures: [[known, 1]] }
  send(second, '(cut)', built)
  world.run(CALM_MS)
  assert.equal(world.oldest, 1, 'the cut is not agreed yet')

  for (const server of [second, third]) server.pausedUntil = Number.POSITIVE_INFINITY
  send(first, '(cut)', built)
  world.run(2 * CALM_MS)
  assert.equal(world.oldest, 1, 'only one server has the cut')
  first.restart()
  second.pausedUntil = 0
  world.run(CALM_MS)
  assert.ok(!isInLog())
  third.pausedUntil = 0
  world.run(CALM_MS)
  assert.equal(world.copies, 1)
  assertWhole(world)
})
