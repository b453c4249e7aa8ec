/**
 * The jobs of one take, until the cluster knows all their outcomes. It runs their handlers and extends the lease.
 *
 * Every job gets exactly one outcome. One `queue.finish` is under way at a time, with all outcomes that are ready, so
 * those of a serial queue arrive in order.
 */
import { endedBy, pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import { countFitting, type Finishing, finishAll } from './finish.ts'
import { Attempt, type Outcome } from './job.ts'
import type { Handler } from './types.ts'

export type Taken = { lease: number; lease_ms: number; jobs: Data[]; serial?: boolean }

/** What a lease needs of its worker. */
export type Holder = {
  handler: Handler
  /** Makes a request about the queue, and repeats it until it is answered or the signal is aborted. */
  ask(service: string, fields: Data, signal: AbortSignal): Promise<Data>
  /** Aborted when the worker no longer waits for the cluster. */
  givenUp: AbortSignal
  onError(error: unknown, job: Attempt): void
  /** Called after `busy` or `held` has fallen. */
  onChange(): void
}

/** A lease is extended after this part of its time, so that an extension may be late. */
const EXTEND_AFTER = 1 / 3

export class Lease {
  /** The number of jobs without an outcome. */
  busy: number
  /** The number of jobs whose outcome the cluster has not answered yet, those without one included. */
  held: number
  readonly #holder: Holder
  readonly #number: number
  readonly #finishing: Finishing
  /** The jobs that have not begun, the next one last. */
  #unstarted: Attempt[]
  readonly #running = new Set<Attempt>()
  #outcomes: Outcome[] = []
  #isSending = false
  /** Set in a serial queue when an outcome was refused. What has run since must run again, after that job. */
  #isBroken = false
  readonly #timer: NodeJS.Timeout
  #extending: AbortController | null = null

  constructor({ lease, lease_ms: leaseMs, jobs, serial = false }: Taken, holder: Holder) {
    this.busy = jobs.length
    this.held = jobs.length
    this.#holder = holder
    this.#number = lease
    this.#finishing = {
      finish: (fields) => holder.ask('queue.finish', { lease, ...fields }, holder.givenUp),
      isSerial: serial,
      onRefused: holder.onError,
    }
    this.#unstarted = jobs.map((item) => new Attempt(item, lease)).reverse()
    this.#timer = setTimeout(() => void this.#extend(), leaseMs * EXTEND_AFTER)
  }

  /** Starts all jobs; in a serial queue, the next one. */
  run(): void {
    while (this.#unstarted.length > 0 && !(this.#finishing.isSerial && this.#running.size > 0))
      this.#start(this.#unstarted.pop()!)
  }

  /** Gives back the jobs that have not begun. */
  release(): void {
    while (this.#unstarted.length > 0) this.#add(this.#unstarted.pop()!.released())
  }

  /** Aborts the running jobs, and gives them back with the others. Whatever their handlers return is ignored. */
  cut(reason: unknown): void {
    const running = [...this.#running]
    this.#running.clear()
    for (const job of running) this.#add(job.released())
    this.release()
    for (const job of running) job.abort(reason)
  }

  #start(job: Attempt): void {
    this.#running.add(job)
    try {
      const result = this.#holder.handler(job)
      if (!isThenable(result)) return this.#succeed(job, result)
      Promise.resolve(result).then(
        (value) => {
          this.#succeed(job, value)
          this.run()
        },
        (error) => this.#fail(job, error),
      )
    } catch (error) {
      this.#fail(job, error)
    }
  }

  #succeed(job: Attempt, result: unknown): void {
    try {
      const outcome = job.done(result)
      if (this.#running.delete(job)) this.#add(outcome)
    } catch (error) {
      this.#fail(job, error)
    }
  }

  #fail(job: Attempt, error: unknown): void {
    if (!this.#running.delete(job)) return
    this.#add(job.failed(error))
    if (this.#finishing.isSerial) this.release()
    this.#holder.onError(error, job)
  }

  #add(outcome: Outcome): void {
    this.busy--
    this.#outcomes.push(outcome)
    this.#holder.onChange()
    if (this.#isSending) return
    this.#isSending = true
    // After the promises of this turn, so that the jobs that end together are finished together.
    setImmediate(() => void this.#send())
  }

  async #send(): Promise<void> {
    while (this.#outcomes.length > 0) {
      if (this.#isBroken) this.#outcomes = this.#outcomes.map(({ job }) => job.released())
      const outcomes = this.#outcomes.splice(0, countFitting(this.#outcomes))
      const isAccepted = await finishAll(outcomes, this.#finishing)
      if (!isAccepted && this.#finishing.isSerial) {
        this.#isBroken = true
        this.release()
      }
      this.held -= outcomes.length
      this.#holder.onChange()
    }
    this.#isSending = false
    if (this.held > 0) return
    clearTimeout(this.#timer)
    this.#extending?.abort()
  }

  /** Times are measured on this machine, from the sending of each request. The cluster's clock plays no part. */
  async #extend(): Promise<void> {
    this.#extending = endedBy(this.#holder.givenUp)
    const { signal } = this.#extending
    try {
      while (!signal.aborted) {
        const sentAt = performance.now()
        const { lease_ms: leaseMs } = await this.#holder.ask('queue.extend', { lease: this.#number }, signal)
        await pause(Math.max(0, sentAt + (leaseMs as number) * EXTEND_AFTER - performance.now()), signal)
      }
    } catch (error) {
      if (signal.aborted) return
      // A result is still offered: it counts if nobody else has taken the job meanwhile.
      this.release()
      for (const job of [...this.#running]) job.abort(error)
    }
  }
}

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function'
