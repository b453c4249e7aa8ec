import type { ClientRequest } from '../../core/types.ts'
import { keepHeapSmall } from '../../platform/process/v8.ts'
import type { Wakes } from '../../protocol/park.ts'
import type { Application } from '../../protocol/service.ts'
import { leasingQueues } from '../../services/queues/activity.ts'
import { PROBE_MS, watchForOutages } from '../../services/queues/outages.ts'
import type { QueueState, RouteState } from '../../services/queues/types.ts'
import type { createWaking } from '../../services/queues/waking.ts'
import type { Intake } from '../clients/intake.ts'
import type { ServerContext } from '../context.ts'
import type { Completion, Files } from './completion.ts'
import { watchDeadExpiry } from './dead-expiry.ts'
import { startFiring } from './firing.ts'
import { watchIdleUploads } from './idle-uploads.ts'
import { createLoader, type QueueHost } from './loader.ts'
import { createMemoryFitter } from './memory.ts'
import { measureQueues } from './metrics.ts'
import { probe } from './probe.ts'
import { createReporter } from './reporter.ts'
import { createSweeper } from './sweeper.ts'
import { watchTroubles } from './troubles.ts'

const MANY_JOBS = 100_000
/** An empty queue takes about as much memory as so many jobs. */
const JOBS_PER_QUEUE = 8
const PACKED_PER_JOB = 5

type TaskHost = QueueHost & {
  app: Application
  state: QueueState & RouteState
  rank: number
  ranks(): readonly number[]
  files: Files
  completion: Completion
  waking: ReturnType<typeof createWaking>
  intake: Pick<Intake, 'wake' | 'ping'>
  onRequests(requests: readonly ClientRequest[]): void
}

export type QueueTasks = {
  loader: ReturnType<typeof createLoader>
  sweeper: ReturnType<typeof createSweeper>
  troubles: ReturnType<typeof watchTroubles>
  /** Call this when all effects of a step are carried out. */
  stepDone(): void
  stop(): void
}

export function startQueueTasks(
  { jobsInMemory, time, clock, logger, keyList }: ServerContext,
  host: TaskHost,
): QueueTasks {
  const { state, completion, waking, intake, position } = host
  const now = (): number => time.agreed()
  const loader = createLoader(host)
  const sweeper = createSweeper({ ...host, erasedAmong: (jobs) => completion.erasedAmong(jobs, position()) })
  const firing = startFiring({ ...host, now, logger, keyList })
  const reporter = createReporter({ ...host, now })
  const deadExpiry = watchDeadExpiry({ ...host, logger, now })
  const idleUploads = watchIdleUploads(host)
  const troubles = watchTroubles(state, now, (n) => completion.messageAt(n, position()))
  measureQueues(state, troubles.watch, now)
  const fitToMemory = createMemoryFitter(jobsInMemory)
  const lookForOutage = watchForOutages({
    queues: () => state.queues,
    now,
    probe: (then) => void probe(host, clock.tick()).then(then),
  })
  const wake = (wakes: Wakes | null): void => void (wakes !== null && intake.wake(wakes))
  /** It runs only while there are leases, unreported deaths or parked requests. Each step starts it. */
  let timer: NodeJS.Timeout | undefined
  let wokenAt = 0
  const stop = (): void => {
    clearInterval(timer)
    timer = undefined
  }
  const tick = (): void => {
    lookForOutage()
    loader.review()
    reporter.look(leasingQueues(state.queues))
    wake(waking.review(state.queues, now()))
    if (waking.isIdle && reporter.isIdle && leasingQueues(state.queues).size === 0) stop()
  }
  return {
    loader,
    sweeper,
    troubles,
    stepDone() {
      firing.stepDone()
      idleUploads.stepDone()
      fitToMemory(state.queues)
      keepHeapSmall(
        state.queues.entries + state.queues.packed / PACKED_PER_JOB + JOBS_PER_QUEUE * state.queues.byName.size >
          MANY_JOBS,
      )
      if (state.queues.byName.size === 0) return
      timer ??= setInterval(tick, PROBE_MS).unref()
      sweeper.look()
      troubles.stepDone()
      if (wokenAt === position() && state.queues.activity.changed.size === 0) return
      wokenAt = position()
      // These come first, because `wakes` clears the changes.
      reporter.look(state.queues.activity.changed)
      deadExpiry.look(state.queues.activity.changed)
      loader.look(state.queues.activity.changed)
      wake(waking.wakes(state.queues, now()))
    },
    stop() {
      stop()
      firing.stop()
      troubles.stop()
      idleUploads.stop()
      deadExpiry.stop()
    },
  }
}
