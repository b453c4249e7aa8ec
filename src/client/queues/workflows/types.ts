/** The public types of workflows. */
import type { FinishedJob, OpenJob } from '../../../services/queues/view.ts'
import type { CallError } from '../../error.ts'
import type {
  GetOptions,
  Job,
  JobCounts,
  JobStatus,
  Queue,
  QueueSettings,
  ResultOptions,
  ScheduleOptions,
  ScheduleTimes,
  SetSchedule,
  StepOptions,
  WaitForOptions,
  Worker,
  WorkOptions,
} from '../types.ts'

/** What the function of a run gets. */
export type RunContext = {
  /** The same in every attempt at this run, and different for all other runs. Use it as an idempotency key. */
  readonly id: string
  /** 1, plus the number of this run's failures. */
  readonly attempt: number
  /** Aborted when the run is cancelled, at its time limit, and with `job.signal`. */
  readonly signal: AbortSignal
}

/** Each defaults to the queue's setting of the same name. */
export type RunOptions = {
  /** How often the function may fail; 0 is no limit. */
  attempts?: number | undefined
  /** The pause after its first failure, which doubles with each further one. */
  backoffMs?: number | undefined
  /** After this time, its `signal` is aborted, and the attempt has failed with the code `timeout`; 0 is no limit. */
  timeoutMs?: number | undefined
}

/** What arrives as it is, or says itself what is to be stored. */
type Leaf = string | number | boolean | bigint | Date | Uint8Array | ArrayBuffer | { toJSON(): unknown }

/** Whether a value has functions, as a `Response`, a `Set` or a `Map` does. It is searched to a depth of six. */
type HasFunctions<Value, Depth extends unknown[] = []> = unknown extends Value
  ? false
  : Depth['length'] extends 6
    ? false
    : Value extends Leaf
      ? false
      : Value extends symbol | ((...given: never) => unknown)
        ? true
        : Value extends readonly (infer Item)[]
          ? HasFunctions<Item, [...Depth, 0]>
          : Value extends object
            ? { [Key in keyof Value]-?: HasFunctions<Value[Key], [...Depth, 0]> }[keyof Value]
            : false

/** The function of a run. Its value must be plain data, because a replay gets only what is stored. */
export type RunFunction<Value> = ((run: RunContext) => Value | PromiseLike<Value>) &
  (true extends HasFunctions<Value> ? { 'must return plain data, without methods': never } : unknown)

/**
 * The error `run_failed`, or `job_dead` of a step. It has the `name`, the `code` as a text, and the `data` of what was
 * thrown last. The `data` is missing unless all three are JSON of up to 1 KiB.
 */
export type RunFailure = CallError & {
  readonly originalName?: string | undefined
  readonly originalCode: string | undefined
  readonly data?: unknown
}

/** All of `FullWorkflowContext` that a hand-made job for a test must have. */
export type WorkflowContext<Payload = unknown> = Pick<
  Job<Payload>,
  'n' | 'payload' | 'timestamp' | 'attempt' | 'key' | 'priority' | 'meta' | 'signal'
