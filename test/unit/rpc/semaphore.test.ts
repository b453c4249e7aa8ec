/** A semaphore grants its capacity in order of arrival, and loses none of it when a task fails or aborts. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { NO_MEMORY, reserveMemory } from '../../../src/http/rpc/large/memory.ts'
import { Semaphore } from '../../../src/http/rpc/semaphore.ts'

/** Work that ends when it is told to. `result`: what became of it, also of what failed. */
function createWork(semaphore: Semaphore, name: number, begun: number[]) {
  const leave = new AbortController()
  let end = (): void => {}
  let fail = (_: Error): void => {}
  const gate = new Promise<number>((resolve, reject) => {
    end = () => resolve(name)
    fail = reject
  })
  // What failed before anybody waited for it is no fault.
  gate.catch(() => {})
  const work = (): Promise<number> => {
    begun.push(name)
    return gate
  }
  const result: Promise<unknown> = semaphore.take(work, leave.signal).catch((error) => error)
  return { name, result, leave, end, fail }
}

test('a limited number of tasks run at once, and the others wait in order of arrival', async () => {
  const semaphore = new Semaphore(2)
  const begun: number[] = []
  const works = [0, 1, 2, 3, 4].map((name) => createWork(semaphore, name, begun))
  await turn()
  assert.deepEqual(begun, [0, 1])
  works[1]!.end()
  assert.equal(await works[1]!.result, 1)
  await turn()
  assert.deepEqual(begun, [0, 1, 2])
  const error = new Error('no page')
  works[0]!.fail(error)
  assert.equal(await works[0]!.result, error, 'what the work throws')
  await turn()
  assert.deepEqual(begun, [0, 1, 2, 3])
  for (const { end } of works) end()
  assert.equal(await works[4]!.result, 4)
  assert.equal(semaphore.taken, 0)
})

test('an aborted waiter gets no turn, rejects with the reason, and leaves no listener on the signal', async () => {
  const semaphore = new Semaphore(1)
  const begun: number[] = []
  const works = [0, 1, 2].map((name) => createWork(semaphore, name, begun))
  const [first, second, third] = works
  await turn()
  const reason = new Error('gone')
  second!.leave.abort(reason)
  assert.equal(await second!.result, reason)
  first!.end()
  await first!.result
  third!.end()
  assert.equal(await third!.result, 2)
  assert.deepEqual(begun, [0, 2])
  for (const { leave } of works) assert.deepEqual(getEventListeners(leave.signal, 'abort'), [])
  const gone = AbortSignal.abort(reason)
  const late = semaphore.take(() => assert.fail('it is too late'), gone).catch((error) => error)
  assert.equal(await late, reason)
  assert.equal(semaphore.taken, 0)
})

test('the number of turns stays constant when tasks end, fail or abort', async () => {
  const act = fc.record({ act: fc.constantFrom('come', 'come', 'end', 'fail', 'leave', 'turn'), who: fc.nat(30) })
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 4 }), fc.array(act, { maxLength: 80 }), async (most, acts) => {
      const semaphore = new Semaphore(most)
      const begun: number[] = []
      const works: ReturnType<typeof createWork>[] = []
      for (const { act, who } of acts) {
        if (act === 'come') works.push(createWork(semaphore, works.length, begun))
        const work = works[who % works.length]
        if (act === 'end') work?.end()
        if (act === 'fail') work?.fail(new Error('no page'))
        if (act === 'leave') work?.leave.abort(new Error('gone'))
        if (act === 'turn') await turn()
        assert.ok(semaphore.taken <= most)
      }
      for (const { end } of works) end()
      await Promise.all(works.map(({ result }) => result))
      assert.equal(semaphore.taken, 0)
      assert.deepEqual(
        begun,
        begun.toSorted((a, b) => a - b),
        'first come, first served',
      )
    }),
  )
})

test('memory is reserved in order, and a waiter that leaves takes none', async () => {
  const memory = new Semaphore(10)
  /** The bytes of each request that was granted, or their negative if it was refused. */
  const outcomes: number[] = []
  const [first, second] = [6, 7, 3, 5, 4].map((bytes) => {
    const reservation = new AbortController()
    void reserveMemory(memory, bytes, reservation.signal).then(
      () => outcomes.push(bytes),
      () => outcomes.push(-bytes),
    )
    return reservation
  })
  await assert.rejects(reserveMemory(memory, 1, new AbortController().signal, 0), NO_MEMORY)
  second!.abort()
  first!.abort()
  await turn()
  assert.deepEqual(outcomes, [6, -7, 3, 5])
  assert.equal(memory.taken, 3 + 5)
})

test('the time limit of a reservation ends only its wait', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const waitMs = 100
  const memory = new Semaphore(10)
  const reservation = new AbortController()
  await reserveMemory(memory, 6, reservation.signal, waitMs)
  t.mock.timers.tick(2 * waitMs)
  assert.equal(memory.taken, 6)
  reservation.abort()
  assert.equal(memory.taken, 0)
  await assert.rejects(reserveMemory(memory, 6, reservation.signal), NO_MEMORY)
  assert.equal(memory.taken, 0)
})

test('a task does not overtake a heavier request, and begins when that is withdrawn', async () => {
  const semaphore = new Semaphore(3)
  const begun: number[] = []
  semaphore.request(1, () => {})
  const withdrawHeavy = semaphore.request(3, () => assert.fail('it does not fit'))
  const task = createWork(semaphore, 0, begun)
  await turn()
  assert.deepEqual(begun, [])
  withdrawHeavy()
  await turn()
  assert.deepEqual(begun, [0])
  task.end()
  await task.result
  assert.equal(semaphore.taken, 1)
})
