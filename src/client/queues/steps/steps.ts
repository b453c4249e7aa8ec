/**
 * The steps of one attempt. sender.ts stores them, and results.ts waits for them.
 *
 * - A job is done only if each step that it has begun is stored, or its handler has been told why that is not.
 * - An attempt whose steps were interrupted has failed, even if its handler catches that.
 * - A stop is no failure of a step. So the promises of a job that is given back stay pending, and no `catch` runs.
 */
import { createHash } from 'node:crypto'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { stepPrefix } from '../../../protocol/steps.ts'
import { asRefusal } from '../../calls/fields.ts'
import type { Requests } from '../../calls/requests.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import { checkOptions, JOB_OPTIONS } from '../options.ts'
import { pack } from '../parts.ts'
import { callUntilAnswered } from '../polling.ts'
import type { Carrier } from '../tracing/carrier.ts'
import type { StepOptions } from '../types.ts'
import { StepResults } from './results.ts'
import { type SenderHost, StepSender } from './sender.ts'
import { type Ask, FinalStepError, type Parent, Step } from './step.ts'

const STEP_OPTIONS = JOB_OPTIONS.filter((option) => !option.startsWith('dedupe'))
/** How long a stopping worker tries to store the steps of a handler that has ended. */
const STORING_MS = 15_000

export type StepsHost = {
  call: Requests['call']
  warn: Warn
  strictSteps: boolean
  /** Called when the attempt cannot go on: its lease is lost, a step has changed, or there is a deadlock. */
  onFailure?(error: unknown): void
}

export type Failure = { error: unknown }

/** Libraries of all releases find a step by this name, so they can take turns on one parent. */
function dedupeOf({ n, queue }: Parent, name: string): string {
  const whole = stepPrefix(n, queue) + name
  return whole.length <= LIMITS.keyLength ? whole : `${n}#${createHash('sha256').update(whole).digest('hex')}`
}

export class Steps {
  readonly #host: StepsHost
  readonly #senderHost: SenderHost
  readonly #senders = new Map<string, StepSender>()
  readonly #names = new Set<string>()
  readonly #pending = new Set<Step>()
  /** The steps that were never stored, each with the reason. */
  readonly #refused = new Map<Step, unknown>()
  readonly #ended = new AbortController()
  #failure: Failure | null = null
  #isSuspended = false
  #isWithholding = false
  /** When the handler has ended. Its promises are no longer settled one by one then. */
  #closedAt: number | null = null
  #onChange = (): void => {}

