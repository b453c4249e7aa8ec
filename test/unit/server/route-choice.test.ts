/** Two servers choose their route, on a virtual clock, with links and a proxy that can fail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instance, Rank } from '../../../src/protocol/replica.ts'
import { Choice } from '../../../src/server/peers/route/choice.ts'

const NAMES = ['a', 'b'] as Instance[]
/** A member that has something to wait for sends an ack this often, ms. */
const ACK_MS = 100

function start({ isOnlyRoute = false, proxies = 1, slackMs = 0 } = {}) {
  let queue: { at: number; to: number; act(): void }[] = []
  const world = {
    now: 1000,
    /** For each sender, whether its direct messages are lost. */
    isCut: [isOnlyRoute, isOnlyRoute],
    pausedUntil: [0, 0],
    isDead: [false, false],
    directMs: 1,
    calls: 0,
    lost: [] as string[],
    told: [] as string[],
  }
  const later = (ms: number, to: number, act: () => void): unknown => queue.push({ at: world.now + ms, to, act })
  const direct = (from: number, act: () => void): unknown => world.isCut[from] || later(world.directMs, 1 - from, act)
  const speak = (from: number): unknown => direct(from, () => choices[1 - from]!.heard(NAMES[from]!, world.now))
  const choices: Choice[] = NAMES.map(
    (name, own) =>
      new Choice({
        isOnlyRoute,
        slackMs: () => slackMs,
        ping: () => direct(own, () => speak(1 - own)),
        call(to, call) {
          world.calls++
          if (world.isDead[1 - own]) later(2, own, () => choices[own]!.absent(to, 'first', world.now))
          else later(2, 1 - own, () => choices[1 - own]!.called(name, (own + 1) as Rank, call, world.now))
        },
        onReach: (server, isReached) => isReached || world.lost.push(server),
        onChange: (rank, isThroughProxy) =>
          world.told.push(`${name} to ${rank}: ${isThroughProxy ? 'proxy' : 'direct'}`),
      }),
  )
  const isRunning = (own: number): boolean => !world.isDead[own] && world.now >= world.pausedUntil[own]!
  const run = (ms: number): void => {
    for (const until = world.now + ms; world.now < until; world.now++) {
      // As in Node, timers come before input.
      for (const [own, choice] of choices.entries()) {
        if (!isRunning(own)) continue
        if (world.now >= choice.dueAt) choice.review(world.now)
        if (world.now % ACK_MS !== 0) continue
        choice.sending(world.now)
        speak(own)
      }
      const due = queue.filter(({ at, to }) => at <= world.now && isRunning(to))
      queue = queue.filter((one) => !due.includes(one))
      for (const { act } of due) act()
    }
  }
  for (const [own, choice] of choices.entries()) {
    choice.setProxies(proxies, world.now)
    choice.watch(new Set([NAMES[1 - own]!]), world.now)
  }
  run(1000)
  const close = (own: number): void => choices[own]!.closed(NAMES[1 - own]!, world.now)
  const routed = (): number[] => choices.map(({ throughProxy }) => throughProxy.size)
  return { world, choices, run, close, routed }
}

test('while the links work, nobody is called', () => {
  const { world, run } = start()
  run(10_000)
  assert.deepEqual([world.calls, world.told, world.lost], [0, [], []])
})

test('after a silent cut in one direction or both, the proxy is in use within half a second', () => {
  for (const isCut of [
    [true, true],
    [true, false],
    [false, true],
  ]) {
    for (let phase = 0; phase < ACK_MS; phase += 9) {
      const { world, run, routed } = start()
      run(phase)
      world.isCut = isCut
      run(500)
      assert.deepEqual(routed(), [1, 1])
      run(5000)
      world.isCut = [false, false]
      run(3000)
      assert.deepEqual(world.told.sort(), ['a to 2: direct', 'a to 2: proxy', 'b to 1: direct', 'b to 1: proxy'])
      const { calls } = world
      run(2000)
      assert.deepEqual([world.calls, world.lost], [calls, []])
    }
  }
})

test('a link that comes and goes does not change the route each time', () => {
  const { world, run } = start()
  for (let round = 0; round < 10; round++) {
    world.isCut = [true, true]
    run(600)
    world.isCut = [false, false]
    run(600)
  }
  assert.equal(world.told.length, 2)
})

