import assert from 'node:assert/strict'
import { test } from 'node:test'
import { everySecond } from '../../../src/platform/base/every-second.ts'

test('all callbacks run on the same tick, each until it is cancelled', (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const done: string[] = []
  const endFirst = everySecond(() => done.push('first'))
  t.mock.timers.tick(400)
  const endSecond = everySecond(() => done.push('second'))
  t.mock.timers.tick(600)
  assert.deepEqual(done, ['first', 'second'])
  endFirst()
  endFirst()
  t.mock.timers.tick(1000)
  assert.deepEqual(done, ['first', 'second', 'second'])
  endSecond()
  t.mock.timers.tick(5000)
  assert.equal(done.length, 3)
  const end = everySecond(() => done.push('again'))
  t.mock.timers.tick(1000)
  assert.equal(done.at(-1), 'again')
  end()
})
