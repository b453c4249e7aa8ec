/** Versions of Node differ in how a derived signal follows its sources, so run this on each of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { abortAndWatch } from '../../../src/client/closing/watch-signal.ts'

/** @param before gets the signal before its abort, and returns the one that `after` gets */
function isNoticed(before: (signal: AbortSignal) => AbortSignal, after?: (signal: AbortSignal) => unknown): boolean {
  const controller = new AbortController()
  const used = before(controller.signal)
  let hasNoticed = false
  abortAndWatch(controller, 'closing', () => (hasNoticed = true))
  after?.(used)
  return hasNoticed
}

const keep = (signal: AbortSignal): AbortSignal => signal
const derive = (signal: AbortSignal): AbortSignal => AbortSignal.any([AbortSignal.any([signal])])

function listen(signal: AbortSignal): AbortSignal {
  signal.addEventListener('abort', () => {})
  return signal
}

test('the abort of an unused signal is not noticed', () => {
  assert.equal(isNoticed(keep), false)
})

for (const [what, make] of Object.entries({ 'a signal': keep, 'a derived signal': derive }))
  test(`a listener on ${what} notices the abort, and so does each later read`, () => {
    assert.ok(isNoticed((signal) => listen(make(signal))))
    assert.ok(isNoticed(make, (signal) => signal.aborted))
    assert.ok(isNoticed(make, (signal) => signal.reason))
    assert.ok(isNoticed(make, (signal) => assert.throws(() => signal.throwIfAborted())))
    assert.ok(isNoticed(make, (signal) => derive(signal).aborted))
  })
