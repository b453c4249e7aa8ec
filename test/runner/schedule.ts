/** Decides which jobs run at the same time. */
import { availableParallelism } from 'node:os'
import { originalOf, suiteOf } from './files.ts'
import type { Result } from './job.ts'

/** The shares of the machine's resources that a job holds while it runs. 1 is all of a resource. */
export type Needs = { processor?: number; idleTime?: number }

/** These files take all the processor that they can get, and would starve three others. */
const HEAVY =
  /^e2e\/(overload\/|clients\/(client-package|many-|gateway-streams|python-package)|nodes\/large-imports|commands\/bench|faults\/(chaos|large-values|slow-machine)|runtimes\/\w+-\w+$)/
/** Shares such as a third do not add up exactly. */
const ALL = 1.001

/**
 * An e2e test waits for half of its time, so four fill two cores, and the simulator fills the gaps. All containers
 * together get no more CPU time than one process of an e2e test, so only the simulator runs beside them.
 */
export function needsOf(name: string): Needs {
  switch (suiteOf(name)) {
    case 'unit':
      return { processor: 1 / (availableParallelism() + 1) }
    case 'sim':
    case 'mutants':
      return { idleTime: 1 / availableParallelism() }
    case 'e2e':
      return { processor: HEAVY.test(name) ? 0.5 : 0.25 }
    case 'docker':
      return { processor: 1 }
    case 'released':
      return needsOf(originalOf(name))
  }
}

/** The CPU seconds of a job. One that waits, or whose work is in containers, costs at least the core time that it holds. */
export const costOf = ({ name, seconds, cpuSeconds }: Result): number =>
  Math.ceil(Math.max(cpuSeconds, seconds * (needsOf(name).processor ?? 0)))

/**
 * Starts each job as soon as it fits beside the running ones, the earlier ones first. An extra job begins only when all
 * others have, or it would take their time.
 */
export async function schedule<T extends { needs: Needs; isExtra?: boolean }>(
  jobs: readonly T[],
  run: (job: T) => Promise<void>,
): Promise<void> {
  const waiting = new Set(jobs)
  const running = new Map<T, Promise<unknown>>()
  const fits = (job: T): boolean =>
    (['processor', 'idleTime'] as const).every(
      (resource) => [job, ...running.keys()].reduce((sum, { needs }) => sum + (needs[resource] ?? 0), 0) <= ALL,
    )
  while (waiting.size + running.size > 0) {
    for (const job of waiting) {
      if (!fits(job) || (job.isExtra && [...waiting].some(({ isExtra }) => !isExtra))) continue
      waiting.delete(job)
      const ended = run(job).then(() => running.delete(job))
      running.set(job, ended)
    }
    await Promise.race(running.values())
  }
}
