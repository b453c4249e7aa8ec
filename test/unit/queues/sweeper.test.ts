/** Which jobs a server drops because of their lines, and which it must not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { createCompletion, type Files, MissingLines } from '../../../src/server/queues/completion.ts'
import { createSweeper } from '../../../src/server/queues/sweeper.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import type { Manifest } from '../../../src/store/compaction/manifest.ts'
import { waitFor } from '../../support/wait.ts'
import { createBench } from './harness.ts'

function setUp() {
  const bench = createBench()
  const { call, state, lines } = bench
  call('queue.set', { queue: 'q' })
  const disk = { has: new Set<number>(), base: { cut: 0, position: 0 } }
  const files: Files = {
    readArchived: assert.fail,
    manifest: () => ({ ...disk.base, files: {} }) as Manifest,
    readable(log) {
      const bytes = Buffer.from([...disk.has].map((n) => `{"n":${n},${lines[n - 1]!.slice(1)}`).join(''))
      return { log, length: bytes.length, read: async (start, end) => bytes.subarray(start, end) }
    },
    isBehind: () => false,
    query: () => assert.fail(),
  }
  const completion = createCompletion(files, state)
  const errors: Error[] = []
  const sweeper = createSweeper({
    state,
    position: () => lines.length,
    canWrite: () => true,
    erasedAmong: (jobs) => completion.erasedAmong(jobs),
    ask: async (service, data) => assert.equal(call(service, data).status, 'OK'),
    onError: (error) => errors.push(error),
  })
  const add = (user: string, more: Data = {}): number => {
    const { n } = call('enqueue', { channel: 'q', user, payload: user, ...more })
    disk.has.add(n)
    return n
  }
  const open = (): number[] => [...state.queues.byName.get('q')!.jobs.values()].map(({ n }) => n)
  const until = (isDone: () => boolean) =>
    waitFor(() => {
      sweeper.look()
      return isDone()
    }, 'the sweep')
  const take = (max: number) => call('queue.take', { queue: 'q', max })
  return { ...bench, disk, completion, sweeper, errors, add, open, until, take }
}

test("an erased user's jobs are dropped wherever they are, and no result is written before that", async () => {
  const { call, add, take, open, until, state } = setUp()
  const [dead, leased, other] = [add('eva'), add('eva'), add('ana')]
  call('queue.finish', { queue: 'q', lease: take(1).lease, failed: [{ n: dead, error: 'no', final: true }] })
  const leases = new Map([leased, other].map((n) => [n, take(1).lease]))
  const finish = (n: number) => call('queue.finish', { queue: 'q', lease: leases.get(n), done: [{ n, result: 1 }] })
  add('eva', { delay_ms: 60_000 })
  call('(erase)', { kind: 'user', user: 'eva' })
  assert.deepEqual([finish(leased).code, finish(other).code], ['unavailable', 'unavailable'])
  await until(() => open().length === 1)
  state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
  assert.equal(finish(other).code, 'unavailable', 'a rebase may have brought other jobs')
  await until(() => state.queues.swept > 0)
  assert.deepEqual([finish(leased).code, finish(other).status], ['lease_lost', 'OK'])
})

test('a take leaves out erased jobs, and has no lease if none is left', async () => {
  const { call, add, take, completion } = setUp()
  const [first, second, third] = [add('eva'), add('ana'), add('eva')]
  call('(erase)', { kind: 'user', user: 'eva' })
  const erased: number[] = []
  const next = (max: number) => completion.take(take(max), (jobs) => erased.push(...jobs))
  assert.deepEqual(
    ((await next(2)).jobs as Data[]).map(({ n }) => n),
    [second],
  )
  const { lease, jobs } = await next(1)
  assert.deepEqual([lease, jobs, erased], [null, [], [first, third]])
})

test('a take gets no lines if one is missing, or if an erasure begins or ends while they are read', async () => {
  const { call, add, take, completion, disk, cut, state } = setUp()
  const n = add('eva')
  const taken = take(1)
  const read = () => completion.takeLines(taken)
  disk.has.delete(n)
  assert.equal(await read(), null)
  disk.has.add(n)
  assert.equal(JSON.parse(String(await read())).payload, 'eva')
  const before = read()
  call('(erase)', { kind: 'user', user: 'eva' })
  assert.equal(await before, null)
  const during = read()
  cut()
  state.storage.lingering = []
  assert.equal(await during, null)
})

test("a missing line counts as erased only before the server's snapshot, in a cluster that has erased", async () => {
  const { call, add, disk, cut, completion, state, until, errors, open } = setUp()
  const [gone, kept] = [add('eva'), add('ana')]
  disk.has.delete(gone)
  disk.base = cut()
  await assert.rejects(completion.erasedAmong([gone]), MissingLines)
  call('(erase)', { kind: 'user', user: 'eva' })
  disk.base = cut()
  state.storage.lingering = []
  const unwritten = add('ana')
  disk.has.delete(unwritten)
  await until(() => open().length === 2)
  call('(erase)', { kind: 'user', user: 'rui' })
  await until(() => errors.length > 0)
  assert.ok(errors[0] instanceof MissingLines)
  assert.deepEqual(open(), [kept, unwritten])
})
