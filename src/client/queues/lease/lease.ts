/**
 * The jobs of one take, until the cluster knows all their outcomes. It joins the parts in this folder, and decides what
 * a stop, the time limit and a loss do to the attempts in each state.
 */
import { CallError } from '../../error.ts'
import { supports } from '../../features.ts'
import type { Attempt, Outcome } from '../job.ts'
import { handlers } from '../yielding.ts'
import { createAttempts } from './attempts.ts'
import { Checker, type OnGone } from './checker.ts'
import { Extender } from './extender.ts'
import { Outbox } from './outbox.ts'
import { PrefetchBuffer } from './prefetch.ts'
import { Progress } from './progress.ts'
import { Runner } from './runner.ts'
import { AttemptStates } from './states.ts'
import { startTimeLimit } from './time-limit.ts'
import type { Holder, Taken } from './types.ts'

const PARKED = new CallError('timeout', 'the job waits without a worker, and will be replayed', true)

export class Lease {
  /** Set when a job is known to wait for open steps in its slot. A suspect then no longer runs alone. */
  hasWaited = false
  /** Whether a release of prefetched jobs is not answered yet. A take that overtook it would get newer jobs first. */
  isReturningPrefetched = false
  readonly #holder: Holder
  /** How many jobs the take has asked for. Any further ones are prefetched. */
  readonly #max: number
  readonly #states: AttemptStates
  readonly #buffer: PrefetchBuffer | null = null
  readonly #runner: Runner
  readonly #outbox: Outbox
  readonly #checker: Checker
  readonly #extender: Extender
  readonly #cancelTimeLimit: (() => void) | null = null
  #progress: Progress | null = null

