/**
 * The two inputs of a `Lease`. `TakeReply` is the servers' reply to its take. `LeaseOwner` is what the lease needs from
 * its worker: options, ways to reach the cluster, and callbacks.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import type { Requests } from '../../calls/requests.ts'
import type { Warn } from '../../warnings.ts'
import type { Finishing } from '../finish.ts'
import type { Attempt } from '../job.ts'
import type { Renewer } from '../renewer/renewer.ts'
import type { WorkflowHandler } from '../types.ts'
import type { Linger } from '../workflows/linger.ts'

/** Its times are in milliseconds since 1970, by the servers' clock. */
export type TakeReply = {
  /** The number of the lease. */
  lease: number
  lease_ms: number
  /** When the lease ends, unless it is extended. */
  until: number
  timestamp: number
  jobs: Data[]
  /** Whether the queue's jobs must run one after the other. */
  serial?: boolean
  /** Whether the job must run alone, because it may have crashed its previous worker. It may be set without a job. */
  alone?: boolean
  /** Whether the job is in its last attempt. */
  last?: boolean
  /** When the attempts reach the queue's time limit. */
  deadline?: number
  /** Whether the queue has further jobs that did not fit into this reply. */
  full?: boolean
  /** Whether further jobs wait, and a finish may take them. */
  more?: boolean
  /** The workflows that have no record yet. */
  fresh?: number[]
  /** A library of 0.5.0 may have run the workflows up to this number. */
  numbered_up_to?: number
  /** For workflows, in place of `deadline`: the queue's time limit. */
  timeout_ms?: number
  warning?: string
}

/** What a lease needs of its worker. */
export type LeaseOwner = {
  call: Requests['call']
  warn: Warn
  queue: string
  handler: WorkflowHandler
  /** Whether the queue is one of workflows. */
  runsWorkflows: boolean
  /** Gives a payload or result the form in which the worker's client reads it. */
  readPayload: ReadPayload
  linger: Linger
  hasFreeSlot(): boolean
  renewer: Renewer | null
  /** Makes a request about the queue, and repeats it until it is answered or the signal is aborted. */
  ask(service: string, fields: Data, signal: AbortSignal): Promise<Data>
  /**
   * Sends a `queue.finish` in the same way.
   * @param mayTake whether the request may also take the worker's next jobs
   */
  finish(fields: Data, mayTake: boolean): Promise<unknown>
  /** Fetches a large payload, through any outage. */
  fetch(job: Attempt, signal: AbortSignal): Promise<unknown>
  /** Aborted when the worker stops. */
  stopping: AbortSignal
  /** Aborted when a stopping worker no longer waits for the cluster. */
  givenUp: AbortSignal
  /** Sends the requests made so far, without waiting for the event loop. */
  flush(): void
  onError(error: unknown, job: Attempt): void
  onDone: Finishing['onDone']
  /** Called when a job has postponed all jobs with its key. */
  onKeyHeld(key: string, delayMs: number): void
  /** Called when an extension of the lease has gone unanswered for a third of the lease's time. */
  onOverdue(): void
  /** Called when these jobs turn out to have left the lease while they run. */
  onLost(refusal: unknown, jobs: readonly Attempt[]): void
  /** Called when all handlers have ended, with roughly how long each has taken. */
  onTimed(jobMs: number): void
  /** Called when one of the lease's counts of jobs has fallen. */
  onChange(): void
}
