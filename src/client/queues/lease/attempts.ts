/**
 * Creates an `Attempt`, the object that a handler gets, for each job that a worker has just leased. It connects each
 * attempt to its lease and its worker, for progress reports and for workflows. In a workflow, a handler awaits other
 * jobs (*steps*), sleeps or signals, and meanwhile its job may be *parked*: returned to the cluster until there is a
 * reason to run it again. This file also has the warnings that explain why a job could not be parked.
 */
import type { CallError } from '../../error.ts'
import { Attempt, type AttemptHost, type Outcome } from '../job.ts'
import type { ParkingHost } from '../steps/parking.ts'
import { Steps } from '../steps/steps.ts'
import type { Obstacle } from '../steps/watching.ts'
import { WorkflowAttempt, type WorkflowHost } from '../workflows/attempt.ts'
import type { OnGone } from './checker.ts'
import type { LeaseOwner, TakeReply } from './types.ts'

/** How long a job is postponed if the cluster has no capacity to store its wait. */
const NO_CAPACITY_DELAY_MS = 30_000
const OWN_WORK = 'its handler awaits a promise of its own, such as one of a concurrency limiter'
const OBSTACLES: Record<Obstacle, string> = {
  compiler: 'its handler seems to be compiled for ES2016 or lower; set the target of the compiler to ES2017 or later',
  executor: 'its wait is inside a new Promise; await the wait itself, or in Promise.all or Promise.race',
  'no hooks': 'this runtime has no promise hooks; on Bun, give the worker the option park',
  'unknown runtime':
    'the library does not recognise the promises of this runtime; upgrade the library, and neither replace Promise nor freeze Error',
}

/** What the attempts need from their lease. `onGone` reports jobs that no longer belong to the lease. */
export type AttemptsHost = Pick<AttemptHost, 'report'> &
  Pick<WorkflowHost, 'leave' | 'hurryProgress'> &
  Pick<ParkingHost, 'onWaiting'> & {
    onGone: OnGone
    /** Ends an attempt with this outcome while its handler still waits. The handler's promises stay pending. */
    suspend(outcome: Outcome): void
  }

export function createAttempts(
  reply: TakeReply,
  worker: LeaseOwner,
  { report, onWaiting, onGone, suspend, leave, hurryProgress }: AttemptsHost,
): Attempt[] {
  const { lease, alone: isSuspect = false } = reply
  const { queue, call, warn, strictSteps, linger, watching } = worker
  // Parking needs to watch the handlers' promises, which a worker otherwise does only during a short trial.
  if (worker.park) watching.keepOn()
  const warnOfKeptSlot = ({ n }: Attempt, obstacle: Obstacle | null): void =>
    warn(`a job is not parked, because ${obstacle === null ? OWN_WORK : OBSTACLES[obstacle]}`, { queue, n })
  const onNoCapacity = (job: Attempt, { message }: Error): void => {
    warn('a job is postponed, because the cluster has no room to park it', { queue, n: job.n, why: message })
    suspend(job.postponed(NO_CAPACITY_DELAY_MS))
  }
  const onLost = (job: Attempt, refusal: unknown): void => onGone(refusal, (other) => other === job)
  const resumed = reply.resumed && new Set(reply.resumed)
  const parkingOf = (job: Attempt): ParkingHost => ({
    run: job.handlerRun,
    hasWaits: true,
    parksForSteps: worker.park,
    isSuspect,
    linger,
    watching,
    activity: job.activity,
    onUnwatched: () => suspend(job.released()),
    onWaiting,
    onKeptSlot: (obstacle) => warnOfKeptSlot(job, obstacle),
    onObstacle(obstacle) {
      if (watching.obstacles.has(obstacle)) return
      watching.obstacles.add(obstacle)
      warnOfKeptSlot(job, obstacle)
    },
    onPark: (after) => suspend(job.parked(after)),
    onNoCapacity: (refusal) => onNoCapacity(job, refusal),
  })
  const host: AttemptHost = {
    watching: worker.runsWorkflows ? null : watching,
    // A job in its last attempt always has a lease to itself, and a suspect is always in its last attempt.
    isLast: reply.last === true || isSuspect,
    createSteps: (job) => {
      const { channel, n, inherit } = job
      // A lost lease is handled like any other loss of this job. Other errors only abort the handler.
      const onFailure = (error: unknown): void =>
        (error as CallError).code === 'lease_lost' ? onLost(job, error) : job.abort(error)
      const onCaughtUp = resumed?.has(n) ? () => job.releaseProgress() : undefined
      return new Steps(
        { queue, channel, n, lease, inherit },
        { call, warn, strictSteps, onFailure, parking: parkingOf(job), reportsReceived: true, onCaughtUp },
      )
    },
    onLateStep: ({ message }) => warn('a step was not added', { queue, why: message }),
    report,
  }
  if (worker.runsWorkflows) {
    const { stopping, givenUp, onError, readPayload } = worker
    const fresh = new Set(reply.fresh)
    const workflowHost: WorkflowHost = {
      call,
      warn,
      stopping,
      givenUp,
      onError,
      readPayload,
      suspend,
      leave,
      hurryProgress,
      onLost,
      onNoCapacity,
      // A suspect does not linger, since it blocks its whole worker.
      linger: isSuspect ? null : linger,
      isFresh: (n) => fresh.has(n),
    }
    return reply.jobs.map((item) => new WorkflowAttempt(item, lease, host, workflowHost))
  }
  const attempts = reply.jobs.map((item) => new Attempt(item, lease, host))
  if (resumed !== undefined) for (const job of attempts) if (resumed.has(job.n)) job.holdProgress()
  return attempts
}
