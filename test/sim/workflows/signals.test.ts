/**
 * Which wait of a workflow gets which signal, for each shape of a handler and each way of writing its waits:
 *
 * 1. The handler hears each signal once, and those of one name in their order, wherever they arrive.
 * 2. A later replay hears the same.
 * 3. No function of a run is called twice.
 *
 * clients/python/tests/test_workflow_signals.py has the same shapes.
 */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FullClient, FullWorkflowContext } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const DAY = 86_400_000
type Job = FullWorkflowContext<{ round: number; heard?: unknown }>

const WAITS: Record<string, (job: Job) => Promise<unknown>> = {
  itself: (job) => job.waitFor('note'),
  'an async function': async (job) => job.waitFor('note'),
  'an async function with a time-out': async (job) => await job.waitFor('note', { timeoutMs: DAY }),
  'a new promise': (job) => new Promise((resolve, reject) => job.waitFor('note').then(resolve).catch(reject)),
}

type Tools = {
  job: Job
  wait(): Promise<unknown>
  /** Races a wait against a sleep. */
  race(wait?: () => Promise<unknown>): Promise<unknown>
  first(...branches: [() => Promise<unknown>, () => Promise<unknown>]): Promise<unknown>
  /** A run during which these signals arrive. */
  work(...signals: unknown[]): Promise<unknown>
}

const SHAPES: Record<string, [heard: unknown, handler: (tools: Tools) => Promise<unknown>]> = {
  'a signal between two races': [
    [null, 1, null],
    async ({ race, work }) => [await race(), await work(1).then(() => work().then(() => race())), await race()],
  ],
  'a burst after several lost races': [
    [1, 2, 3, 4, 5, null],
    async ({ race, work }) => {
      for (const _ of numbers(3)) await race()
      await work(1, 2, 3, 4, 5)
      const heard = []
      for (const _ of numbers(6)) heard.push(await race())
      return heard
    },
  ],
  'a race whose winner has ended before': [
    1,
    async ({ wait, race, first, work }) => {
      const done = work()
      await done
      await first(wait, () => done)
      await work(1)
      return race()
    },
  ],
  'a race whose winner is an async function': [
    1,
    async ({ job, wait, race, work }) => {
      await job.race(wait, async () => job.sleep('nap', 1000))
      await work(1)
      return race()
    },
  ],
  'a value that a run reads after a sleep': [
    [1, null],
    async ({ job, wait, race, work }) => {
      await work(1)
      let heard: unknown
      await job.all(
        async () => (heard = await wait()),
        () => job.sleep('a month', 1000),
      )
      return [await job.run('read', () => heard), await race()]
    },
  ],
  'a wait that does not wait at all': [
    1,
    async ({ job, race, work }) => {
      await race()
      await work(1)
      return job.waitFor('note', { timeoutMs: 0 })
    },
  ],
  'signals before the next round, whose payload has the time': [
    [1, 2, null],
    async ({ job, race, work }) => {
      if (job.payload.round++ > 0) return [await race(), await race(), await race()]
      for (const _ of numbers(2)) await race()
      await work(1, 2)
      return job.beginAgain({ ...job.payload, heard: Date.now() })
    },
  ],
  'a handler that changes its values, and awaits timers': [
    1,
    async ({ job, race, work }) => {
      await sleep(2000)
      const turns = await job.run('turns', () => ['first'])
      await race()
      await work(1)
      await job.run(turns.pop()!, () => {})
      await sleep(50)
      return race()
    },
  ],
  'several waits together, in a loop': [
    [1, 2, 3, 4, 5, 6, null],
    async ({ job, wait, race, work }) => {
      const heard = []
      for (const first of [1, 4]) {
        const all = await job.all(wait, wait, wait, () => work(first, first + 1, first + 2))
        heard.push(...all.slice(0, 3))
      }
      return [...heard, await race()]
    },
  ],
  'a wait beside a longer branch': [
    [1, null],
    async ({ job, wait, race, work }) => {
      const [first] = await job.all(wait, () => work().then(() => work(1)))
      return [first, await race()]
    },
  ],
  'branches that each need a signal': [
    [1, 2],
    ({ job, wait, work }) =>
      job.all(wait, () =>
        work()
          .then(() => work(1))
          .then(() => work(2))
          .then(wait),
      ),
  ],
  'a branch that goes on from its signal': [
    [1, null],
    ({ job, wait, race, work }) =>
      job.all(
        () => wait().finally(work),
        () =>
          work()
            .then(() => work(1))
            .then(() => race()),
      ),
  ],
  'one wait that is raced again in each turn': [
    [null, 1, null],
    async ({ job, race, work }) => {
      const cancel = job.waitFor('note')
      const heard = [await race(() => cancel)]
      await work(1)
      heard.push(await race(() => cancel))
      if (heard[1] !== null) await work()
      return [...heard, await race()]
    },
  ],
  'a wait that was begun before its race, and is not raced again': [
    [1, 2],
    async ({ job, race, work }) => {
      if (job.payload.round > 0) return [job.payload.heard, await race()]
      const [early, late] = [job.waitFor('note'), job.waitFor('note')]
      for (const wait of [early, late]) await race(() => wait)
      await work(1, 2)
      return job.beginAgain({ round: 1, heard: await race() })
    },
  ],
  'a flag that ends a loop': [
    [1, null],
    async ({ job, wait, race, work }) => {
      let flag: unknown
      await job.all(
        async () => (flag = await wait()),
        async () => {
          for (let turn = 0; flag === undefined; turn++) await (turn === 2 ? work(1) : work())
        },
      )
      return [flag, await race()]
    },
  ],
  'a value that only the next payload has': [
    [1, null],
    async ({ job, wait, race, work }) => {
      if (job.payload.round > 0) return [job.payload.heard, await race()]
      let heard: unknown
      return job.all(
        async () => (heard = await wait()),
        async () => {
          await work()
          await work(1)
          await work()
          return job.beginAgain({ round: 1, heard })
        },
      )
    },
  ],
}

