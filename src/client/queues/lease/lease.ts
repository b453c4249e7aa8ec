/**
 * A `Lease` manages the jobs that a worker has got from one take, until the cluster has answered the outcomes of all of
 * them. Each job has an attempt, whose state is in `AttemptStates`. The work is done by parts that this class connects:
 * `PrefetchBuffer` has the jobs that wait for a free slot, `Runner` runs the handlers, `Outbox` sends their outcomes,
 * `Extender` keeps the lease alive, and `Checker` notices lost jobs.
 *
 * The class itself decides what happens to each attempt when the worker stops, the queue's time limit is reached, or a
 * job is lost.
 *
 * - A *slot* runs one handler, and a worker has as many slots as its `concurrency`.
 * - A running job is *lost* if the cluster no longer counts it in this lease, as after a drop or the lease's expiry.
 */
import { CallError } from '../../error.ts'
import type { Attempt, Outcome } from '../job.ts'
import { startTimeLimit } from '../time-limit.ts'
import { processState } from '../yielding.ts'
import { createAttempts } from './attempts.ts'
import { Checker, type OnGone } from './checker.ts'
import { Extender } from './extender.ts'
import { Outbox } from './outbox.ts'
import { PrefetchBuffer } from './prefetch.ts'
import { Progress } from './progress.ts'
import { Runner } from './runner.ts'
import { AttemptStates } from './states.ts'
import type { LeaseOwner, TakeReply } from './types.ts'

const PARKED = new CallError('timeout', 'the job waits without a worker, and will be replayed', true)

export class Lease {
  /**
   * Whether a release of prefetched jobs is unanswered. The worker sends no take meanwhile, because that take could get
   * newer jobs ahead of the released jobs.
   */
  isReturningPrefetched = false
  readonly #worker: LeaseOwner
  /** How many jobs the take has asked for. Any further ones are prefetched. */
  readonly #requestedJobs: number
  readonly #states: AttemptStates
  readonly #buffer: PrefetchBuffer | null = null
  readonly #runner: Runner
  readonly #outbox: Outbox
  readonly #checker: Checker
  readonly #extender: Extender
  readonly #cancelTimeLimit: (() => void) | null = null
  #progress: Progress | null = null
  /** Set only during `sendOutcomes`. */
  #mayTake = false

