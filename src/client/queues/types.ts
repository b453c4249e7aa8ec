/** The public types of job queues and their workers. */
import type { ExtensionOptions } from '../../protocol/job-fields.ts'
import type { SettingOptions } from '../../protocol/queue-settings.ts'
import type { JobHistory } from '../../services/queues/reads/job-history.ts'

export type WorkOptions = {
  /** How many handlers may run at the same time. Default: 1. In a serial queue, how many jobs are taken at once. */
  concurrency?: number | undefined
  /**
   * Whether a worker with quick handlers may prefetch jobs and keep them for up to 20 ms, which drains a backlog much
   * faster. After a crash, the prefetched jobs have lost an attempt, and the jobs that have ended in those 20 ms run
   * again. Default: false.
   */
  ahead?: boolean | undefined
  /** The name that `queues` and a job's history show. Default: the machine's name and the process id. */
  name?: string | undefined
  /** Aborting it stops the worker, as `stop()` does. */
  signal?: AbortSignal | undefined
  /**
   * Called when an attempt fails, with what the handler threw. Also called when the cluster refuses an attempt's
   * outcome, with an error such as `lease_lost`. Default: a warning in the client's `log`, or on standard error.
   */
  onError?: ((error: unknown, job: Job) => void) | undefined
  /**
   * Called when the cluster has stored a job's result. The worker may crash before this call, so use `job.send` for
   * anything that must happen.
   */
  onDone?: ((result: unknown, job: Job) => void) | undefined
  /** Whether the worker waits while its queue does not exist. By default, it ends with `not_found`. */
  waitForQueue?: boolean | undefined
  /**
   * Set by `client.workflow`.
   * @internal
   */
  runsWorkflows?: true
}

/** The options of a new job. */
export type SendOptions = { [Option in keyof SendOptionParts]: SendOptionParts[Option] }

type SendOptionParts = ExtensionOptions & {
  /** Jobs with the same key run one at a time, in order, unless the queue has `perKey`. */
  key?: string | undefined
  /** How long to wait before the job may run. */
  delayMs?: number | undefined
  /** The earliest time to run it; a number is in milliseconds since 1970. */
  due?: number | Date | undefined
  /** A name that prevents duplicates: while a job of the channel has this name, no other job with it is added. */
  dedupe?: string | undefined
  /**
   * When the `dedupe` name may be used again: once a worker has `taken` the job, or once the job is `closed`, which
   * means done or dropped. A dead job is not closed.
   */
  dedupeUntil?: 'taken' | 'closed' | undefined
  /** 0 to 255; a job with a higher one is handed out first. Beside a `key`, it needs a queue with `perKey`. */
  priority?: number | undefined
  /** Up to 16 KiB of JSON values beside the payload, such as a trace id. */
  meta?: Record<string, unknown> | undefined
}

export type StepOptions = Omit<SendOptions, 'dedupe' | 'dedupeUntil'> & {
  /** For a workflow: how long after this call it is cancelled, unless it has ended. */
  deadlineMs?: number | undefined
}

/** What a handler gets: one message of the queue's channel, during one attempt. */
export type Job<Payload = unknown> = {
  /** The job's number: its position in the order of all events. */
  readonly n: number
  /** The same in every attempt. It is that of the request that made the job, or derives from a step's workflow. */
  readonly id: string
  /** When a server accepted that request, in milliseconds since 1970. */
  readonly timestamp: number
  /** The number of this attempt, counted from 1. */
  readonly attempt: number
  /** Whether this is the last of the queue's `attempts`, so that a failure makes the job dead. */
  readonly isLast: boolean
  /** The number of the lease. A later attempt has a higher one, so your database can use it as a fencing token. */
  readonly lease: number
  readonly channel: string
  readonly key: string | undefined
  /** 0 if the job has none. */
  readonly priority: number
  readonly meta: Record<string, unknown> | undefined
  /** Undefined if the message was published with a text. */
  readonly payload: Payload
  /** The text of such a message, otherwise empty. */
  readonly message: string
  readonly user: string
  /**
   * Aborted when the worker learns that the job was dropped or cancelled or has lost its lease, at the queue's time
   * limit, when a stop releases it or a workflow is parked, and 5 s after `client.close()`.
   */
  readonly signal: AbortSignal
  /**
   * Adds a follow-up: a message that is stored together with this job's result, exactly once, and only if this attempt
   * succeeds. The payload is copied at once.
   */
  readonly send: (channel: string, payload: unknown, options?: SendOptions) => void
  /** Like `send`, to a queue whose type checks the payload. */
  readonly sendTo: <Next>(
    queue: Pick<Queue<Next>, 'name' | 'add'>,
    payload: NoInfer<Next>,
    options?: SendOptions,
  ) => void
  /**
   * Reports the job's progress, as up to 1 KiB of JSON. The newest value is stored once a second, and `queue.get`
   * returns it while the attempt lasts.
   * @throws {TypeError} if the value is too large, or not JSON
   */
  readonly progress: (value: unknown) => void
}

