/**
 * Measures the time from the `enqueue` of a job with a priority to the start of its handler. Such a job finds the
 * worker busy in a queue with a backlog, and waiting in an empty one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/client.ts'
import { isDoneWithin } from '../../src/platform/base/done-within.ts'
import { spreadOf } from '../statistics.ts'

const URGENT = 'urgent'
/** Few enough that the worker cannot drain the smallest backlog meanwhile. */
const MOST_JOBS = 500
/** The pauses vary up to this, so that the urgent jobs meet the worker at all points of its cycle. */
const LONGEST_PAUSE_MS = 10
const LIMIT_MS = 30_000

/**
 * Sends one urgent job after another to a worker with the default options, whose handler does nothing.
 * @returns the median time in ms, and how many other jobs the worker has done meanwhile
 */
export async function measureUrgent(
  broker: string,
  name: string,
  seconds: number,
): Promise<{ ms: number; others: number }> {
  const [sender, worker] = [connect({ broker }), connect({ broker })]
  let onStart = (_at: number): void => {}
  let others = 0
  worker.work(name, ({ payload }) => {
    if (payload === URGENT) onStart(performance.now())
    else others++
  })
  const times: number[] = []
  try {
    const queue = sender.queue(name)
    const end = performance.now() + seconds * 1000
    do {
      await sleep(1 + (times.length % LONGEST_PAUSE_MS))
      const started = new Promise<number>((resolve) => {
        onStart = resolve
      })
      const begun = performance.now()
      await queue.add(URGENT, { priority: 1 })
      if (!(await isDoneWithin(started, LIMIT_MS)))
        throw new Error(`an urgent job in the queue ${name} did not start within ${LIMIT_MS / 1000} s`)
      times.push((await started) - begun)
    } while (times.length < MOST_JOBS && performance.now() < end)
  } finally {
    await Promise.all([sender.close(), worker.close()])
  }
  return { ms: spreadOf(times).median, others }
}