  constructor(takeReply: TakeReply, worker: LeaseOwner, requestedJobs: number) {
    const { lease, until, timestamp, serial: isSerial = false, deadline = Number.POSITIVE_INFINITY } = takeReply
    const clockOffset = timestamp - performance.now()
    this.#worker = worker
    this.#requestedJobs = requestedJobs
    const report = (n: number, value: unknown): void => {
      this.#progress ??= new Progress((progress) => worker.ask('queue.extend', { lease, progress }, worker.givenUp))
      this.#progress.report(n, value)
    }
    const attempts = createAttempts(takeReply, worker, {
      report,
      hurryProgress: (n) => this.#progress?.hurry(n),
      onGone: this.#onJobsGone,
      fail: (job, error) => this.#runner.failAtOnce(job, error),
      // Ends a waiting attempt, as for parking. In a serial queue, the later jobs must not overtake it.
      suspend: (outcome) => {
        this.#end(outcome.job, outcome)
        if (isSerial) this.release()
        outcome.job.abort(PARKED)
      },
      leave: (job) => {
        this.#states.move(job, 'lost')
        this.#releaseJob(job)
        if (isSerial) this.release()
        job.abort(PARKED)
      },
    })
    this.#states = new AttemptStates(attempts, requestedJobs)
    if (takeReply.jobs.length > requestedJobs)
      this.#buffer = new PrefetchBuffer(this.#states, (job) => this.#returnPrefetched(job))
    this.#runner = new Runner(this.#states, worker, {
      isSerial,
      end: (job, outcome) => this.#end(job, outcome),
      release: () => this.release(),
      check: () => this.#checker.check(),
      isStale: () => this.#checker.isStale,
    })
    this.#outbox = new Outbox(this.#states, {
      isSerial,
      finish: (fields) => worker.finish({ lease, ...fields }, this.#mayTake),
      isClosed: (job) => this.#checker.isClosed(job),
      onRefused: worker.onError,
      onDone: worker.onDone,
      onBroken: () => this.release(),
      onSettled: worker.onChange,
      onDrained: () => this.#onDrained(),
    })
    const check = (fields = {}) => worker.ask('queue.extend', { lease, check: true, ...fields }, worker.givenUp)
    this.#checker = new Checker(check, this.#onJobsGone, (jobs) => this.#stopCancelled(jobs))
    this.#extender = new Extender(takeReply.lease_ms, until - timestamp, {
      extend: (signal) =>
        worker.ask('queue.extend', { lease }, signal).then((reply) => {
          if ((reply.until as number) >= deadline) this.#extender.stop()
          this.#checker.handleReply(reply)
          return reply
        }),
      onRenewed(leaseMs, leftMs) {
        // Only the worker times the runs of workflows. If its event loop is blocked for that long, the lease must end.
        const blockedUntil = clockOffset + performance.now() + (takeReply.timeout_ms ?? Number.POSITIVE_INFINITY)
        const kept = { queue: worker.queue, lease, leaseMs, leftMs }
        worker.renewer?.keep({ ...kept, deadline: Math.min(deadline, blockedUntil) })
      },
      onStopped: () => worker.renewer?.forget(lease),
      onOverdue: worker.onOverdue,
      onRefused: this.#onJobsGone,
    })
    // `deadline` is the queue's time limit for these attempts. A lease that lasts until then needs no extension.
    if (until >= deadline) this.#extender.stop()
    if (Number.isFinite(deadline)) this.#cancelTimeLimit = startTimeLimit(deadline - timestamp, () => this.#timeOut())
    processState.openLeases.add(this)
  }

  get isOverdue(): boolean {
    return this.#extender.isOverdue
  }

  get running(): Attempt[] {
    return this.#states.all('running', 'lost')
  }

  /** The number of jobs that have no outcome yet. */
  get unfinished(): number {
    return this.#states.unfinished
  }

  /** The number of jobs that have no outcome yet, or one that the cluster has not answered yet. */
  get unsettled(): number {
    return this.#states.unsettled
  }

  get usedSlots(): number {
    return this.#states.usedSlots
  }

  /** Like `unsettled`, but without prefetched jobs, which do not count towards the worker's limit. */
  get countedJobs(): number {
    return Math.min(this.unsettled, this.#requestedJobs)
  }

  get fetching(): number {
    return this.#states.count('fetching')
  }

  get hasPrefetched(): boolean {
    return this.#buffer !== null && this.#buffer.size > 0
  }

  run(): void {
    this.#runner.run()
  }

  /** Starts at most `slots` prefetched jobs, unless the worker has not started this lease yet. */
  runPrefetched(slots: number): void {
    const mayStart = this.#runner.wasRun && slots > 0
    if (!mayStart || !this.#buffer?.fill(slots)) return
    this.run()
    // The outcomes so far are sent now, because the last prefetched job may be slow.
    if (!this.hasPrefetched) this.#outbox.sendSoon()
  }

  /**
   * Sends the outcomes so far if handlers keep the event loop from turning.
   * @returns a function that writes them to the socket at once, or null if nothing is sent
   */
  catchUp(isBlocked: boolean): (() => void) | null {
    if (!isBlocked || !this.#outbox.hasUnsent) return null
    void this.#outbox.send()
    return this.#worker.flush
  }

  /** Sends the outcomes now, so that their request takes the next jobs, or shares its commit with the next take. */
  sendOutcomes(): void {
    // Jobs that are about to begin may end in this turn too.
    if (!this.#outbox.hasUnsent || this.hasPrefetched || this.#states.count('pending') > 0) return
    this.#mayTake = this.#outbox.suitsTake
    void this.#outbox.send()
    this.#mayTake = false
  }

  /** Releases the jobs that have not begun. */
  release(): void {
    this.#runner.abortFetch()
    for (const job of this.#states.all('pending', 'fetching')) this.#releaseJob(job)
    this.#buffer?.release()
  }

  /**
   * Postpones the jobs of a key that have not begun, because another job has postponed that whole key. They are not
   * simply released, since a release might arrive before that postponement.
   */
  postponeKey(key: string, delayMs: number): void {
    for (const job of this.#states.all('prefetched', 'pending', 'fetching')) {
      if (job.key !== key) continue
      if (this.#states.of(job) === 'fetching') this.#runner.abortFetch()
      this.#end(job, job.postponed(delayMs))
    }
  }

  /** Call this once a second. */
  onSecond(): void {
    const hasJobsToLose = this.unfinished > this.#states.count('lost')
    if (hasJobsToLose) this.#checker.onSecond()
  }

  /**
   * Releases all jobs and aborts the running ones, when the time for a stop is over. Their handlers' results are
   * ignored.
   */
  abortAll(reason: unknown): void {
    const { running } = this
    const logFields = { queue: this.#worker.queue, jobs: running.map(({ n }) => n).join(' ') }
    if (running.length > 0) this.#worker.warn('the time for a stop is over, and running jobs are given back', logFields)
    for (const job of running) this.#releaseJob(job)
    this.release()
    for (const job of running) job.abort(reason)
  }

  /**
   * Releases one job. For a lost job nothing is sent: it has used its attempt, and a release would undo that, and even
   * revive the job if the loss has made it dead.
   */
  #releaseJob(job: Attempt): void {
    const outcome = job.released()
    this.#end(job, this.#states.of(job) === 'lost' ? null : outcome)
  }

  #returnPrefetched(job: Attempt): void {
    this.isReturningPrefetched = true
    this.#releaseJob(job)
  }

  /**
   * Called at the queue's time limit. The jobs that run or fetch their payload fail, and their handlers' results are
   * ignored. The others are released.
   */
  #timeOut(): void {
    const failures = this.#states.all('fetching', 'running', 'lost').map((job) => ({
      job,
      error: new CallError('timeout', "the attempt has reached the queue's time limit", false),
    }))
    this.#runner.abortFetch()
    this.#extender.stop()
    for (const job of this.#states.all('pending')) this.#releaseJob(job)
    this.#buffer?.release()
    // All attempts end before the application is told of any, because its callback may stop the worker.
    for (const { job, error } of failures) this.#end(job, job.failed(error))
    for (const { job, error } of failures) {
      job.abort(error)
      this.#worker.onError(error, job)
    }
  }

  /**
   * Marks the running jobs that have left the lease as lost, and aborts their signals. If any job has left, those that
   * have not begun are released. A lost job's result is still sent, and counts if nobody else has taken the job
   * meanwhile.
   */
  readonly #onJobsGone: OnGone = (refusal, isGone = () => true) => {
    const running = this.#states.all('running').filter(isGone)
    const isAnyGone = running.length > 0 || this.#states.all('prefetched', 'pending', 'fetching').some(isGone)
    if (isAnyGone) this.release()
    if (running.length === 0) return
    for (const job of running) this.#states.move(job, 'lost')
    this.#worker.onLost(refusal, running)
    for (const job of running) job.abort(refusal)
  }

  /** A workflow has cancelled these steps, and waits until they have left the lease. */
  #stopCancelled(numbers: readonly number[]): void {
    const isCancelled = ({ n }: Attempt): boolean => numbers.includes(n)
    if (this.#states.all('prefetched', 'pending', 'fetching').some(isCancelled)) this.release()
    for (const job of this.#states.all('running').filter(isCancelled)) {
      job.isCancelled = true
      job.abort(new CallError('cancelled', "the job's workflow has cancelled it", false))
    }
  }

  /** Every attempt ends here, exactly once. If the outcome is null, nothing is sent to the cluster. */
  #end(job: Attempt, outcome: Outcome | null): void {
    if (outcome === null) this.#states.move(job, 'settled')
    else {
      this.#outbox.add(outcome)
      this.#progress?.forget(job.n)
    }
    this.#worker.onChange()
    // The worker decides from the duration of these jobs how many to prefetch next time.
    if (this.unfinished === 0) this.#runner.reportPace()
    if (outcome?.kind === 'postponed' && outcome.wholeKey) {
      this.#worker.onKeyHeld(job.key!, outcome.delayMs)
      // The postponement of the key must reach the servers before the take for the slot that has become free.
      void this.#outbox.send()
    }
    // While prefetched jobs remain, the outcomes are collected, so that all of them are sent in one request.
    if (!this.hasPrefetched) this.#outbox.sendSoon()
  }

  #onDrained(): void {
    this.isReturningPrefetched = false
    if (this.unsettled > 0) return
    this.#extender.stop()
    this.#cancelTimeLimit?.()
    processState.openLeases.delete(this)
  }
}