  constructor(taken: Taken, holder: Holder, max: number) {
    const { lease, until, timestamp, level = 0, serial: isSerial = false, deadline = Number.POSITIVE_INFINITY } = taken
    this.#holder = holder
    this.#max = max
    const report = (n: number, value: unknown): void => {
      this.#progress ??= new Progress((progress) => holder.ask('queue.extend', { lease, progress }, holder.givenUp))
      this.#progress.report(n, value)
    }
    const attempts = createAttempts(taken, holder, {
      report,
      onGone: this.#lose,
      onWaiting: () => {
        this.hasWaited = true
        holder.onChange()
      },
      suspend: (outcome) => {
        outcome.job.steps!.suspend()
        this.#end(outcome.job, outcome)
        if (isSerial) this.release()
        outcome.job.abort(PARKED)
      },
    })
    this.#states = new AttemptStates(attempts, max)
    if (taken.jobs.length > max) this.#buffer = new PrefetchBuffer(this.#states, (job) => this.#returnPrefetched(job))
    this.#runner = new Runner(this.#states, holder, {
      isSerial,
      end: (job, outcome) => this.#end(job, outcome),
      release: () => this.release(),
      check: () => this.#checker.check(),
      isStale: () => this.#checker.isStale,
    })
    this.#outbox = new Outbox(this.#states, {
      isSerial,
      knowsReceived: supports(level, 'received'),
      finish: (fields) => holder.finish({ lease, ...fields }),
      isClosed: (job) => this.#checker.isClosed(job),
      onRefused: holder.onError,
      onDone: holder.onDone,
      onBroken: () => this.release(),
      onSettled: holder.onChange,
      onDrained: () => this.#onDrained(),
    })
    const check = (fields = {}) => holder.ask('queue.extend', { lease, check: true, ...fields }, holder.givenUp)
    this.#checker = new Checker(supports(level, 'linkedSteps') ? check : null, this.#lose)
    this.#extender = new Extender(taken.lease_ms, until - timestamp, {
      extend: (signal) =>
        holder.ask('queue.extend', { lease }, signal).then((reply) => {
          if ((reply.until as number) >= deadline) this.#extender.stop()
          this.#checker.hear(reply)
          return reply
        }),
      onOverdue: holder.onOverdue,
      onRefused: this.#lose,
    })
    if (until >= deadline) this.#extender.stop()
    if (Number.isFinite(deadline)) this.#cancelTimeLimit = startTimeLimit(deadline - timestamp, () => this.#timeOut())
    handlers.openLeases.add(this)
  }

  get isOverdue(): boolean {
    return this.#extender.isOverdue
  }

  get running(): Attempt[] {
    return this.#states.all('running', 'lost')
  }

  /** Whether all its jobs wait for steps. */
  get isWaiting(): boolean {
    const first = this.#states.first('running')
    const areAllRunning = this.#states.count('running') === this.held
    return areAllRunning && first?.steps != null && this.running.every(({ steps }) => steps?.isWaiting)
  }

  /** The number of jobs without an outcome. */
  get busy(): number {
    return this.#states.busy
  }

  /** The number of jobs whose outcome the cluster has not answered yet, those without one included. */
  get held(): number {
    return this.#states.held
  }

  get usedSlots(): number {
    return this.#states.usedSlots
  }

  /** The part of `held` that counts towards the worker's limit, which is not for prefetched jobs. */
  get counted(): number {
    return Math.min(this.held, this.#max)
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

  /** Starts up to so many prefetched jobs, unless the lease itself still waits. */
  runPrefetched(slots: number): void {
    const mayStart = this.#runner.wasRun && slots > 0
    if (!mayStart || !this.#buffer?.fill(slots)) return
    this.run()
    // The last prefetched job may be slow.
    if (!this.hasPrefetched) this.#outbox.sendSoon()
  }

  catchUp(isBlocked: boolean): (() => void) | null {
    const sendsOutcomes = isBlocked && this.#outbox.hasUnsent
    if (sendsOutcomes) void this.#outbox.send()
    return this.#extender.catchUp(isBlocked) || sendsOutcomes ? this.#holder.flush : null
  }

  /** Makes the request with the outcomes now, if all jobs have ended. A take that is made next can share its commit. */
  finishIfOver(): void {
    if (this.busy === 0 && this.#outbox.hasUnsent) void this.#outbox.send()
  }

  /** Gives back the jobs that have not begun. */
  release(): void {
    this.#runner.abortFetch()
    for (const job of this.#states.all('pending', 'fetching')) this.#giveBack(job)
    this.#buffer?.release()
  }

  /** Gives back the jobs of a key that have not begun. A plain release might arrive before the key is held. */
  postponeKey(key: string, delayMs: number): void {
    for (const job of this.#states.all('prefetched', 'pending', 'fetching')) {
      if (job.key !== key) continue
      if (this.#states.of(job) === 'fetching') this.#runner.abortFetch()
      this.#end(job, job.postponed(delayMs))
    }
  }

  /** Call this once a second. */
  onSecond(): void {
    const hasJobsToLose = this.busy > this.#states.count('lost')
    if (hasJobsToLose) this.#checker.onSecond()
  }

  /** Gives back the jobs that wait for steps. Their next attempt finds the same steps. */
  releaseParents(reason: unknown): void {
    for (const job of this.running) {
      if (!job.steps?.isWaiting) continue
      job.steps.suspend()
      this.#giveBack(job)
      job.abort(reason)
    }
  }

  /** Aborts the running jobs, and gives them back with the others. Whatever their handlers return is ignored. */
  cut(reason: unknown): void {
    this.releaseParents(reason)
    const { running } = this
    const about = { queue: this.#holder.queue, jobs: running.map(({ n }) => n).join(' ') }
    if (running.length > 0) this.#holder.warn('the time for a stop is over, and running jobs are given back', about)
    for (const job of running) job.steps?.suspend()
    for (const job of running) this.#giveBack(job)
    this.release()
    for (const job of running) job.abort(reason)
  }

  /** A lost job has used its attempt. A release would undo that, and revive the job if it has died of the loss. */
  #giveBack(job: Attempt): void {
    const outcome = job.released()
    this.#end(job, this.#states.of(job) === 'lost' ? null : outcome)
  }

  #returnPrefetched(job: Attempt): void {
    this.isReturningPrefetched = true
    this.#giveBack(job)
  }

  /** The jobs that run or fetch fail, and their slots are free again. Whatever their handlers return is ignored. */
  #timeOut(): void {
    const failures = this.#states.all('fetching', 'running', 'lost').map((job) => ({
      job,
      error: new CallError('timeout', "the attempt has reached the queue's time limit", false),
    }))
    this.#runner.abortFetch()
    this.#extender.stop()
    for (const job of this.#states.all('pending')) this.#giveBack(job)
    this.#buffer?.release()
    // All have ended before the application hears of one, because it may then stop the worker.
    for (const { job, error } of failures) this.#end(job, job.failed(error))
    for (const { job, error } of failures) {
      job.abort(error)
      this.#holder.onError(error, job)
    }
  }

  /** A result is still offered: it counts if the job is open, and nobody else has taken it meanwhile. */
  readonly #lose: OnGone = (refusal, isGone = () => true) => {
    const running = this.#states.all('running').filter(isGone)
    const isAnyGone = running.length > 0 || this.#states.all('prefetched', 'pending', 'fetching').some(isGone)
    if (isAnyGone) this.release()
    if (running.length === 0) return
    for (const job of running) this.#states.move(job, 'lost')
    this.#holder.onLost(refusal, running)
    for (const job of running) job.abort(refusal)
  }

  /** Every attempt ends here, exactly once. With null, the cluster is told nothing. */
  #end(job: Attempt, outcome: Outcome | null): void {
    job.activity?.stop()
    if (outcome === null) this.#states.move(job, 'settled')
    else {
      this.#outbox.add(outcome)
      this.#progress?.forget(job.n)
    }
    this.#holder.onChange()
    if (this.busy === 0) this.#runner.reportPace()
    if (outcome?.kind === 'postponed' && outcome.wholeKey) {
      this.#holder.onKeyHeld(job.key!, outcome.delayMs)
      // The key must be held before the take for the free slot arrives.
      void this.#outbox.send()
    }
    // The outcomes wait for those of the prefetched jobs, and share their commit.
    if (!this.hasPrefetched) this.#outbox.sendSoon()
  }

  #onDrained(): void {
    this.isReturningPrefetched = false
    if (this.held > 0) return
    this.#extender.stop()
    this.#cancelTimeLimit?.()
    handlers.openLeases.delete(this)
  }
}
