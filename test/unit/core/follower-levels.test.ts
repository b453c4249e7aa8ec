/** The feature level on the log engine, and what it adds there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rulesOf } from '../../../src/core/log-engine/levels.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { scopeOfKey } from '../../../src/protocol/id-scope.ts'
import { describeRules, levelOf, NEWEST_LEVEL, type Offer } from '../../../src/protocol/levels.ts'
import { SCOPES_LEVEL, SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { APP, linesIn, type Server, World } from './follower-world.ts'

const LAST_RELEASE = { knows: SERVED_LEVEL, holds: false }
const WITHOUT_SCOPES = { knows: SCOPES_LEVEL - 1, holds: false }
const CALM_MS = 40_000
const ALL = { ranks: [1, 2, 3], live: [1, 2, 3] }

function replace(server: Server, rules: Offer): void {
  server.app = { ...APP, rules }
  server.restart()
}

/** Begins a cluster at the oldest level, which then rises as far as this release allows. */
function begin(seed = 1, release: Offer = APP.rules) {
  const world = new World(seed, 1 << 20, 'old')
  world.roster = ALL
  for (const server of world.servers) replace(server, release)
  world.run(10_000)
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

function assertUpgraded({ servers }: World, message = ''): void {
  for (const { state, follower, files } of servers)
    assert.deepEqual([state, levelOf(follower.state), files], ['following', NEWEST_LEVEL, servers[0]!.files], message)
}

test('U3: the level rises when all servers run, know it and do not hold it', () => {
  const { world, first, second, third } = begin(1, LAST_RELEASE)
  const status = (): string => {
    world.run(10_000)
    return describeRules(rulesOf(first.follower)!)
  }
  replace(first, APP.rules)
  replace(third, { ...APP.rules, holds: true })
  assert.equal(
    status(),
    'level 18 is in force, and level 19 waits: server 2 has an older version; server 3 has HOLD_RULES=1',
  )
  world.roster = { ...ALL, live: [1, 2] }
  for (const server of [second, third]) replace(server, APP.rules)
  assert.equal(status(), 'level 18 is in force, and level 19 waits: server 3 is away')
  world.roster = ALL
  assert.equal(status(), `level ${NEWEST_LEVEL} is in force`)
  assert.ok(linesIn(first.files).at(-1)!.time >= 30_000, 'the event has its time')
  assertUpgraded(world)
})

test('U1: in a storm, a server that is taken back too late stops before the event, and no other server stops', () => {
  let stops = 0
  for (let seed = 1; seed <= 30; seed++) {
    const { world } = begin(seed, LAST_RELEASE)
    const { random, servers } = world
    world.isStormy = true
    for (let turn = 0; turn < 60; turn++) {
      const server = random.pick(servers)
      // The marker refuses an old version once the server has folded the event.
      const mayGoBack = linesIn(server.files).every(({ body }) => body.level !== NEWEST_LEVEL)
      if (random.chance(0.4)) replace(server, mayGoBack && random.chance(0.3) ? LAST_RELEASE : APP.rules)
      random.pick(servers).ask('login', `id-${turn}`, { user: 'ana' })
      world.run(random.between(100, 1500))
      for (const { app, follower, stopped } of servers) {
        assert.ok(levelOf(follower.state) <= app.rules.knows, `seed ${seed}`)
        if (stopped === null) continue
        assert.match(stopped, /needs level 19 of the rules, and this version knows levels up to 18/, `seed ${seed}`)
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
    const { world, first, send } = begin(seed, WITHOUT_SCOPES)
    const { servers, random } = world
    const publish = (key: string, id: string): void => {
      const data = { user: key, channel: 'news', message: id }
      random.pick(servers).ask('publish', id, data, undefined, undefined, scopeOfKey(key))
      world.run(random.between(0, 300))
    }
    send(first, 'channel', { channel: 'news' })
    first.ask('publish', 'early', { user: 'shop', channel: 'news', message: 'early' })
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

test('U7: below the served level, only rises are ordered, and a refusal names the server that is missing', () => {
  const { world, first, send } = begin(1, WITHOUT_SCOPES)
  world.roster = { ...ALL, live: [1, 2] }
  for (const server of world.servers) replace(server, { ...APP.rules, holds: true })
  world.run(20_000)
  const refusals: string[] = []
  for (const service of ['login', 'users'])
    first.ask(service, service, { user: 'ana' }, (outcome) => {
      if ('refusal' in outcome) refusals.push(`${outcome.refusal.code}: ${outcome.refusal.description}`)
    })
  world.run(2000)
  assert.equal(refusals.length, 2)
  for (const refusal of refusals) assert.match(refusal, /^unavailable: .*level 11.*start server 3 .*compasso forget 3$/)
  world.roster = ALL
  world.run(10_000)
  assert.deepEqual(new Set(linesIn(first.files).map(({ log }) => log)), new Set(['_rules']))
  assert.deepEqual([levelOf(first.follower.state), send(first, 'login', { user: 'ana' })], [SERVED_LEVEL, ['ok']])
})

for (const [release, remedy] of [
  [WITHOUT_SCOPES, /level 11 .*: stop all servers/],
  [{ ...LAST_RELEASE, holds: true }, /level 6 .*remove HOLD_RULES first/],
] as const)
  test(`U7: a server stops beside one that knows level ${release.knows} and serves below the gate`, () => {
    const { world, first, third, send } = begin(1, release)
    replace(third, APP.rules)
    world.run(20_000)
    assert.match(third.stopped!, remedy)
    assert.deepEqual([first.stopped, send(first, 'login', { user: 'ana' })], [null, ['ok']])
    for (const server of world.servers) replace(server, APP.rules)
    world.run(CALM_MS)
    assertUpgraded(world)
  })
