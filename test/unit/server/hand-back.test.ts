/** Which requests stay when there are more than fit into the next step, and how large the next step is. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClientRequest } from '../../../src/core/types.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { handBack } from '../../../src/server/clients/hand-back.ts'
import { answerFound, type Batch, type ReplyTo } from '../../../src/server/clients/replies.ts'
import { createSteps, nextShare, workIn } from '../../../src/server/steps.ts'
import { createTime } from '../../../src/server/time.ts'
import { createApplication } from '../../../src/services/index.ts'
import { waitFor } from '../../support/wait.ts'

const isWrite = (service: string): boolean => service === 'publish'
let given: string[] = []

/** A body of so many requests, of which the last `left` still wait. */
function body(
  name: string,
  count: number,
  over: { left?: number; service?: string; fixed?: boolean } = {},
): ClientRequest[] {
  const { left = count, service = 'sum', fixed = false } = over
  const requests = Array.from({ length: count }, () => ({ service, id: null, data: {}, clock: 0, wrong: null }))
  const batch: Batch = {
    requests,
    isArray: count > 1,
    answers: requests.map(() => null),
    missing: left,
    found: 0,
    complete: () => {},
    handBack: fixed ? null : () => given.push(name),
    isGivenBack: false,
  }
  return requests
    .map((_, index) => ({ replyTo: { batch, index }, service, id: `${name}-${index}`, data: {}, clock: 0, stamp: 0 }))
    .slice(count - left)
}

function split(share: number, ...bodies: ClientRequest[][]): { stays: string[]; goes: string[] } {
  given = []
  const stays = handBack(bodies.flat(), share, isWrite).map(({ id }) => id.split('-')[0]!)
  return { stays: [...new Set(stays)], goes: given }
}

test('bodies that fit into the next step stay, and whole bodies beyond it are handed back', () => {
  const singles = ['a', 'b', 'c', 'd'].map((name) => body(name, 1))
  assert.deepEqual(split(2, ...singles), { stays: ['a', 'b'], goes: ['c', 'd'] })
  assert.deepEqual(split(2, body('a', 1), body('b', 5), body('c', 1)), { stays: ['a', 'c'], goes: ['b'] })
})

test('a partly processed body is handed back only if it has written nothing', () => {
  assert.deepEqual(split(2, body('a', 9, { left: 5 })), { stays: [], goes: ['a'] })
  assert.deepEqual(split(2, body('a', 9, { left: 5, service: 'publish' })), { stays: ['a'], goes: [] })
  assert.deepEqual(split(2, body('a', 9, { service: 'publish' })), { stays: [], goes: ['a'] }, 'not begun')
})

test('the answers of a body that is handed back are released, including later ones', () => {
  const [first, second, third] = body('a', 3, { service: 'history' })
  let released = 0
  const found = { bytes: new Uint8Array(9), stale: false, release: () => void released++ }
  answerFound(first!.replyTo as ReplyTo, found, false)
  assert.equal(released, 0)
  assert.deepEqual(handBack([second!, third!], 1, isWrite), [])
  assert.equal(released, 1)
  answerFound(second!.replyTo as ReplyTo, found, false)
  assert.equal(released, 2)
})

test('a body that the broker forbids handing back stays', () => {
  assert.deepEqual(split(1, body('a', 3, { fixed: true }), body('b', 1)), { stays: ['a'], goes: ['b'] })
})

test('a step takes 2,000 requests, and the batches that do not fit into the next one are handed back', async () => {
  given = []
  const counts: number[] = []
  const steps = createSteps<never, never>(
    (_, inputs) => {
      for (const { requests } of inputs) counts.push(requests.length)
      return []
    },
    createApplication() as Application,
    createTime(),
    { announce: () => {}, carryOut: () => null, stepDone() {} },
  )
  steps.request(['a', 'b', 'c', 'd', 'e'].flatMap((name) => body(name, 1000)))
  await waitFor(() => given.length > 0, 'a batch to be handed back')
  steps.stop()
  assert.deepEqual([counts[0], given.at(-1)], [2000, 'e'])
})

test('a step takes as many requests as it can finish in time, and soon takes all again', () => {
  assert.equal(nextShare(2000, 100, 500), 4, 'of 5 ms each, in 20 ms')
  assert.equal(nextShare(4, 1, 1000), 1, 'one at least')
  assert.equal(nextShare(4, 4, 5), 8)
  assert.equal(nextShare(4, 1, 1), 4, 'one alone says little')
  assert.equal(nextShare(64, 64, 15), 64, 'about right')
  let share = 1
  for (let i = 0; i < 11; i++) share = nextShare(share, share, 1)
  assert.equal(share, 2000)
})

test('on a starved machine, waiting for the CPU does not make steps smaller, but computing or a long stall does', () => {
  assert.equal(nextShare(100, 100, workIn(400, 12)), 100)
  assert.equal(nextShare(100, 100, workIn(400, 400)), 5)
  assert.equal(nextShare(100, 100, workIn(1000, 0)), 50)
})