> & {
  /** The id that `start` was given. */
  readonly id: string
  /**
   * Calls the function, and stores its value. A replay gets that value, and does not call the function. If it throws,
   * it is called again by its `attempts` and back-off, or as a `JobError` says.
   * @throws {RunFailure} after the last attempt; unless the handler catches it, the workflow is dead
   */
  readonly run: <Value>(name: string, fn: RunFunction<Value>, options?: RunOptions) => Promise<Value>
  /**
   * Adds a job to a queue, or starts a workflow, and waits for its result. A replay gets the same job.
   * @throws {CallError} `job_dead` or `job_dropped`; unless the handler catches these, the workflow is dead
   */
  readonly step: <Next, Result>(
    name: string,
    queue: Queue<Next, Result> | Workflow<Next, Result>,
    payload: NoInfer<Next>,
    options?: StepOptions,
  ) => Promise<Result>
  /** Waits without a worker. The first call fixes when the sleep ends. */
  readonly sleep: (name: string, ms: number) => Promise<undefined>
  /**
   * Waits without a worker for the next signal of this name. @returns the signal's value, or null
   * @throws {CallError} `wait_timeout`; unless the handler catches it, the workflow is dead
   */
  readonly waitFor: <Value = unknown>(name: string, options?: WaitForOptions) => Promise<Value>
  /**
   * Calls the functions, and gives the outcome of the one that ends first. The others are cancelled first,
   * and may clean up.
   */
  readonly race: <Branches extends [() => unknown, ...(() => unknown)[]]>(
    ...branches: Branches
  ) => Promise<Awaited<ReturnType<Branches[number]>>>
  /**
   * Ends the handler, and starts it again with this payload and an empty record. The workflow keeps its id and its
   * unread signals. Return or await the promise, which is never settled.
   */
  readonly beginAgain: (payload: Payload) => Promise<never>
  /**
   * Reports up to 1 KiB of JSON, which `get` returns, also while the workflow waits. A replay does not turn it back.
   * @throws {TypeError} if the value is too large, or not JSON
   */
  readonly progress: (value: unknown) => void
}

/** What a workflow's handler gets. Any operation throws `cancelled` if its branch or the workflow is cancelled. */
export type FullWorkflowContext<Payload = unknown> = WorkflowContext<Payload> & {
  /**
   * Calls the functions side by side, and gives their values. If one throws, the others are cancelled as in a race,
   * and then this throws too. Functions that sleep or wait beside others need this in place of `Promise.all`.
   */
  readonly all: <Branches extends (() => unknown)[]>(
    ...branches: Branches
  ) => Promise<{ [At in keyof Branches]: Awaited<ReturnType<Branches[At]>> }>
  /** Calls a function that no cancellation may interrupt, such as an undo. Only then does this throw `cancelled`. */
  readonly shield: <Value>(fn: () => Value) => Promise<Awaited<Value>>
}

/** A workflow's handler. What it returns is stored as the result. */
export type WorkflowFunction<Payload = unknown, Result = unknown> = (
  job: FullWorkflowContext<Payload>,
) => Result | PromiseLike<Result>

export type WorkflowWorkOptions = Pick<WorkOptions, 'concurrency' | 'name' | 'signal' | 'waitForQueue'> & {
  /** Called when the handler or the function of a run has thrown. Default: a warning. */
  onError?: ((error: unknown, job: WorkflowContext) => void) | undefined
  /** Called when the cluster has stored a workflow's result. The worker may crash before this call. */
  onDone?: ((result: unknown, job: WorkflowContext) => void) | undefined
}

export type StartedWorkflow<Result> = {
  readonly id: string
  /** The number of its job. */
  readonly n: number
  /** Whether the id was in use. Then nothing was started, and this is the older workflow. */
  readonly existed: boolean
  /** See `Workflow.result`. */
  result(options?: ResultOptions): Promise<Result>
}

export type SignalOptions = {
  /** While the workflow remembers a signal with this name, a further one is ignored. */
  dedupe?: string | undefined
}

export type SentSignal = {
  /** Whether an open wait has taken it. Otherwise it is kept for the next wait of its name. */
  taken: boolean
  /** Whether it was ignored because of its `dedupe`. */
  duplicate: boolean
}

export type RetryOptions = {
  /** The name of a run, step, sleep or wait. The workflow forgets its outcome, and all that may have followed it. */
  from?: string | undefined
  /** Lets `from` go back behind a `job.shield`, which may have undone earlier work. */
  force?: boolean | undefined
}

export type ListOptions = {
  /** By default, all open workflows are listed. `parked` and `diverged` ones are also `delayed`. */
  state?: OpenJob['state'] | FinishedJob['state'] | 'parked' | 'diverged' | undefined
  /** The `key` with which they were started. */
  key?: string | undefined
  /** By default, there is no limit. */
  limit?: number | undefined
}

