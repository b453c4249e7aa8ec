/** `job.race` and `job.all` cancel their losers, however deep their operations lie, and so does each replay. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type FullClient, type FullWorkflowContext, JobError } from '../../../src/client/client.ts'
import { workflowTest } from './scene.ts'

const MINUTE = 60_000
type Tools = {
  job: FullWorkflowContext<number>
  /** A run that notes each call, and then calls the function. */
  effect(name: string, then?: () => unknown): Promise<unknown>
  /** Sends the signal `note`. */
  send(value: unknown): Promise<unknown>
}

const nap = (job: FullWorkflowContext<number>) => async () => job.sleep('nap', 1000).then(() => 'slept')

const SHAPES: Record<string, [result: unknown, effects: string[], handler: (tools: Tools) => Promise<unknown>]> = {
  'a run in its back-off is not tried again after its undo': [
    'slept',
    ['book', 'undo'],
    async ({ job, effect }) => {
      const book = async () => effect('book', () => Promise.reject(new JobError('busy', { delayMs: 5000 })))
      const winner = await job.race(book, nap(job))
      await effect('undo')
      return winner
    },
  ],
  'a run that is under way is waited for, and its branch only cleans up': [
    'slept',
    ['hotel', 'undo'],
    ({ job, effect }) =>
      job.race(async () => {
        try {
          await effect('hotel', () => sleep(3000))
          await effect('flight')
        } finally {
          await effect('undo')
        }
      }, nap(job)),
  ],
  'a branch that awaits a timer meanwhile begins nothing, and no new round': [
    0,
    [],
    async ({ job, effect }) => {
      const late = (then: () => Promise<unknown>) => async () => sleep(50).then(then)
      await job.race(
        late(() => effect('late')),
        late(() => job.beginAgain(1)),
        () => 'at once',
      )
      await sleep(100)
      return job.payload
    },
  ],
  'a loser that would go on leaves its signal to the next wait': [
    1,
    ['send'],
    async ({ job, effect, send }) => {
      await job.race(async () => effect(`tool ${await job.waitFor('note')}`), nap(job))
      await effect('send', () => send(1))
      return job.waitFor('note', { timeoutMs: MINUTE })
    },
  ],
  'a loser whose winner had ended before leaves its signal to the next round': [
    1,
    ['plan'],
    async ({ job, effect, send }) => {
      if (job.payload > 0) return job.waitFor('note', { timeoutMs: MINUTE })
      await effect('plan', () => void sleep(500).then(() => send(1)))
      await job.race(
        async () => job.waitFor('note'),
        () => 'at once',
      )
      await job.sleep('nap', 1000)
      return job.beginAgain(1)
    },
  ],
  'the branches of a race within a loser have lost too': [
    'slept',
    [],
    ({ job, effect }) => {
      const inner = (name: string) => async () => job.sleep(name, 5000).then(() => effect(name))
      return job.race(() => job.race(inner('a'), inner('b')), nap(job))
    },
  ],
  'a run that was begun before the race goes on': [
    ['at once', 'booked'],
    ['before'],
    async ({ job, effect }) => {
      const before = effect('before', () => 'booked')
      return [
        await job.race(
          () => before,
          () => 'at once',
        ),
        await before,
      ]
    },
  ],
  'job.all gives the values in the order of its functions': [
    [['slept', 'booked'], []],
    ['book'],
    async ({ job, effect }) => [await job.all(nap(job), () => effect('book', () => 'booked')), await job.all()],
  ],
  'after a failure in job.all, the other branches go no further': [
    'run_failed',
    ['book'],
    ({ job, effect }) =>
      job
        .all(
          async () => job.sleep('nap', 1000).then(() => effect('remind')),
          () => effect('book', () => Promise.reject(new JobError('no', { final: true }))),
        )
        .catch(({ code }) => code),
  ],
  'an error wins too': [
    'run_failed',
    ['book'],
    ({ job, effect }) =>
      job
        .race(
          () => effect('book', () => Promise.reject(new JobError('no', { final: true }))),
          async () => job.sleep('nap', 1000).then(() => effect('remind')),
        )
        .catch(({ code }) => code),
  ],
}

async function play(client: FullClient, handler: (tools: Tools) => Promise<unknown>): Promise<[unknown, string[]]> {
  const trips = client.workflow<number>('trips')
  await trips.set({ attempts: 3 })
  const effects: string[] = []
  trips.work({ onError() {} }, async (job) => {
    const effect: Tools['effect'] = (name, then) => job.run(name, () => effects.push(name) && then?.())
    const result = await handler({ job, effect, send: (value) => trips.signal(job.id, 'note', value) })
    // The losers get time to go on, and each waking is a replay.
    for (const _ of [1, 2]) await job.sleep('afterwards', MINUTE)
    return result
  })
  return [await (await trips.start('a', 0)).result(), effects]
}

for (const [shape, [result, effects, handler]] of Object.entries(SHAPES))
  workflowTest(shape, async ({ client }) => assert.deepEqual(await play(client, handler), [result, effects]))

workflowTest('promises in place of functions are refused with an example', async ({ client }) => {
  const [message] = await play(client, ({ job }) => job.race(job.sleep('nap', 1) as never).catch(String))
  assert.match(String(message), /^TypeError: job\.race needs functions, as in job\.race\(\(\) => /)
})