/** Runs one attempt at a job. What it returns is stored as the result. If it throws, the attempt has failed. */
export type Handler<Payload = unknown, Result = unknown> = (job: Job<Payload>) => Result | PromiseLike<Result>

export type WaitForOptions = {
  /** Counts from the first attempt that has begun the wait. Default: no limit. */
  timeoutMs?: number | undefined
}

export type PostponeOptions = {
  /** Whether no other job with the same `key` begins in that time either. */
  wholeKey?: boolean | undefined
}

/**
 * The job that a worker passes to its handler. `postpone` is not in `Job`, so that test doubles of that type need
 * not have it.
 */
export type WorkflowJob<Payload = unknown> = Job<Payload> & {
  /**
   * Returns the job to its queue for `ms` milliseconds, without using an attempt.
   * @throws {CallError} `postponed`, to end the handler. The job is postponed even if the handler catches that.
   */
  readonly postpone: (ms: number, options?: PostponeOptions) => never
}

export type WorkflowHandler<Payload = unknown, Result = unknown> = (
  job: WorkflowJob<Payload>,
) => Result | PromiseLike<Result>

export type Worker = {
  /**
   * Resolves when the worker has stopped. Rejects with a `CallError` if it cannot go on, as when there is no such queue
   * (`not_found`). An outage is no such reason.
   */
  readonly done: Promise<void>
  /**
   * Takes no more jobs, releases those that have not begun, and waits until the running handlers have ended and their
   * outcomes are stored. A released job returns to its queue without using an attempt. If a handler itself calls
   * `stop`, that call waits for the calling handler only for 5 s.
   * @param graceMs after this time, running jobs are released and their signals aborted. Default: no limit.
   */
  stop(graceMs?: number): Promise<void>
}

export type ResultOptions = {
  /** Ends the wait. For a time limit, use `AbortSignal.timeout`. */
  signal?: AbortSignal | undefined
}

/** `set` keeps the settings that are left out, and `declare` resets them. For the limits, 0 means none. */
export type QueueSettings = SettingOptions & {
  /** For a new queue: the position after which it begins; by default, where one of its name was deleted, or 0. */
  from?: number | 'last' | undefined
  /** How long finished jobs stay; up to seven days by default. A later call may only lengthen a chosen time. */
  keepMs?: number | undefined
}

/** One entry of the list for `addMany`. */
export type NewJob<Payload> = SendOptions & { payload: Payload }

/** A cron expression, in UTC or in an IANA time zone; or a period, whose times are its multiples since 1970. */
export type ScheduleTimes = { cron: string; timezone?: string | undefined } | { everyMs: number }

export type ScheduleOptions = Pick<SendOptions, 'key' | 'priority' | 'dedupe' | 'dedupeUntil'> & {
  /** With false, the schedule adds no job until its last one is finished or dead. */
  overlap?: boolean | undefined
  /** Whether the schedule adds no jobs for now. If it is left out, an existing schedule stays paused or running. */
  paused?: boolean | undefined
}

/** The schedule's next three times. The list is empty while it is paused. */
// biome-ignore lint/suspicious/noConfusingVoidType: programs may pass the promise on as a `Promise<void>`
export type SetSchedule = { times: Date[] } & void

export type AddedJob<Result> = {
  readonly n: number
  /** Whether the `dedupe` name was in use. Then nothing was added, and `n` is the older job with that name. */
  readonly existed: boolean
  /** See `Client.result`. */
  result(options?: ResultOptions): Promise<Result>
}

