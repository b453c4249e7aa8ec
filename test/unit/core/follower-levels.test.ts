/** The feature level on the log engine, and what it adds there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rulesOf } from '../../../src/core/log-engine/levels.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { scopeOfKey } from '../../../src/protocol/id-scope.ts'
import {
  describeRules,
  FIRST_OFFER,
  LEVELS,
  levelOf,
  NEWEST_LEVEL,
  type Offer,
  RULES_LOG,
} from '../../../src/protocol/levels.ts'
import { NO_RIGHTS } from '../../../src/protocol/rights.ts'
import { APP, linesIn, type Server, World } from './follower-world.ts'

const CALM_MS = 40_000
const ALL = { ranks: [1, 2, 3], live: [1, 2, 3] }

function replace(server: Server, rules: Offer): void {
  server.app = { ...APP, rules }
  server.restart()
}

function begin(seed = 1) {
  const world = new World(seed, 1 << 20)
  world.roster = ALL
  const [first, second, third] = world.servers as [Server, Server, Server]
  const send = (server: Server, service: string, data: Data, id = `id-${world.now}`): string[] => {
    const answers: string[] = []
    server.ask(service, id, data, (outcome) => answers.push('refusal' in outcome ? outcome.refusal.code : 'ok'))
    world.run(500)
    return answers
  }
  const propose = () => {
    const terms = { ranks: [1, 2, 3], known: first.follower.position, room: 0, piece: 1, eager: true }
    send(first, '(cut)', { op: 'cut', cut: 1, after: 0, now: 0, ...terms })
  }
  const agree = (erasures: number[][] = []) => {
    for (const server of [first, second])
      send(server, '(cut)', { op: 'built', cut: 1, now: 0, sha256: 'same', erasures })
  }
  return { world, first, second, third, send, propose, agree }
}

const RIGHTS = { ...NO_RIGHTS, send: ['news'] }

const publishWithKey = (server: Server, id: string): void =>
  server.ask('publish', id, { user: 'ana', channel: 'news', message: id }, undefined, RIGHTS, scopeOfKey('shop'))

const publishedOn = ({ files }: Server): unknown[] =>
  linesIn(files)
    .flatMap(({ log, skipped, body }) => (log === 'publications' && !skipped ? body.message : []))
    .sort()

function assertUpgraded({ servers }: World, message = ''): void {
  for (const { state, follower, files } of servers)
    assert.deepEqual([state, levelOf(follower.state), files], ['following', NEWEST_LEVEL, servers[0]!.files], message)
}

test('U3: the level rises when all servers run, know it and do not hold it', () => {
  const { world, first, second, third } = begin()
  const status = (): string => {
    world.run(10_000)
    return describeRules(rulesOf(first.follower)!)
  }
  replace(second, FIRST_OFFER)
  replace(third, { ...APP.rules, holds: true })
  assert.equal(
    status(),
    'level 6 is in force, and level 7 waits: server 2 has an older version; server 3 has HOLD_RULES=1',
  )
  world.roster = { ...ALL, live: [1, 2] }
  for (const server of [second, third]) replace(server, APP.rules)
  assert.equal(status(), 'level 6 is in force, and level 7 waits: server 3 is away')
  world.roster = ALL
  assert.equal(status(), `level ${NEWEST_LEVEL} is in force`)
  assert.ok(linesIn(first.files)[0]!.time >= 20_000, 'the event has its time')
  assertUpgraded(world)
})

test('U1: in a storm, a server that is taken back too late stops before the event, and no other server stops', () => {
  let stops = 0
  for (let seed = 1; seed <= 30; seed++) {
    const { world } = begin(seed)
    const { random, servers } = world
    for (const server of servers) replace(server, FIRST_OFFER)
    world.isStormy = true
    for (let turn = 0; turn < 60; turn++) {
      const server = random.pick(servers)
      // The marker refuses an old version once the server has folded the event.
      const mayGoBack = !server.files.has(RULES_LOG)
      if (random.chance(0.4)) replace(server, mayGoBack && random.chance(0.3) ? FIRST_OFFER : APP.rules)
      random.pick(servers).ask('login', `id-${turn}`, { user: 'ana' })
      world.run(random.between(100, 1500))
      for (const { app, follower, stopped } of servers) {
        assert.ok(levelOf(follower.state) <= app.rules.knows, `seed ${seed}`)
        if (stopped === null) continue
        assert.match(stopped, /needs level 7 of the rules, and this version knows levels up to 6/, `seed ${seed}`)
        stops++
      }
    }
    world.isStormy = false
    for (const server of servers) replace(server, APP.rules)
    world.run(CALM_MS)
    assertUpgraded(world, `seed ${seed}`)
  }
  assert.ok(stops > 0)
})

test('L11: the events of a server that was paused during an erasure reach no file, and leave the log', () => {
  const { world, first, third, send, propose, agree } = begin()
  world.run(6000)
  send(first, 'channel', { channel: 'emails' })
  third.pausedUntil = Number.POSITIVE_INFINITY
  const message = { user: 'ana', channel: 'emails', message: 'diagnosis' }
  send(first, 'publish', message, 'twice')
  send(first, '(erase)', { kind: 'user', user: 'ana' })
  const erasure = first.follower.position
  propose()
  agree([[erasure, 1]])
  const answers = [send(third, 'publish', message, 'twice'), send(third, 'login', { user: 'rui' }, 'other')]
  third.pausedUntil = 0
  world.run(2 * CALM_MS)
  assert.deepEqual([...answers, send(third, 'login', { user: 'rui' }, 'other')], [['ok'], ['unavailable'], ['ok']])
  const own = linesIn(first.files).filter(({ origin }) => origin === third.follower.origin)
  assert.deepEqual(
    own.map(({ id, seq }) => [id, seq]),
    [['other', 1]],
  )
  assert.ok(!world.entries.slice(world.oldest - 1).some((entry) => entry.includes('diagnosis')))
  assertUpgraded(world)
})

test('K13: a queue that comes during a compaction does not cancel it, and its retry succeeds afterwards', () => {
  const { world, first, third, send, propose, agree } = begin()
  world.run(6000)
  send(first, 'queue.set', { queue: 'own', keep_ms: 3_600_000 })
  third.pausedUntil = Number.POSITIVE_INFINITY
  propose()
  const set = () => send(third, 'queue.set', { queue: 'replay', channel: 'own', from: 1 }, 'same')
  const answers = set()
  third.pausedUntil = 0
  agree()
  assert.deepEqual(
    [answers, linesIn(first.files).find(({ id }) => id === 'same')?.skipped],
    [['unavailable'], 'unavailable'],
  )
  assert.equal(APP.compactable!.storage(first.follower.state).bases.length, 1)
  world.run(6000)
  third.restart()
  world.run(2000)
  assert.deepEqual(set(), ['ok'])
  assertUpgraded(world)
})

test('in a storm, each key writes once under a shared id, and a retry from before the upgrade has no effect', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { world, first, send } = begin(seed)
    const { servers, random } = world
    const publish = (key: string, id: string): void => {
      const data = { user: key, channel: 'news', message: id }
      random.pick(servers).ask('publish', id, data, undefined, undefined, scopeOfKey(key))
      world.run(random.between(0, 300))
    }
    for (const server of servers) replace(server, { knows: LEVELS.fences, holds: false })
    world.run(20_000)
    send(first, 'channel', { channel: 'news' })
    publish('shop', 'early')
    world.run(1000)
    assert.equal(linesIn(first.files).at(-1)!.id, 'early')
    for (const server of servers) replace(server, APP.rules)
    world.run(20_000)
    for (const isStormy of [true, false]) {
      world.isStormy = isStormy
      world.run(isStormy ? 0 : CALM_MS)
      for (let turn = 0; turn < 6; turn++) {
        publish('shop', 'early')
        publish(turn % 2 === 0 ? 'shop' : 'billing', 'late')
      }
    }
    world.run(2000)
    const written = linesIn(first.files).filter(({ log, skipped }) => log === 'publications' && !skipped)
    const texts = written.map(({ body }) => `${body.user} ${body.message}`).sort()
    assert.deepEqual(texts, ['billing late', 'shop early', 'shop late'], `seed ${seed}`)
    assertUpgraded(world)
  }
})

test("U6: a key's write counts once if one server takes it before the rise, and another one afterwards", () => {
  // Without the channel, the first copy waits for the state, and its event is made after the rise.
  for (const isChannelLate of [false, true]) {
    const { world, first, third, send } = begin()
    for (const server of world.servers) replace(server, { knows: LEVELS.fences, holds: false })
    world.run(20_000)
    if (!isChannelLate) send(first, 'channel', { channel: 'news' })
    world.roster = { ...ALL, live: [1, 2] }
    for (const server of world.servers) replace(server, APP.rules)
    world.run(20_000)
    third.pausedUntil = Number.POSITIVE_INFINITY
    world.roster = ALL
    world.run(2000)
    if (isChannelLate) send(first, 'channel', { channel: 'news' })
    assert.deepEqual([levelOf(first.follower.state), levelOf(third.follower.state)], [NEWEST_LEVEL, LEVELS.fences])
    for (const server of [first, third]) publishWithKey(server, 'order')
    third.pausedUntil = 0
    world.run(CALM_MS)
    assert.deepEqual(publishedOn(first), ['order'])
    assertUpgraded(world)
  }
})

test("U6: a key's writes count once while they stream to all servers through the rise", () => {
  const { world, first, send } = begin()
  world.roster = { ...ALL, live: [1, 2] }
  world.run(6000)
  send(first, 'channel', { channel: 'news' })
  world.roster = ALL
  const ids: string[] = []
  while (world.servers.some(({ follower }) => levelOf(follower.state) < LEVELS.workflows)) {
    ids.push(`order-${ids.length}`)
    for (const server of world.servers) publishWithKey(server, ids.at(-1)!)
    // With a slow log, writes queue up behind the event of the rise.
    for (const append of world.appends) append.due = Math.ceil(append.due / 300) * 300
    world.run(1)
  }
  world.run(2000)
  for (const id of ids) publishWithKey(first, id)
  world.run(2000)
  assert.deepEqual(publishedOn(first), ids.sort())
})
