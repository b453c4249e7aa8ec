/**
 * The background tasks of the queues: the work that needs no request, such as loading backlogs and waking long polls.
 * This file has the ordered list of all tasks, including those of the features, and calls them after each step of the
 * core and on a timer.
 */

import type { ClientRequest } from '../../core/types.ts'
import { CONTAINER_BYTES } from '../../platform/base/memory.ts'
import { fitHeapGrowth } from '../../platform/process/garbage.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Wakes } from '../../protocol/park.ts'
import type { Application } from '../../protocol/service.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { leasingQueues } from '../../services/queues/activity.ts'
import { PROBE_MS, watchForOutages } from '../../services/queues/outages.ts'
import type { Queue, QueueState, RouteState } from '../../services/queues/types.ts'
import type { createWaking } from '../../services/queues/waking.ts'
import type { Intake } from '../clients/intake.ts'
import type { ServerContext } from '../context.ts'
import { type ChainReplies, createChainReplies } from './chains.ts'
import type { Completion, Files } from './completion.ts'
import { watchLosses } from './damage.ts'
import { watchDeadExpiry } from './dead-expiry.ts'
import { createLoader, type QueueHost } from './loader.ts'
import { createMemoryFitter, createRingFitter, createRingRelease, hasManyJobs } from './memory.ts'
import { measureQueues } from './metrics.ts'
import { probe } from './probe.ts'
import { stateOwnLimits } from './stated-limits.ts'
import { createSweeper } from './sweeper.ts'
import { watchTroubles } from './troubles.ts'

export type TaskHost = QueueHost & {
  app: Application
  state: QueueState & RouteState
  rank: number
  ranks(): readonly number[]
  lacksBlocks(): boolean
  /** The fields of the requests that `ask` has made. */
  ownRequests: WeakSet<Data>
  files: Files
  completion: Completion
  waking: ReturnType<typeof createWaking>
  intake: Pick<Intake, 'wake' | 'ping'>
  onRequests(requests: readonly ClientRequest[]): void
}

/** A task has only the members that it needs. */
export type Task = {
  /** After each step of the core, when all its effects are carried out. */
  stepDone?(): void
  /** After that, if the step has applied events, with the queues that have changed. */
  changed?(queues: ReadonlySet<Queue>): void
  /** Every PROBE_MS, from a step until no task needs ticks. */
  tick?(): void
  needsTicks?(): boolean
  stop?(): void
}

export type QueueTasks = {
  chains: ChainReplies
  loader: ReturnType<typeof createLoader>
  sweeper: ReturnType<typeof createSweeper>
  troubles: ReturnType<typeof watchTroubles>
  /** Call this when all effects of a step are carried out. */
  stepDone(): void
  stop(): void
}

export function startQueueTasks(
  { jobsInMemory, extraDelayedJobs, time, clock, logger }: ServerContext,
  host: TaskHost,
  tasksOfFeatures: readonly Task[],
): QueueTasks {
  const { state, completion, waking, intake, position } = host
  const now = (): number => time.agreed()
  const chains = createChainReplies()
  const loader = createLoader(host)
  const sweeper = createSweeper({ ...host, erasedAmong: (jobs) => completion.erasedAmong(jobs) })
  const deadExpiry = watchDeadExpiry({ ...host, logger, now })
  const troubles = watchTroubles(state, now, (n) => completion.messageAt(n), logger)
  measureQueues(state, troubles.watch, now)
  const fitToMemory = createMemoryFitter(jobsInMemory, CONTAINER_BYTES, extraDelayedJobs)
  const findRing = () => host.files.readable(PUBLICATIONS)?.lastLines
  const fitRing = createRingFitter(findRing)
  const releaseRingIfIdle = createRingRelease(findRing)
  const lookForOutage = watchForOutages({
    queues: () => state.queues,
    now,
    probe: (then) => void probe(host, clock.tick()).then(then),
  })
  const wake = (wakes: Wakes | null): void => void (wakes !== null && intake.wake(wakes))
  const hasQueues = (): boolean => state.queues.byName.size > 0
  let timer: NodeJS.Timeout | undefined
  let lastPosition = 0
  const startTicks = (): void => {
    timer ??= setInterval(tick, PROBE_MS).unref()
  }
  const stopTicks = (): void => {
    clearInterval(timer)
    timer = undefined
  }
  const tick = (): void => {
    for (const task of tasks) task.tick?.()
    if (!tasks.some((task) => task.needsTicks?.())) stopTicks()
  }

  const tasks: readonly Task[] = [
    { stepDone: chains.look },
    { tick: lookForOutage, needsTicks: () => leasingQueues(state.queues).size > 0 },
    { tick: loader.review },
    ...tasksOfFeatures,
    { stepDone: () => fitToMemory(state.queues) },
    stateOwnLimits(host, now),
    { stepDone: () => fitHeapGrowth(hasManyJobs(state.queues)) },
    { stepDone: () => fitRing(state.queues) },
    { stepDone: () => releaseRingIfIdle(position(), performance.now()) },
    { stepDone: () => hasQueues() && startTicks(), stop: stopTicks },
    { stepDone: () => hasQueues() && sweeper.look() },
    { changed: watchLosses(state, now, sweeper.found) },
    troubles,
    { changed: deadExpiry.look, stop: deadExpiry.stop },
    { changed: loader.look },
    // This comes last, because `wakes` clears the changes.
    {
      changed: () => wake(waking.wakes(state.queues, now())),
      tick: () => wake(waking.review(state.queues, now())),
      needsTicks: () => !waking.isIdle,
    },
  ]
  const afterSteps = tasks.filter(({ stepDone }) => stepDone !== undefined)
  const afterChanges = tasks.filter(({ changed }) => changed !== undefined)
  return {
    chains,
    loader,
    sweeper,
    troubles,
    stepDone() {
      for (let at = 0; at < afterSteps.length; at++) afterSteps[at]!.stepDone!()
      const { changed } = state.queues.activity
      const hasChanges = lastPosition !== position() || changed.size > 0
      if (!hasQueues() || !hasChanges) return
      lastPosition = position()
      for (let at = 0; at < afterChanges.length; at++) afterChanges[at]!.changed!(changed)
    },
    stop() {
      for (const task of tasks) task.stop?.()
    },
  }
}