async function play(client: FullClient, waitOf: (job: Job) => Promise<unknown>, shape: (tools: Tools) => unknown) {
  const flows = client.workflow<Job['payload']>('flows')
  await flows.set({ attempts: 1 })
  const calls: string[] = []
  const replays: unknown[] = []
  flows.work(async (job) => {
    const wait = () => waitOf(job)
    const first: Tools['first'] = (...branches) =>
      waitOf === WAITS.itself ? Promise.race(branches.map((call) => call())) : job.race(...branches)
    const race = async (one = wait) => (await first(one, () => job.sleep('pause', 1000))) ?? null
    const work = (...signals: unknown[]) =>
      job.run('work', async ({ id }) => {
        calls.push(id)
        for (const value of signals) await flows.signal('a', 'note', value)
        await sleep(50)
      })
    const heard = await shape({ job, wait, race, first, work })
    await job.sleep('replay', 5000)
    replays.push(heard)
    await job.sleep('replay', 5000)
  })
  await (await flows.start('a', { round: 0 })).result()
  assert.equal(new Set(calls).size, calls.length)
  assert.ok(replays.length > 1)
  return replays
}

for (const [shape, [heard, handler]] of Object.entries(SHAPES))
  for (const [way, waitOf] of Object.entries(WAITS))
    workflowTest(`${shape}: the wait is ${way}`, async ({ client }) => {
      for (const replay of await play(client, waitOf, handler)) assert.deepEqual(replay, heard)
    })

workflowTest('a worker of 0.5.0 moves the signals that it has withdrawn, and keeps their order', async (scene) => {
  const flows = await scene.flows('flows')
  const { n, id } = await flows.add(null)
  const { lease } = await scene.client.call('queue.take', {
    queue: 'flows',
    worker: 'old',
    workflow: true,
    waits: true,
  })
  const running = { queue: 'flows', n, lease: lease! }
  const waitOf = (index: number) => ({ kind: 'signal' as const, name: 'note', index })
  for (const index of [0, 1]) {
    await scene.client.call('wait:add', { ...running, waits: [waitOf(index)] })
    await flows.signal(id, 'note', `signal ${index}`)
  }
  await scene.client.call('wait:add', { ...running, waits: [waitOf(2)], withdraw: [{ name: 'note' }], after: 1 })
  const { entries } = await scene.client.call('workflow:record', running)
  assert.deepEqual(
    entries.map(({ result }) => result),
    [undefined, 'signal 1', 'signal 0'],
  )
  assert.ok(entries[2]!.end < entries[1]!.end)
})
