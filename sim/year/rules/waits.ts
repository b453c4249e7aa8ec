/** Rule 5: a workflow that waits for months keeps all that its replay needs, and its erasure leaves nothing of that. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { type AgeingNode, DAY_MS, type Rule } from '../node.ts'
import { add, addStep, call, declare, finish, park, run, takeOne, times } from '../work.ts'
import { beginRecord, replayRecord } from './records.ts'

const queue = 'orders'
/** It is in the name of each wait, and in the value of each signal. */
const SECRET = 'of-the-customer'
const EARLY = `early-${SECRET}`
const LATE = `late-${SECRET}`
const BACKLOG = 70

/** The job gets a signal deep in a backlog, runs a step, and is parked. */
async function begin(node: AgeingNode): Promise<number> {
  await declare(node, queue, { workflow: true })
  await declare(node, 'steps')
  await call(node, 'login', { user: 'ana' })
  await add(node, queue, {}, BACKLOG)
  await call(node, 'publish', { channel: queue, user: 'ana', key: 'customer', payload: 'x' })
  const { n } = (await node.client.call('history', { channel: queue, limit: 1 })).items[0]!
  await call(node, 'queue:signal', { queue, n, name: EARLY, value: { note: SECRET } })
  await finish(node, queue, {}, BACKLOG)
  const job = await takeOne(node, queue)
  await addStep(node, job, 'steps', 'charge')
  await finish(node, 'steps', { result: 'paid' })
  await park(node, job, [
    { kind: 'sleep', name: SECRET, ms: 0 },
    ...[EARLY, LATE].map((name) => ({ kind: 'signal', name })),
  ])
  return n
}

async function replay(node: AgeingNode): Promise<void> {
  const { client } = node
  const n = await begin(node)
  for (let month = 0; month < 3; month++) {
    for (const name of [queue, 'steps']) await run(node, name, { payload: 'x'.repeat(100_000) }, {}, 2)
    await node.pass(30 * DAY_MS, 3)
  }
  await node.restart()
  const seen = await client.call('queue.job', { queue, n, steps_after: 0 })
  assert.deepEqual(
    seen.waits_for?.map(({ name }) => name),
    [LATE],
  )
  assert.deepEqual((await client.call('queue.jobs', { queue, parked: true })).jobs[0]?.waits_for, seen.waits_for)
  assert.deepEqual(
    seen.history.map(({ event }) => event),
    ['signalled', 'parked'],
  )
  assert.deepEqual(
    seen.steps?.found.map(({ name }) => name),
    ['charge'],
  )
  await call(node, 'queue:signal', { queue, n, name: LATE })
  const { ended, waits } = await client.call('step:wait', { ...(await takeOne(node, queue)), waits: true })
  assert.deepEqual(
    ended.map(({ end, result }) => [end, result]),
    [[1, 'paid']],
  )
  assert.deepEqual(
    waits?.map(({ name, value }) => [name, value]),
    [
      [EARLY, { note: SECRET }],
      [SECRET, undefined],
      [LATE, null],
    ],
  )
}

/** Together, these values do not fit into one reply. */
async function replayLarge(node: AgeingNode): Promise<void> {
  const n = await begin(node)
  const value = 'x'.repeat(LIMITS.waits.valueBytes - 2)
  for (let left = 20; left > 0; left--) await call(node, 'queue:signal', { queue, n, name: LATE, value })
  const job = await takeOne(node, queue)
  await call(node, 'wait:add', { ...job, waits: times(20, (index) => ({ kind: 'signal', name: LATE, index })) })
  const ends: number[] = []
  while (ends.length < 22) {
    const { waits } = await node.client.call('step:wait', { ...job, waits: true, after: ends.at(-1) })
    assert.ok(waits?.length)
    ends.push(...waits.map(({ end }) => end))
  }
  assert.deepEqual(
    ends,
    times(22, (index) => index + 2),
  )
}

const filesWithSecret = ({ folder }: AgeingNode): string[] =>
  readdirSync(folder, { recursive: true })
    .map((name) => join(folder, String(name)))
    .filter((path) => statSync(path).isFile() && readFileSync(path).includes(SECRET))

const erasing =
  (subjectOf: (n: number) => Data, start: (node: AgeingNode, secret: string) => Promise<number>) =>
  async (node: AgeingNode) => {
    const n = await start(node, SECRET)
    assert.notDeepEqual(filesWithSecret(node), [])
    await askStorage(node.tools, 'erase', subjectOf(n) as never)
    await assert.rejects(call(node, 'queue:signal', { queue, n, name: LATE }), { code: 'not_found' })
    await node.until('the end of the erasure', () => node.state.storage.open.length === 0)
    await node.settle()
    assert.deepEqual([filesWithSecret(node), node.state.queues.waiting.rows], [[], 0])
  }

const SUBJECTS: Readonly<Record<string, (n: number) => Data>> = {
  message: (message) => ({ kind: 'message', message }),
  key: () => ({ kind: 'key', channel: queue, key: 'customer' }),
  user: () => ({ kind: 'user', user: 'ana' }),
  channel: () => ({ kind: 'channel', channel: queue }),
}

const CASES: Readonly<Record<string, (node: AgeingNode) => Promise<void>>> = {
  replay,
  'large-signals': replayLarge,
  record: replayRecord,
  ...Object.fromEntries(
    Object.entries(SUBJECTS).flatMap(([kind, subjectOf]) => [
      [`erased-${kind}`, erasing(subjectOf, begin)],
      [`record-erased-${kind}`, erasing(subjectOf, beginRecord)],
    ]),
  ),
}

export const waits: Rule = {
  cases: Object.keys(CASES),
  withDefaults: ['replay'],
  sharesNode: false,
  judge: (node, [name]) => CASES[name!]!(node),
}
