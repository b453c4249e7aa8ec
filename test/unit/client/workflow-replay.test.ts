import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Branches } from '../../../src/client/queues/workflows/branches.ts'
import { AwaitedPromise } from '../../../src/client/queues/workflows/promise.ts'
import { type Kind, Replay } from '../../../src/client/queues/workflows/replay.ts'

const create = () => AwaitedPromise.create(() => {})

test('a promise knows whether anything goes on when it is settled', () => {
  const uses: [use: (promise: Promise<unknown>) => unknown, isAwaited: boolean][] = [
    [() => {}, false],
    [(promise) => promise.catch(() => {}), false],
    [async (promise) => await promise, true],
    [async (promise) => await promise.catch(() => {}), true],
    [(promise) => promise.then(() => {}), true],
    [(promise) => promise.then(() => {}).catch(() => {}), true],
    [(promise) => promise.finally(() => {}), true],
    [(promise) => Promise.allSettled([promise]), true],
    [(promise) => Promise.race([promise]), true],
  ]
  for (const [use, isAwaited] of uses) {
    const { promise } = create()
    use(promise)
    assert.deepEqual([promise.isAwaited, promise.hasLost], [isAwaited, false], String(use))
  }
})

test('a promise has lost when another member has settled its combinator, and until it is awaited again', async () => {
  for (const [combinator, outcome, hasLost] of [
    ['race', 'resolve', true],
    ['race', 'reject', true],
    ['any', 'resolve', true],
    ['any', 'reject', false],
    ['all', 'resolve', false],
    ['all', 'reject', true],
    ['allSettled', 'reject', false],
  ] as const)
    for (const wrap of [(promise: Promise<unknown>) => promise, (promise: Promise<unknown>) => promise.then(String)]) {
      const [first, { promise }] = [create(), create()]
      ;(Promise[combinator] as typeof Promise.race).call(Promise, [wrap(first.promise), wrap(promise)]).catch(() => {})
      first[outcome](1)
      await turn()
      assert.deepEqual([promise.hasLost, promise.isAwaited], [hasLost, !hasLost], `${combinator} ${outcome}`)
      void Promise.race([promise])
      assert.deepEqual([promise.hasLost, promise.isAwaited], [false, true])
    }
})

test('promises that share a callback of the program do not race', async () => {
  const [first, { promise }] = [create(), create()]
  const ignore = (): void => {}
  for (const one of [first.promise, promise]) one.then(ignore, ignore)
  first.resolve(1)
  await turn()
  assert.equal(promise.isAwaited, true)
})

/** A replay whose keys look like `signal go 0`. */
function replayOf(record: string[] = []) {
  const [begun, branches] = [[] as string[], new Branches(() => {})]
  const replay = new Replay<null>(record, {
    keyOf: (...parts) => parts.join(' '),
    onBegun: ({ key }) => void begun.push(key),
    branches,
    onCancelled() {},
    onUse() {},
    onRejecting() {},
  })
  let ends = 0
  return {
    replay,
    begun,
    begin: (kind: Kind, name: string, isEndless = kind === 'signal') => replay.begin(kind, name, null, isEndless),
    /** Adds endings, whose values are their numbers, and delivers all that it can. */
    async end(...keys: string[]) {
      for (const key of keys) replay.addEnding({ key, end: ++ends, value: ends })
      do await turn()
      while (replay.deliverNext())
    },
  }
}

test('the earlier ending wins a race, also if the handler comes to the race after both', async () => {
  const { begin, end } = replayOf()
  const [a, b] = [begin('step', 'a'), begin('step', 'b')]
  await end('step b 0', 'step a 0')
  const race = Promise.race([a, b])
  await end()
  assert.equal(await race, 1)
})

test('no ending is delivered after that of an operation which the handler has not begun', async () => {
  const { replay, begin, end } = replayOf(['run old 0', 'run next 0'])
  const got: unknown[] = []
  void begin('run', 'next').then((value) => got.push(value))
  await end('run old 0', 'run next 0')
  assert.deepEqual([got, replay.missing], [[], 'run old 0'])
})

test('a new wait takes over one that has lost a race, with its signal', async () => {
  const { replay, begun, begin, end } = replayOf()
  void Promise.race([begin('signal', 'go'), begin('sleep', 'pause')])
  await end('sleep pause 0', 'signal go 0')
  assert.deepEqual(
    replay.unread.map(({ key }) => key),
    ['signal go 0'],
  )
  const next = begin('signal', 'go').then((value) => value)
  await end()
  assert.equal(await next, 2)
  assert.deepEqual([begun, replay.unread], [['signal go 0', 'sleep pause 0'], []])
})

test('a wait with a time-out gets the signal of a lost wait, which waits anew if it is awaited again', async () => {
  const { begun, begin, end } = replayOf()
  const lost = begin('signal', 'go')
  void Promise.race([lost, begin('sleep', 'pause')])
  await end('sleep pause 0')
  const timed = begin('signal', 'go', false).then((value) => value)
  await end('signal go 0')
  assert.equal(await timed, 2)
  const again = lost.then((value) => value)
  assert.equal(begun.at(-1), 'signal go 2')
  await end('signal go 1')
  assert.equal(await again, 3)
})

test('waits that are awaited side by side get a signal each', async () => {
  const { begin, end } = replayOf()
  const both = Promise.all([begin('signal', 'go'), begin('signal', 'go')])
  await end('signal go 0', 'signal go 1')
  assert.deepEqual(await both, [1, 2])
})
