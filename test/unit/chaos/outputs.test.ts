/** The verdict on the pipeline of `npm run chaos` finds what is wrong in files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeOutputs } from '../../../chaos/pipeline/outputs.ts'

const MESSAGES = ['step-1', 'step-2', 'outputs'].map((channel, step) => ({ n: step + 1, channel, payload: 0 }))
const FINISHES = [
  { queue: 'step-1', done: [{ n: 1, attempt: 3 }] },
  { queue: 'step-2', done: [{ n: 2 }] },
]

function judge(messages: object[], finishes: object[] = FINISHES): number[] {
  const file = (lines: object[]): Buffer => Buffer.from(lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  const files = { 'server-1': { 'publications.jsonl': file(messages), 'queues.jsonl': file(finishes) } }
  const { missing, doubled, madeUp, repeated, wrong } = judgeOutputs(1, files)
  assert.equal(wrong.length, missing + doubled + madeUp)
  return [missing, doubled, madeUp, repeated]
}

test('one output at each step is right, and lines without an effect do not count', () => {
  assert.deepEqual(judge([...MESSAGES, { ...MESSAGES[2], skipped: 'lease_lost' }]), [0, 0, 0, 2])
})

test('missing, doubled and invented outputs are found, and a job that was done twice', () => {
  assert.deepEqual(judge(MESSAGES.slice(0, 2)), [1, 0, 0, 2])
  assert.deepEqual(judge([...MESSAGES, MESSAGES[2]!]), [0, 1, 0, 2])
  assert.deepEqual(judge([...MESSAGES, { channel: 'outputs', payload: 1 }]), [0, 0, 1, 2])
  assert.deepEqual(judge(MESSAGES, [...FINISHES, FINISHES[1]!]), [0, 1, 0, 2])
})
