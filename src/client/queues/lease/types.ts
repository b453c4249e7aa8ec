/** What a lease is made from: the reply to a take, and its worker. */
import type { Data } from '../../../protocol/envelope.ts'
import type { Finishing } from '../finish.ts'
import type { Attempt } from '../job.ts'
import type { Linger } from '../steps/linger.ts'
import type { StepsHost } from '../steps/steps.ts'
import type { Watching } from '../steps/watching.ts'
import type { WorkflowHandler } from '../types.ts'

export type Taken = {
  lease: number
  lease_ms: number
  until: number
  timestamp: number
  jobs: Data[]
  serial?: boolean
  alone?: boolean
  last?: boolean
  deadline?: number
  full?: boolean
  level?: number
  warning?: string
}

/** What a lease needs of its worker. */
export type Holder = Pick<StepsHost, 'call' | 'warn' | 'strictSteps'> & {
  queue: string
  handler: WorkflowHandler
  park: boolean
  linger: Linger
  watching: Watching
  /** Makes a request about the queue, and repeats it until it is answered or the signal is aborted. */
  ask(service: string, fields: Data, signal: AbortSignal): Promise<Data>
  /** The same for `queue.finish`, until `givenUp`. */
  finish(fields: Data): Promise<Data>
  /** Fetches a large payload, through any outage. */
  fetch(job: Attempt, signal: AbortSignal): Promise<unknown>
  /** Aborted when the worker no longer waits for the cluster. */
  givenUp: AbortSignal
  /** Sends the requests made so far, without waiting for the event loop. */
  flush(): void
  onError(error: unknown, job: Attempt): void
  onDone: Finishing['onDone']
  /** Called when a handler reads `isLast`, and the cluster has not said it. */
  onLastUnknown(): void
  /** Called when a job has postponed its whole key. */
  onKeyHeld(key: string, delayMs: number): void
  /** Called when an extension is overdue. */
  onOverdue(): void
  /** Called when these jobs turn out to have left the lease while they run. */
  onLost(refusal: unknown, jobs: readonly Attempt[]): void
  /** Called when all handlers have ended, with about how long each has taken. */
  onTimed(jobMs: number): void
  /** Called after `busy`, `held` or `fetching` has fallen, or `hasWaited` is set. */
  onChange(): void
}