export type JobStatus<Result = unknown, Payload = unknown> = Omit<JobHistory, 'result' | 'steps' | 'timeline'> & {
  result?: Result
  /** Missing if the message has expired, or the access key may not read its channel. */
  payload?: Payload
  key?: string
  meta?: Record<string, unknown>
  /** Set if the server that has answered may lack recent changes. */
  stale?: boolean
}

export type GetOptions = {
  /** With false, the job's payload, key and meta are not fetched. */
  content?: boolean | undefined
}

/** `done` and `dropped` count jobs since the queue was made, and `failed` counts attempts. */
export type JobCounts = Record<'waiting' | 'delayed' | 'leased' | 'dead' | 'done' | 'failed' | 'dropped', number> & {
  /** Those of the delayed workflows that sleep or wait, if there are any. */
  parked?: number
}

/**
 * A queue, and the channel of the same name that stores its jobs. Its methods reject unknown options with a
 * `TypeError`.
 */
export type Queue<Payload = unknown, Result = unknown> = {
  readonly name: string
  /** Creates the queue, or changes its settings. It is safe to call at every start. */
  set(settings?: QueueSettings): Promise<void>
  /** Like `set`, but the settings that are left out return to their defaults, except `paused`. */
  declare(settings?: QueueSettings): Promise<void>
  add(payload: Payload, options?: SendOptions): Promise<AddedJob<Result>>
  /**
   * Adds jobs in their order. A long or large list is sent in parts, and only each part is all or nothing. If a later
   * part fails, the error's `added` has the jobs of the earlier ones.
   */
  addMany(jobs: readonly NewJob<Payload>[]): Promise<AddedJob<Result>[]>
  /** See `Client.work`. */
  work(handler: Handler<Payload, Result>): Worker
  work(options: WorkOptions, handler: Handler<Payload, Result>): Worker
  /** See `Client.result`. */
  result(n: number, options?: ResultOptions): Promise<Result>
  /**
   * Adds a job at each of these times, exactly once. It is safe to call at every start.
   * @param name identifies the schedule among those of this queue's channel
   */
  schedule(name: string, times: ScheduleTimes, payload: Payload, options?: ScheduleOptions): Promise<SetSchedule>
  /** Deletes a schedule of this queue. @throws {CallError} `not_found` */
  unschedule(name: string): Promise<void>
  /**
   * Returns the state of a job, given its number, or of the newest job with a `dedupe` name. The result is undefined if
   * the job is unknown, erased or expired.
   */
  get(job: number | { dedupe: string }): Promise<JobStatus<Result> | undefined>
  counts(): Promise<JobCounts>
  /**
   * Cancels up to 1,000 open jobs. The signal of a running job is aborted within seconds.
   * @throws {CallError} `not_found` if one of them is not open; nothing changes then
   */
  drop(jobs: number | readonly number[]): Promise<void>
  /**
   * Lets open jobs, such as dead ones, run again at once with all their attempts. It throws the same error as `drop`.
   */
  retry(jobs: number | readonly number[]): Promise<void>
  /** Drops all jobs that no worker has. */
  purge(): Promise<void>
}

/** `leased` lists the dropped jobs that a worker had leased, or whose steps one had. */
// biome-ignore lint/suspicious/noConfusingVoidType: programs may pass the promise on as a `Promise<void>`
export type DroppedJobs = { leased?: number[] } & void

/**
 * What `client.queue` returns. These members are not in `Queue`, so that test doubles of that type need not have them.
 */
export type WorkflowQueue<Payload = unknown, Result = unknown> = {
  work(handler: WorkflowHandler<Payload, Result>): Worker
  work(options: WorkOptions, handler: WorkflowHandler<Payload, Result>): Worker
  /** See `Queue.get`. */
  get(job: number | { dedupe: string }, options: GetOptions): Promise<JobStatus<Result, NoInfer<Payload>> | undefined>
  get(job: number | { dedupe: string }): Promise<JobStatus<Result, NoInfer<Payload>> | undefined>
  /** See `Queue.drop`. The handlers of the jobs in `leased` may have begun. */
  drop(jobs: number | readonly number[]): Promise<DroppedJobs>
} & Queue<Payload, Result>
