import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import {
  BUDGETS,
  type BudgetName,
  baseBytesOf,
  divideMemory,
  LEAST_STATE_BYTES,
  stateBytesOf,
  usualBudget,
} from '../../../src/platform/base/budgets.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'

const MIB = 1 << 20
const NAMES = Object.keys(BUDGETS) as BudgetName[]
const peakOf = (name: BudgetName): number => (BUDGETS[name] as { peak?: number }).peak ?? 1

test('the jobs and all budgets of a process, at their peaks, fit each limit from 256 MiB on', () => {
  for (const role of ['node', 'listener', 'broker', 'console'])
    for (let limit = 256 * MIB; limit <= 8192 * MIB; limit += MIB) {
      const own = NAMES.filter((name) => role === 'node' || BUDGETS[name].role === role)
      const sum = own.reduce((bytes, name) => bytes + peakOf(name) * divideMemory(name, limit, role === 'node'), 0)
      const state = role === 'node' ? stateBytesOf(limit, true) - LEAST_STATE_BYTES : 0
      assert.ok(
        baseBytesOf(limit) + state + sum <= limit,
        `a ${role} of ${limit / MIB} MiB has budgets of ${sum / MIB} MiB`,
      )
    }
})

test('more memory lowers no budget, and ample memory gives each its usual size', () => {
  for (const name of NAMES) {
    const sizes = [64, 256, 384, 512, 768, 1024, 2048, 4096].map((mib) => divideMemory(name, mib * MIB, true))
    assert.deepEqual(
      sizes,
      sizes.toSorted((a, b) => a - b),
      name,
    )
    assert.equal(sizes.at(-1), usualBudget(name))
  }
})

test('the smallest budgets hold what cannot pass alone', () => {
  const least = (name: BudgetName): number => divideMemory(name, 256 * MIB, true)
  assert.ok(least('amqpBuffers') > LISTENER_LIMITS.bodyBytes)
  assert.ok(Math.min(least('rpcCalls') / 2, least('httpBodies'), least('httpReplies')) >= LIMITS.frameBytes)
})

test("the peak of the listener's messages covers their dead letters and their reserve", () => {
  const { memoryBytes, deadLetterBytes } = LISTENER_LIMITS
  assert.ok(deadLetterBytes + memoryBytes / 8 <= peakOf('amqpMessages') * memoryBytes)
})
