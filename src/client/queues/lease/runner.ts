/**
 * Runs the user's handler for the jobs of one lease, and turns what it returns or throws into an outcome. It starts the
 * jobs whose state is `pending`, which means that they have a slot in the worker: all at once, or one after the other
 * if the queue is serial. Before a job begins, the runner fetches its payload if that is large, and checks that the job
 * is still leased if it has waited.
 *
 * A job is *lost* if it has left the lease while its handler runs. A job is *postponed* if its handler has asked to run
 * again after a delay. `#afterHandler` decides the outcome.
 */
import { type Attempt, JobError, type Outcome, RELEASE_JOB } from '../job.ts'
import { betweenHandlers } from '../yielding.ts'
import { fetchPayload } from './fetching.ts'
import type { AttemptStates } from './states.ts'
import type { LeaseOwner } from './types.ts'

export type RunnerHost = {
  isSerial: boolean
  /** Ends the attempt. If the outcome is null, nothing is sent to the cluster. */
  end(job: Attempt, outcome: Outcome | null): void
  /** Releases the jobs that have not begun. */
  release(): void
  /** Asks which jobs have left the lease, and acts on the answer. */
  check(): Promise<void>
  /** Whether a job may have been dropped since the last answer, so that it must not begin without a check. */
  isStale(): boolean
}

export class Runner {
  readonly #states: AttemptStates
  readonly #worker: LeaseOwner
  readonly #host: RunnerHost
  /**
   * When `run` was first called, how many jobs have begun since, and the highest number of slots in use at one time.
   */
  #pace: { since: number; begun: number; slots: number } | null = null
  #fetch: AbortController | null = null
  #isChecking = false

  constructor(states: AttemptStates, worker: LeaseOwner, host: RunnerHost) {
    this.#states = states
    this.#worker = worker
    this.#host = host
  }

  get wasRun(): boolean {
    return this.#pace !== null
  }

  /** Tells the worker roughly how long each job has occupied its slot. Call this when all jobs have ended. */
  reportPace(): void {
    const pace = this.#pace
    if (pace?.begun) this.#worker.onTimed((performance.now() - pace.since) / Math.ceil(pace.begun / pace.slots))
  }

  /**
   * Starts the pending jobs. Each starts in a callback of its own, so the previous job's promise callbacks run first.
   */
  run(): void {
    this.#pace ??= { since: performance.now(), begun: 0, slots: 0 }
    this.#pace.slots = Math.max(this.#pace.slots, this.#states.usedSlots)
    const first = this.#states.first('pending')
    if (first?.unfetched !== undefined) return void this.#fetchAndRun(first)
    const callbacks = this.#host.isSerial ? 1 : this.#states.count('pending')
    for (let i = 1; i < callbacks; i++) setImmediate(this.#startNext)
    this.#startNext()
  }

  /** Cancels the fetch of a payload. The caller must end the attempt that is `fetching`, if there is one. */
  abortFetch(): void {
    this.#fetch?.abort()
    this.#fetch = null
  }

  /** Fails an attempt while its handler runs. If the attempt has ended already, the error is only logged. */
  failAtOnce(job: Attempt, error: Error): void {
    if (this.#hasEnded(job)) this.#worker.warn(error.message, { queue: this.#worker.queue, n: job.n })
    else this.#fail(job, error)
  }

  /** A job with a large payload has a lease to itself. During the fetch, a stop or a lost lease still releases it. */
  async #fetchAndRun(job: Attempt): Promise<void> {
    this.#states.move(job, 'fetching')
    this.#fetch = new AbortController()
    const { signal } = this.#fetch
    try {
      const payload = await fetchPayload(() => this.#worker.fetch(job, signal), this.#host.check, signal)
      Object.assign(job, { payload, message: '' })
    } catch (error) {
      if (signal.aborted) return
      this.abortFetch()
      return this.#fail(job, error)
    }
    this.#fetch = null
    if (!signal.aborted) this.#states.move(job, 'pending')
    this.#worker.onChange()
    this.run()
  }

  readonly #startNext = (): void => {
    while (this.#states.count('pending') > 0 && !this.#isChecking) {
      // `betweenHandlers` sends the outcomes so far. It returns false if handlers have run too long in this turn.
      if (!betweenHandlers()) return void setImmediate(this.#startNext)
      if (this.#host.isStale()) return void this.#checkAndRun()
      this.#start(this.#states.first('pending')!)
      // In a serial queue, the loop goes on if the handler has ended synchronously.
      const isNextDue = this.#host.isSerial && this.#states.count('running') + this.#states.count('lost') === 0
      if (!isNextDue) return
    }
  }

  async #checkAndRun(): Promise<void> {
    this.#isChecking = true
    await this.#host.check()
    this.#isChecking = false
    this.run()
  }

  #start(job: Attempt): void {
    this.#states.move(job, 'running')
    this.#pace!.begun++
    try {
      const result = job.callHandler(this.#worker.queue, this.#worker.handler)
      // A synchronous handler without a postponement ends here, which saves a promise.
      if (!isThenable(result) && job.postponedWith === undefined) {
        job.handlerRun.end()
        return this.#succeed(job, result)
      }
      Promise.resolve(result).then(
        (value) => this.#afterHandler(job, value, null),
        (error) => this.#afterHandler(job, undefined, { error }),
      )
    } catch (error) {
      this.#afterHandler(job, undefined, { error })
    }
  }

  /** Decides the outcome. */
  #afterHandler(job: Attempt, result: unknown, thrown: { error: unknown } | null): void {
    job.handlerRun.end(thrown?.error)
    if (job.handlerRun.isCutShort && thrown === null) {
      const logFields = { queue: this.#worker.queue, n: job.n }
      this.#worker.warn('a handler has returned after close() interrupted it, so its job will run again', logFields)
    }
    // The handler may have noticed that `close()` or its workflow has interrupted it, so its work may be incomplete.
    if (job.handlerRun.isCutShort || job.isCancelled) return this.#fail(job, RELEASE_JOB)
    if (job.postponedWith !== undefined) return this.#fail(job, job.postponedWith)
    if (thrown !== null) return this.#fail(job, thrown.error)
    this.#succeed(job, result)
    if (this.#host.isSerial) this.#startNext()
  }

  #succeed(job: Attempt, result: unknown): void {
    try {
      const outcome = job.done(result)
      if (!this.#hasEnded(job)) this.#host.end(job, outcome)
      betweenHandlers()
    } catch (error) {
      this.#fail(job, error)
    }
  }

  /** Ends an attempt without a result. `RELEASE_JOB` releases the job, and a postponed job stays postponed. */
  #fail(job: Attempt, error: unknown): void {
    if (this.#hasEnded(job)) return
    const outcome = error === RELEASE_JOB || job.isCancelled ? job.released() : job.failed(error)
    // The loss of the lease has probably caused this error. Nothing is sent, so the job's history shows that loss.
    const isCausedByLoss = this.#states.of(job) === 'lost' && !(error instanceof JobError)
    this.#host.end(job, isCausedByLoss ? null : outcome)
    // The later jobs of a serial queue must not overtake this job.
    if (this.#host.isSerial) this.#host.release()
    if (outcome.kind === 'failed') this.#worker.onError(error, job)
    betweenHandlers()
  }

  /** A stop or the time limit may end an attempt before its handler does. */
  #hasEnded(job: Attempt): boolean {
    const state = this.#states.of(job)
    return state === 'ended' || state === 'settled'
  }
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function'
