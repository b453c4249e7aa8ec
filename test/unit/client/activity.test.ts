/** What a worker concludes from the promises of a handler, for many shapes of handler. It depends on V8's internals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { HandlerRun } from '../../../src/client/closing/run.ts'
import { Activity } from '../../../src/client/queues/steps/activity.ts'
import { Wait } from '../../../src/client/queues/steps/wait.ts'

type Begin = () => Promise<unknown>

const returning = async (begin: Begin): Promise<unknown> => begin()

/** Each gives a promise that stays pending as long as that of `inner` does. */
const LAYERS: Record<string, (inner: Begin, wait: Begin) => Promise<unknown>> = {
  returns: async (inner) => inner(),
  awaits: async (inner) => await inner(),
  chains: (inner) => inner().then((value) => value),
  'runs in a callback': (inner) => Promise.resolve().then(inner),
  'joins a wait': (inner, wait) => Promise.all([wait(), inner()]),
  async 'returns later'(inner) {
    await null
    return inner()
  },
  async 'awaits beside a returned wait'(inner, wait) {
    const later = returning(wait)
    await inner()
    await later
  },
  async 'awaits in a sibling'(inner) {
    const begun = inner()
    await (async () => await begun)()
  },
  async iterates(inner) {
    async function* values() {
      yield await inner()
    }
    for await (const _ of values());
  },
}

/** All sequences of `depth` layers, with the outermost first. */
const shapesOf = (depth: number): string[][] =>
  depth === 0 ? [[]] : shapesOf(depth - 1).flatMap((rest) => Object.keys(LAYERS).map((name) => [name, ...rest]))

async function seesWork(shape: string[], innermost: 'wait' | 'work'): Promise<boolean> {
  const run = new HandlerRun()
  const activity = new Activity(run, () => true)
  const wait: Begin = () => {
    const { promise } = new Wait('signal', 'approval')
    activity.noteStep(promise)
    return promise
  }
  const work: Begin = () => new Promise(() => {})
  const handler = shape.reduceRight<Begin>((inner, name) => () => LAYERS[name]!(inner, wait), { wait, work }[innermost])
  activity.noteReturned(run.start(handler))
  await nextTurn()
  const isSeen = activity.isWorking || (innermost === 'wait' && activity.hasUnawaitedWork)
  activity.stop()
  return isSeen
}

for (const innermost of ['wait', 'work'] as const)
  test(`the worker finds the ${innermost} behind up to three layers of helpers`, async () => {
    const misread: string[] = []
    for (const shape of [1, 2, 3].flatMap(shapesOf))
      if ((await seesWork(shape, innermost)) !== (innermost === 'work')) misread.push(shape.join(' > '))
    assert.deepEqual(misread, [])
  })
