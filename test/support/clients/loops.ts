/** Clients that repeat a step throughout a test. pace.ts says how fast. */

import { waitFor } from '../wait.ts'
import { WAIT_TIMEOUT_MS } from './operator.ts'
import { atFullSpeed, nextTurn } from './pace.ts'

export type Loops = {
  /** Resolves when each loop has made so many more steps. Rejects if any step has failed. */
  more(count: number): Promise<void>
  /** Waits for the steps that have begun. Rejects if any step has failed. @returns how many each loop has made */
  stop(): Promise<number[]>
}

/** Runs each step again and again, with the numbers 0, 1, 2 …, until it fails or is stopped. */
export function startLoops(steps: readonly ((number: number) => Promise<unknown>)[]): Loops {
  const counts = steps.map(() => 0)
  const failures: unknown[] = []
  let isStopping = false
  const running = steps.map(async (step, index) => {
    try {
      for (; !isStopping; await nextTurn()) {
        await step(counts[index]!)
        counts[index]!++
      }
    } catch (error) {
      failures.push(error)
    }
  })
  return {
    async more(count) {
      const goals = counts.map((made) => made + count)
      const isOver = (): boolean => failures.length > 0 || goals.every((goal, index) => counts[index]! >= goal)
      await atFullSpeed(waitFor(isOver, () => `the steps ${goals}; the loops are at ${counts}`, WAIT_TIMEOUT_MS))
      if (failures.length > 0) throw failures[0]
    },
    async stop() {
      isStopping = true
      await Promise.all(running)
      if (failures.length > 0) throw failures[0]
      return counts
    },
  }
}