test('a server that stands still for a while is neither lost nor reached through the proxy', () => {
  for (const directMs of [1, 40])
    for (const ms of [120, 300, 900, 2500]) {
      const { world, run } = start()
      world.directMs = directMs
      for (let round = 0; round < 5; round++) {
        world.pausedUntil[1] = world.now + ms
        run(ms + 330)
      }
      assert.deepEqual([world.told, world.lost], [[], []])
    }
})

test('closed connections move to the proxy at once, and nobody is lost', () => {
  const { world, run, close, routed } = start()
  world.isCut = [true, true]
  close(0)
  close(1)
  run(10)
  assert.deepEqual(routed(), [1, 1])
  run(5000)
  assert.deepEqual(world.lost, [])
})

test('a killed server is lost as soon as the proxy says that it is absent', () => {
  const { world, run, close } = start()
  world.isDead[1] = true
  close(0)
  assert.deepEqual(world.lost, [])
  run(5)
  assert.deepEqual([world.lost, world.told], [['b'], []])
})

test('a killed server is lost at once if a proxy has died with it', () => {
  for (const proxies of [1, 2]) {
    const { world, choices, run, close } = start({ proxies })
    world.isDead[1] = true
    close(0)
    choices[0]!.setProxies(proxies - 1, world.now)
    run(5)
    assert.deepEqual(world.lost, ['b'])
  }
})

test('if a proxy says nothing, a server whose connection has closed is lost after a second', () => {
  const { world, run, close } = start({ proxies: 2 })
  world.isDead[1] = true
  close(0)
  run(990)
  assert.deepEqual(world.lost, [])
  run(20)
  assert.deepEqual(world.lost, ['b'])
})

test('the loss of the proxy alone loses nobody', () => {
  const { world, choices, run } = start()
  choices[0]!.setProxies(0, world.now)
  world.pausedUntil[1] = world.now + 500
  run(2000)
  assert.deepEqual(world.lost, [])
})

test('as the only route, the proxy is used from the start, and reports a killed server', () => {
  const { world, choices, run, routed } = start({ isOnlyRoute: true })
  run(5000)
  assert.deepEqual([routed(), world.lost, world.told.length], [[1, 1], [], 2])
  world.isDead[1] = true
  choices[0]!.left(NAMES[1]!, world.now)
  run(5)
  assert.deepEqual(world.lost, ['b'])
})

test('a server that is reached through the proxy may stand still for as long as one that is reached directly', () => {
  for (const how of ['only route', 'silent cut', 'closed']) {
    const { world, run, close, routed } = start({ isOnlyRoute: how === 'only route' })
    world.isCut = [true, true]
    if (how === 'closed') for (const own of [0, 1]) close(own)
    run(1000)
    assert.deepEqual(routed(), [1, 1], how)
    world.pausedUntil[1] = world.now + 2500
    run(4000)
    assert.deepEqual(world.lost, [], how)
    world.pausedUntil[1] = world.now + 5000
    run(4000)
    assert.deepEqual(world.lost, ['b'], how)
  }
})

test('a server that leaves one proxy is not lost while it answers through another', () => {
  const { world, choices, run } = start({ isOnlyRoute: true })
  choices[0]!.left(NAMES[1]!, world.now)
  run(2000)
  assert.deepEqual(world.lost, [])
})

test('a server that stands still while it waits for an answer does not blame the other', () => {
  const { world, choices, run } = start({ isOnlyRoute: true })
  choices[0]!.left(NAMES[1]!, world.now)
  world.pausedUntil[0] = world.now + 5000
  run(6000)
  assert.deepEqual(world.lost, ['a'])
})

test('a server whose address is unknown gets messages for as long as it asks for them', () => {
  const { world, choices, run, routed } = start()
  choices[0]!.watch(new Set(), world.now)
  world.isCut = [true, true]
  run(3000)
  assert.deepEqual(routed(), [1, 1])
  world.isDead[1] = true
  run(1100)
  assert.equal(routed()[0], 0)
})

test('with slack, a slow link causes no calls, but a cut one is still replaced by the proxy', () => {
  const callsWith = (slackMs: number): number => {
    const { world, run, routed } = start({ slackMs })
    world.directMs = 900
    run(5000)
    const { calls } = world
    world.isCut = [true, true]
    run(5000)
    assert.deepEqual([routed(), world.lost], [[1, 1], []])
    return calls
  }
  assert.ok(callsWith(0) > 0)
  assert.equal(callsWith(400), 0)
})

test('no slack delays the report of a killed server', () => {
  const { world, run, close } = start({ slackMs: 2000 })
  world.isDead[1] = true
  run(5)
  close(0)
  run(5)
  assert.deepEqual(world.lost, ['b'])
})