export type ListedWorkflow = (OpenJob | FinishedJob) & Partial<Pick<OpenJob, 'error' | 'progress' | 'waits_for'>>

/** All of `FullWorkflow` that a test double must have. */
export type Workflow<Payload = unknown, Result = unknown> = {
  readonly name: string
  /**
   * Creates the queue, or changes its settings. It is safe to call at every start.
   * @throws {CallError} `already_exists` if a plain queue has this name
   */
  set(settings?: QueueSettings): Promise<void>
  /** Like `set`, but the settings that are left out return to their defaults, except `paused`. */
  declare(settings?: QueueSettings): Promise<void>
  work(handler: WorkflowFunction<Payload, Result>): Worker
  work(options: WorkflowWorkOptions, handler: WorkflowFunction<Payload, Result>): Worker
  /** Starts a workflow, unless one with this id is open, or has ended and is still remembered. */
  start(id: string, payload: Payload, options?: StepOptions): Promise<StartedWorkflow<Result>>
  /**
   * Sends a value to one `waitFor` of this name, now or when the workflow reaches it.
   * @throws {CallError} `not_found` if the workflow is done, dropped or unknown, and `expired` if its last wait of this
   * name has timed out
   */
  signal(id: string, name: string, value?: unknown, options?: SignalOptions): Promise<SentSignal>
  /** The result is undefined if the workflow is unknown, erased or expired. */
  get(id: string, options?: GetOptions): Promise<JobStatus<Result, Payload> | undefined>
  /**
   * Waits until the workflow is done, through any outage.
   * @throws {CallError} `job_dead` with its last error, `job_dropped`, `cancelled`, `expired`, or `not_found`
   */
  result(id: string, options?: ResultOptions): Promise<Result>
  /**
   * Lets up to 1,000 workflows go on that are dead, or whose replay has left its path. A dead one repeats the operation
   * that it has died of.
   * @throws {CallError} with the reason `final` if one has gone on from that failure; nothing changes then
   */
  retry(ids: string | readonly string[]): Promise<void>
  /** Lets one workflow go on from an earlier operation. What it forgets runs again, with the same ids. */
  retry(id: string, options: RetryOptions): Promise<void>
  /**
   * Ends up to 1,000 open workflows with their steps, without running their handlers.
   * @returns the job numbers of those that a worker had, or whose steps one had
   */
  drop(ids: string | readonly string[]): Promise<{ leased: number[] }>
  counts(): Promise<JobCounts>
  /**
   * For tests: ends a sleep or a run's back-off now, or makes a wait time out. It first waits until the workflow has
   * begun that, for 10 s or until the `signal` is aborted.
   * @param name by default, the one whose time would be over first
   */
  skipWait(id: string, name?: string, options?: ResultOptions): Promise<void>
}

/** A queue of workflows, whose ids their starters choose. Its methods reject unknown options with a `TypeError`. */
export type FullWorkflow<Payload = unknown, Result = unknown> = Workflow<Payload, Result> & {
  /**
   * Asks a workflow to end. Its open operations are stopped and throw `cancelled`, so its `catch` and `finally` run.
   * This does not wait for that; `result` does.
   * @throws {CallError} `not_found` if the workflow is done, dropped or unknown
   */
  cancel(id: string): Promise<void>
  /** Open workflows come oldest first, and the done or dropped ones newest first. */
  list(options?: ListOptions): Promise<ListedWorkflow[]>
  /**
   * Starts a workflow at each of these times, with an id such as `nightly 2027-01-09T03:00Z`. It is safe to call at
   * every start.
   */
  schedule(
    name: string,
    times: ScheduleTimes,
    payload: Payload,
    options?: Omit<ScheduleOptions, 'dedupe' | 'dedupeUntil'>,
  ): Promise<SetSchedule>
  /** @throws {CallError} `not_found` */
  unschedule(name: string): Promise<void>
}
