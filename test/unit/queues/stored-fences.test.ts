/** The stored forms of level 11, with their fixtures in test/vectors. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { acceptedAtOf, jobOf, messageOf, withNotes } from '../../../src/amqp/listener/queues/jobs.ts'
import { ReplicatedQueues } from '../../../src/amqp/listener/queues/replicated.ts'
import { SavedRoutes } from '../../../src/amqp/listener/saved.ts'
import type { Term } from '../../../src/amqp/listener/term.ts'
import { plainPropertiesOf } from '../../../src/amqp/listener/wire/to-json.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { stringify } from '../../../src/protocol/payload/text.ts'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { createBench, START } from './harness.ts'

const read = (name: string): Buffer => readFileSync(join(import.meta.dirname, '../../../../test/vectors', name))
const linesOf = (name: string) =>
  `${read(name)}`
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))

test('the stored events of level 11 give the stored state', () => {
  const { apply, state } = createBench({}, 11)
  for (const { log, body, code } of linesOf('fences-level-11.jsonl')) assert.equal(apply(log, body), code)
  assert.deepEqual(stateBytes(state), read('fences-level-11.bin'))
})

test('a stored state keeps its last take, its watch and its closing channel', () => {
  const { call, state } = createBench({}, 11)
  restoreState(read('fences-level-11.bin'), state)
  assert.deepEqual(stateBytes(state), read('fences-level-11.bin'))
  const { term } = call('listener', {})
  const [{ used, ready }] = call('queues', { listener: true }).queues
  assert.deepEqual([used, ready, call('queue.take', { queue: 'q', term, turn: 2 }).jobs], [true, 1, []])
  assert.equal(call('publish', { user: 'ana', channel: 'gone', message: 'x' }).code, 'unavailable')
})

test('a stored state keeps its earlier peeks', () => {
  const { call, state } = createBench({}, 11)
  restoreState(read('peeks-level-11.bin'), state)
  assert.deepEqual(stateBytes(state), read('peeks-level-11.bin'))
  const { term } = call('listener.hold', { name: 'a' })
  const { jobs } = call('queue.take', { queue: 'q', term, max: 2 })
  assert.deepEqual(
    jobs.map(({ attempt }: Data) => attempt),
    [1, 2],
  )
})

test('the stored jobs of a listener give their messages, and are written alike', () => {
  const jobs = linesOf('listener-jobs-1.jsonl')
  const messages = jobs.map((job) => messageOf(job, 'q'))
  assert.deepEqual([acceptedAtOf(jobs[0]), messages[0]!.hiddenKeys], [START, ['audit', 'é']])
  assert.deepEqual(
    messages.map(({ raw }) => plainPropertiesOf(raw).headers),
    [{ note: 'x' }, { note: 'x'.repeat(17_000) }, { note: '\u0001'.repeat(35_000) }],
  )
  for (const [index, message] of messages.entries())
    assert.equal(
      stringify(withNotes(jobOf(message) as Data, acceptedAtOf(jobs[index]), message)),
      stringify(jobs[index]),
    )
})

test('a stored job says how many deaths its publisher has sent', () => {
  const [job] = linesOf('listener-jobs-2.jsonl')
  const message = messageOf(job, 'q')
  assert.equal(message.oldDeaths, 1)
  assert.equal(stringify(withNotes(jobOf(message) as Data, undefined, message)), stringify(job))
})

test('a stored route of a queue that is gone is removed, and that of a deleted queue is read', async () => {
  const [route] = linesOf('listener-routes-3.jsonl')
  const writesFor = async (value: Data): Promise<unknown[]> => {
    const written: unknown[] = []
    const term = {
      ended: AbortSignal.abort(),
      readFresh: async () => ({ routes: [{ value }], queues: [], items: [], next: null }),
      write: async (_: string, { routes }: { routes: Data[] }) => written.push(...routes),
    } as unknown as Term
    const saved = new SavedRoutes(term)
    await new ReplicatedQueues(term, saved, () => {}).load(await saved.read())
    return written
  }
  assert.deepEqual(await writesFor(route.value), [{ name: route.name }])
  const [{ value }] = linesOf('listener-routes-4.jsonl')
  const term = { readFresh: async () => ({ routes: [{ value }], next: null }) } as unknown as Term
  assert.deepEqual(await new SavedRoutes(term).read(), [value])
})