  constructor(parent: Parent, host: StepsHost) {
    const { signal } = this.#ended
    const ask: Ask = (service, fields, own = signal) =>
      callUntilAnswered(host.call, service, fields, { signal: own, isCopy: true, keepsLarge: false })
    const results = new StepResults({
      parent,
      ask,
      signal,
      isWaiting: () => this.isWaiting,
      onResult: (step, result) => this.#settle(step) && step.resolve(result),
      onError: (step, error) => this.#settle(step) && step.reject(error),
      onFailure: (error) => this.#fail(error),
    })
    this.#host = host
    this.#senderHost = {
      parent,
      ask,
      signal,
      warn: host.warn,
      strictSteps: host.strictSteps,
      onStored: (steps, after) => {
        if (!signal.aborted) results.add(steps, after)
        this.#onChange()
      },
      onRefused: (step, error) => this.#refuse(step, error),
      onFull: () => this.#onChange(),
    }
  }

  /** Whether the job waits for steps, or for room in their queues. */
  get isWaiting(): boolean {
    if (this.#closedAt !== null)
      return performance.now() - this.#closedAt > STORING_MS || [...this.#senders.values()].some(({ isFull }) => isFull)
    // A step that is withheld never ends, so any `then` counts as a wait for it.
    for (const { isAwaited, derived } of this.#pending)
      if (isAwaited || (this.#isWithholding && derived.length > 0)) return true
    return false
  }

  begin(
    name: string,
    queue: string,
    payload: unknown,
    options: StepOptions,
    trace: Carrier | null = null,
  ): Promise<unknown> {
    const step = new Step(name, queue)
    const { signal } = this.#ended
    if (this.#isSuspended) return step.promise
    this.#pending.add(step)
    if (signal.aborted) this.abort(signal.reason)
    else if (!this.#isWithholding)
      try {
        this.#prepare(step, payload, options, trace)
        if (!this.#senders.has(queue)) this.#senders.set(queue, new StepSender(queue, this.#senderHost))
        this.#senders.get(queue)!.add(step)
      } catch (error) {
        this.#refuse(step, error)
      }
    return step.promise
  }

  /**
   * Resolves when no step is left to store, or the attempt has ended. It has one caller at a time.
   * @returns whether all were stored
   */
  async stored(waitsForRoom = true): Promise<boolean> {
    const isBusy = ({ isIdle, isFull }: StepSender): boolean => !isIdle && (waitsForRoom || !isFull)
    while (!this.#ended.signal.aborted && [...this.#senders.values()].some(isBusy))
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
    return this.#refused.size === 0 && [...this.#senders.values()].every(({ isIdle }) => isIdle)
  }

  /**
   * Call this when the handler has ended.
   * @param thrown null if it has returned
   * @returns why the attempt has failed, or null
   */
  async close(thrown: Failure | null): Promise<Failure | null> {
    const { queue, n } = this.#senderHost.parent
    this.#closedAt = performance.now()
    for (const step of this.#refused.keys()) if (step.isHandled) this.#refused.delete(step)
    await this.stored(thrown === null)
    const [unseen] = this.#refused.values()
    const failure = this.#failure ?? thrown ?? (unseen === undefined ? null : { error: unseen })
    const awaited = [...this.#pending].find(({ isAwaited }) => isAwaited)
    if (failure === null && !this.#isWithholding && awaited !== undefined)
      this.#host.warn('a handler has ended before a step; the step runs, but not the code that awaits it', {
        queue,
        n,
        step: awaited.name,
      })
    // After a return, nobody would catch a rejection in a callback of `forEach`, and the process would end.
    if (thrown === null) this.suspend()
    else this.abort(new CallError('timeout', `the attempt at job ${n} has ended`, false))
    return failure
  }

  /** Ends all requests, and rejects the steps that are pending or begun later. */
  abort(reason: unknown): void {
    this.#ended.abort(reason)
    if (this.#pending.size > 0) this.#failure ??= { error: reason }
    for (const step of this.#pending) step.interrupt(reason)
    this.#pending.clear()
    this.#onChange()
  }

  /** For a job that will be given back: its further steps are not stored, and stay pending. */
  withhold(): void {
    this.#isWithholding = true
  }

  /** Ends all requests, and leaves those steps pending for ever. */
  suspend(): void {
    this.#isSuspended = true
    this.#pending.clear()
    this.abort(null)
  }

  #prepare(step: Step, payload: unknown, options: StepOptions, trace: Carrier | null): void {
    const { name, queue } = step
    const { parent } = this.#senderHost
    if (typeof name !== 'string' || typeof queue !== 'string' || queue === '')
      throw new TypeError("step needs a name and a queue, as in job.step('resize', client.queue('photos'), payload)")
    if (this.#names.has(name))
      throw new TypeError(`job ${parent.n} has two steps ${quote(name)}; each needs its own name`)
    this.#names.add(name)
    if ([parent.queue, parent.channel].some((own) => own.normalize() === queue.normalize()))
      throw new TypeError(
        `step ${quote(name)} needs another queue: parents that wait could take all places of their own`,
      )
    checkOptions(options, STEP_OPTIONS)
    try {
      Object.assign(step, pack(payload, { ...options, dedupe: dedupeOf(parent, name) }, '', trace))
    } catch (error) {
      throw asRefusal(error)
    }
  }

  /** @returns whether the step's promise is to be settled */
  #settle(step: Step): boolean {
    this.#senders.get(step.queue)?.room.ring()
    return this.#closedAt === null && this.#pending.delete(step)
  }

  #refuse(step: Step, refusal: unknown): void {
    let error = refusal
    if (refusal instanceof CallError) {
      const { code, description, reason } = refusal
      if (code === 'lease_lost') return this.#fail(refusal)
      if (code === 'already_exists') return this.#fail(new FinalStepError('step_changed', description))
      error = new CallError(code, `step ${quote(step.name)}: ${description.replace(/^jobs\.0\./, '')}`, false, reason)
    }
    this.#refused.set(step, error)
    if (this.#settle(step)) step.reject(error)
    this.#onChange()
  }

  #fail(error: unknown): void {
    if (this.#ended.signal.aborted) return
    this.#failure = { error }
    if (this.#closedAt !== null) this.#pending.clear()
    this.abort(error)
    this.#host.onFailure?.(error)
  }
}
