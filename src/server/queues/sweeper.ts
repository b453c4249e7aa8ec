/**
 * Drops the jobs whose lines are erased. services/queues/erased.ts says which they are, and when to look for them. Jobs
 * whose lines are lost become dead instead.
 */

import { setImmediate as tick } from 'node:timers/promises'
import { LIMITS } from '../../protocol/limits.ts'
import { damage, isLostMessage } from '../../services/queues/damage.ts'
import { mayLackLines, sweepOf } from '../../services/queues/erased.ts'
import { drop } from '../../services/queues/manage.ts'
import type { Job, Queue, Queues } from '../../services/queues/types.ts'
import { Refused } from '../own-request.ts'
import type { QueueHost } from './loader.ts'

/** The pause after a failure, ms. */
const AGAIN_MS = 500
/** A sweep reads about this many bytes at a time, and lets the server do other work after this many jobs. */
const PART_BYTES = 1 << 20
const PART_LOOKS = 20_000

export type SweeperOptions = QueueHost & {
  /** Those of the jobs whose lines are erased. @throws if a line is missing for another reason */
  erasedAmong(jobs: readonly number[]): Promise<number[]>
}

export type Sweeper = {
  /** Notes erased or lost jobs that a reader has come across. */
  found(queue: string, jobs: readonly number[]): void
  /** Begins the work that is due. */
  look(): void
}

export function createSweeper({ state, position, canWrite, erasedAmong, ask, onError }: SweeperOptions): Sweeper {
  const noted = new Map<string, Set<number>>()
  const running = new Set<() => Promise<void>>()
  let failedAt = Number.NEGATIVE_INFINITY
  /** The last sweep that has ended, and the last state that needed none. A snapshot installation replaces `all`. */
  let swept: { all: Queues; mark: string } | null = null
  let quiet: { all: Queues; cuts: number; newest: unknown } | null = null

  const dropOpen = async (queue: string, numbers: readonly number[]): Promise<void> => {
    const isLost = (n: number): boolean => isLostMessage(state.storage, n)
    for (const lost = numbers.filter(isLost); lost.length > 0;)
      await ask(damage.name, { queue, jobs: lost.splice(0, LIMITS.leaseJobs) })
    const open = (): number[] => numbers.filter((n) => state.queues.byName.get(queue)?.jobs.has(n) && !isLost(n))
    for (let jobs = open(); jobs.length > 0; jobs = open()) {
      const before = jobs.length
      await ask(drop.name, { queue, jobs: jobs.slice(0, LIMITS.leaseJobs) }).catch((error) => {
        // Another server may have dropped some of them first.
        if (open().length >= before) throw error
      })
    }
  }
  const dropNoted = async (): Promise<void> => {
    await tick()
    for (const [queue, jobs] of noted) {
      const numbers = [...jobs]
      await dropOpen(queue, numbers)
      for (const n of numbers) jobs.delete(n)
      if (jobs.size === 0) noted.delete(queue)
    }
  }

  const sweep = async (): Promise<void> => {
    const all = state.queues
    const due = sweepOf(state)!
    const upTo = Math.min(due.upTo, position())
    const pass = async (isWanted: (job: Job) => boolean, goesOn: () => boolean): Promise<boolean> => {
      for (const queue of [...all.byName.values()])
        for (const part of partsOf(queue, upTo, isWanted)) {
          await tick()
          if (state.queues !== all || !canWrite() || !goesOn()) return false
          await dropOpen(queue.name, await erasedAmong(part))
        }
      return true
    }
    // These come first, and no further erasure interrupts them, because their workers wait (`awaitsSweep`).
    const isLeased = ({ lease }: Job): boolean => lease !== 0
    if (all.swept < due.erasure && !(await pass(isLeased, () => true))) return
    all.swept = due.erasure
    const isCurrent = (): boolean => sweepOf(state)?.mark === due.mark
    if (await pass(() => true, isCurrent)) swept = { all, mark: due.mark }
  }
  const isSweepDue = (): boolean => {
    const { queues: all, storage } = state
    const newest = storage.open.at(-1)
    if (quiet?.all === all && quiet.cuts === storage.cuts && quiet.newest === newest) return false
    const due = sweepOf(state)
    if (due !== null && (swept?.all !== all || swept.mark !== due.mark)) return true
    quiet = { all, cuts: storage.cuts, newest }
    return false
  }

  const start = (work: () => Promise<void>): void => {
    running.add(work)
    work()
      .catch((error: Error) => {
        failedAt = performance.now()
        if (!(error instanceof Refused)) onError(error)
      })
      .finally(() => running.delete(work))
  }
  const look = (): void => {
    if (!mayLackLines(state.storage) || !canWrite() || performance.now() - failedAt < AGAIN_MS) return
    if (noted.size > 0 && !running.has(dropNoted)) start(dropNoted)
    if (!running.has(sweep) && isSweepDue()) start(sweep)
  }
  return {
    found(queue, jobs) {
      if (jobs.length === 0) return
      const known = noted.get(queue) ?? new Set()
      noted.set(queue, known)
      for (const n of jobs) known.add(n)
      look()
    },
    look,
  }
}

/** The numbers of the wanted jobs, in rising order. The queue may change between two parts. */
function* partsOf(queue: Queue, upTo: number, isWanted: (job: Job) => boolean): Generator<number[]> {
  let part: number[] = []
  let bytes = 0
  let looks = 0
  for (const job of queue.jobs.values()) {
    if (job.n > upTo) break
    if (isWanted(job)) {
      part.push(job.n)
      bytes += job.bytes
    }
    if (++looks < PART_LOOKS && bytes < PART_BYTES) continue
    yield part
    part = []
    bytes = 0
    looks = 0
  }
  if (part.length > 0) yield part
}
