/** Which uncaught errors a node survives (D39). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readMethod } from '../../../src/amqp/listener/wire/methods.ts'
import { isOfListener } from '../../../src/run/node/listener.ts'
import { createLineWriter } from '../../../src/server/builtin/line-writer.ts'

function thrownBy(fail: () => unknown): unknown {
  try {
    fail()
  } catch (error) {
    return error
  }
  return assert.fail('nothing was thrown')
}

const failInListener = (): never => readMethod(null as never) as never

test("an error in the listener's code is the listener's", () => {
  assert.equal(isOfListener(thrownBy(failInListener)), true)
})

test("an error that has interrupted the server's code is not, wherever it has begun", () => {
  const files = { append: failInListener, appendSoon: failInListener, writeDeferred: failInListener }
  assert.equal(isOfListener(thrownBy(createLineWriter(files, true).beforeTelling)), false)
})

test("an error of uncertain origin is not, even if its message quotes the listener's code", () => {
  const quoted = (thrownBy(failInListener) as Error).stack
  for (const error of [new Error('plain'), new Error(quoted), quoted, undefined])
    assert.equal(isOfListener(error), false)
})
