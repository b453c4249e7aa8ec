/**
 * The steps and waits of one attempt. Senders store them, results.ts reads their ends, and order.ts delivers those.
 *
 * - A job is done only if each step that it has begun is stored, or its handler has been told why that is not.
 * - An attempt whose steps were interrupted has failed, even if its handler catches that.
 * - A stop is no failure of a step. So the promises of a job that is given back stay pending, and no `catch` runs.
 *   The same holds for a job that is parked.
 */
import { createHash } from 'node:crypto'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { stepPrefix } from '../../../protocol/steps.ts'
import { asRefusal } from '../../calls/fields.ts'
import type { Requests } from '../../calls/requests.ts'
import { outsideRuns } from '../../closing/run.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import { checkOptions, JOB_OPTIONS } from '../options.ts'
import { pack } from '../parts.ts'
import { callUntilAnswered } from '../polling.ts'
import type { Carrier } from '../tracing/carrier.ts'
import type { StepOptions } from '../types.ts'
import { EndOrder } from './order.ts'
import { Parking, type ParkingHost, type Rest } from './parking.ts'
import { ignoreRejections } from './promise-hooks.ts'
import { StepResults } from './results.ts'
import { type SenderHost, StepSender } from './sender.ts'
import { type Ask, type Awaitable, type Ending, FinalStepError, type Parent, Step } from './step.ts'
import { checkWait, keyOf, Wait } from './wait.ts'
import { WaitSender } from './wait-sender.ts'

const STEP_OPTIONS = JOB_OPTIONS.filter((option) => !option.startsWith('dedupe'))
/** How long a stopping worker tries to store the steps of a handler that has ended. */
const STORING_MS = 15_000
/** For so long after an attempt was aborted, its error may still come out of the handler's `finally` blocks. */
const UNWINDING_MS = 60_000

export type StepsHost = {
  call: Requests['call']
  warn: Warn
  strictSteps: boolean
  /** Called when the attempt cannot go on: its lease is lost, a step has changed, or there is a deadlock. */
  onFailure?(error: unknown): void
  parking?: ParkingHost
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
  readonly #waitSender: WaitSender
  /** How many waits of each kind and name the handler has begun. */
  readonly #waitCounts = new Map<string, number>()
  readonly #results: StepResults
  readonly #order: EndOrder
  readonly #parking: Parking | undefined
  /** Those whose promises are not settled. */
  readonly #pending = new Set<Awaitable>()
  /** Those that were never stored, each with the reason. */
  readonly #refused = new Map<Awaitable, unknown>()
  /** The steps whose promises are rejected because they are dead. */
  readonly #dead: Step[] = []
  readonly #ended = new AbortController()
  #failure: Failure | null = null
  #isSuspended = false
  #isParked = false
  #linkRefusal: Error | null = null
  #isWithholding = false
  /** When the handler has ended. Its promises are no longer settled one by one then. */
  #closedAt: number | null = null
  #resumeStored = (): void => {}

  constructor(parent: Parent, host: StepsHost) {
    const { signal } = this.#ended
    const ask: Ask = (service, fields, own = signal) =>
      callUntilAnswered(host.call, service, fields, { signal: own, isCopy: true, keepsLarge: false })
    this.#results = new StepResults({
      parent,
      ask,
      signal,
      isWaiting: () => this.isWaiting,
      hasWaits: host.parking?.hasWaits === true,
      mustCatchUp: () => this.#parking?.isWatching === true,
      onEnd: (one, ending) => this.#noteEnd(one, ending),
      onProgress: () => this.#onChange(),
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
        if (!signal.aborted) this.#results.add(steps, after)
        this.#onChange()
      },
      onRefused: (step, error) => this.#refuse(step, error),
      onFull: () => this.#onChange(),
      onNoLinks: (refusal) => {
        this.#linkRefusal = refusal
        this.#postponeIfUnlinked()
      },
    }
    this.#waitSender = new WaitSender({
      parent,
      ask,
      signal,
      onStored: (waits, after, ends) => {
        this.#results.addWaits(waits, after, ends)
        this.#postponeIfUnlinked()
        this.#onChange()
      },
      onRefused: (wait, error) => this.#refuseWait(wait, error),
    })
    this.#order = new EndOrder({
      isKnownBefore: (end) => this.#isAnswered && this.#results.hasReportedBefore(end),
      isWorking: () => this.#parking?.isWorking === true,
      deliver: (one) => this.#deliver(one),
    })
    const parkable = { rest: () => this.#rest(), park: () => this.#park(), onWorked: () => this.#onChange() }
    this.#parking = host.parking && new Parking(host.parking, parkable)
  }

  /** Whether the job awaits steps or waits, or waits for room in the queues of its steps. */
  get isWaiting(): boolean {
    if (this.#closedAt !== null)
      return performance.now() - this.#closedAt > STORING_MS || [...this.#senders.values()].some(({ isFull }) => isFull)
    // A step that is withheld never ends, so any `then` counts as a wait for it.
    for (const { isAwaited, hasListener } of this.#pending)
      if (isAwaited || (this.#isWithholding && hasListener)) return true
    return false
  }

  /** The numbers of the dead steps whose errors the handler has received. */
  get received(): number[] {
    return this.#dead.filter(({ isCaught }) => isCaught).map(({ n }) => n)
  }

  begin(
    name: string,
    queue: string,
    payload: unknown,
    options: StepOptions,
    trace: Carrier | null = null,
  ): Promise<unknown> {
    const step = new Step(name, queue)
    return this.#begin(step, () => {
      this.#prepare(step, payload, options, trace)
      if (!this.#senders.has(queue)) this.#senders.set(queue, new StepSender(queue, this.#senderHost))
      this.#senders.get(queue)!.add(step)
    })
  }

  /** @param time the milliseconds of a sleep, or the options of a wait for a signal */
  beginWait(kind: Wait['kind'], name: string, time: unknown): Promise<unknown> {
    const wait = new Wait(kind, name)
    return this.#begin(wait, () => {
      wait.ms = checkWait(kind, name, time)
      const first = keyOf(wait)
      wait.index = this.#waitCounts.get(first) ?? 0
      this.#waitCounts.set(first, wait.index + 1)
      this.#parking!.enable()
      this.#parking!.noteWait(wait)
      if (!this.#results.claim(wait)) this.#waitSender.add(wait)
    })
  }

  #begin(one: Awaitable, send: () => void): Promise<unknown> {
    const { signal } = this.#ended
    if (this.#isParked) this.#warnOfWorkBeside()
    if (this.#isSuspended) return one.promise
    this.#pending.add(one)
    this.#host.parking?.activity?.noteStep(one.promise)
    one.onListener = this.#onListener
    if (signal.aborted) this.abort(signal.reason)
    else if (!this.#isWithholding)
      try {
        // The library's own promises must not count as the handler's work.
        outsideRuns(send)
      } catch (error) {
        this.#refuse(one, error)
      }
    return one.promise
  }

  /**
   * Resolves when no step is left to store, or the attempt has ended. It has one caller at a time.
   * @returns whether all were stored
   */
  async stored(waitsForRoom = true): Promise<boolean> {
    const isBusy = ({ isIdle, isFull }: StepSender): boolean => !isIdle && (waitsForRoom || !isFull)
    while (!this.#ended.signal.aborted && [...this.#senders.values()].some(isBusy))
      await new Promise<void>((resolve) => {
        this.#resumeStored = resolve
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
    const skipped = thrown ? undefined : [...this.#pending].find((one) => one instanceof Wait && !one.hasListener)
    if (skipped !== undefined)
      this.#host.warn('a handler has returned without awaiting a sleep or signal', { queue, n, name: skipped.name })
    this.#deliverUnheard()
    this.#closedAt = performance.now()
    if (this.#isParked && thrown === null) this.#warnOfWorkBeside()
    for (const step of this.#refused.keys()) if (step.isHandled) this.#refused.delete(step)
    await this.stored(thrown === null)
    const [unseen] = this.#refused.values()
    const failure = this.#failure ?? thrown ?? (unseen === undefined ? null : { error: unseen })
    const awaited = [...this.#pending].find((one) => one.isAwaited && one instanceof Step)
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
    this.#order.stop()
    this.#parking?.stop()
    this.#deliverUnheard()
    if (this.#pending.size > 0) {
      this.#failure ??= { error: reason }
      if (this.#host.parking) ignoreRejections(this.#host.parking.run, UNWINDING_MS)
    }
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
    // Without the field, a step inherits its parent's priority.
    if (options.priority === 0 && this.#host.parking?.hasWaits) step.fields.priority = 0
  }

  #onChange(): void {
    this.#resumeStored()
    if (this.#ended.signal.aborted) return
    this.#order.goOn()
    this.#parking?.reconsider()
  }

  readonly #onListener = (one: Awaitable, awaits: boolean): void => {
    if (this.#ended.signal.aborted) return
    if (awaits) this.#parking?.noteAwaited()
    const isFirst = one.derived.length === 1
    if (isFirst && one.ending?.end) this.#order.add(one)
    this.#onChange()
  }

  #noteEnd(one: Awaitable, ending: Ending): void {
    if (one instanceof Step) this.#senders.get(one.queue)?.room.ring()
    one.ending = ending
    if (ending.end > 0) this.#order.add(one)
    else this.#deliver(one)
  }

  #deliver(one: Awaitable): void {
    this.#onChange()
    if (this.#closedAt !== null || !this.#pending.delete(one)) return
    const ending = one.ending!
    one.onListener = null
    if (one.hasListener) this.#parking?.noteDelivery()
    if ('result' in ending) return one.resolve(ending.result)
    // A step that was never stored must not fail unseen.
    if (this.#host.parking && !this.#refused.has(one)) ignoreRejections(this.#host.parking.run, 0)
    if (one instanceof Step && (ending.error as CallError).code === 'job_dead') this.#dead.push(one)
    one.reject(ending.error)
  }

  /** For the end of the attempt, which does not interrupt what has ended and only lacks a listener. */
  #deliverUnheard(): void {
    for (const one of this.#pending) if (one.ending !== null && !one.hasListener) this.#deliver(one)
  }

  /** Whether all that the handler has begun is stored, is refused, or waits for room. */
  get #isAnswered(): boolean {
    return this.#waitSender.isIdle && [...this.#senders.values()].every(({ isIdle, isFull }) => isIdle || isFull)
  }

  #rest(): Rest | null {
    const isQuiet = this.#isAnswered && this.#results.isCaughtUp && this.#order.isIdle
    if (this.#ended.signal.aborted || this.#isWithholding || !isQuiet || !this.isWaiting) return null
    const isAllStored = [...this.#senders.values()].every(({ isIdle }) => isIdle)
    return {
      awaited: [...this.#pending].filter(({ isAwaited }) => isAwaited),
      canBeWoken: this.#closedAt === null && isAllStored && !this.#results.hasUnlinked,
      steps: this.#names.size,
    }
  }

  #park(): void {
    this.#host.parking!.onPark(this.#results.after)
    this.#isParked = true
  }

  /** Only a link keeps a step from running again in a replay that comes days later. The next replay asks for it anew. */
  #postponeIfUnlinked(): void {
    const { parking } = this.#host
    const mayBeParked = this.#closedAt === null && (parking?.parksForSteps || this.#waitCounts.size > 0)
    if (this.#linkRefusal !== null && mayBeParked) parking!.onNoRoom(this.#linkRefusal)
  }

  #warnOfWorkBeside(): void {
    const { queue, n } = this.#senderHost.parent
    this.#host.warn('a handler has gone on after its job was parked; await that work before the wait', { queue, n })
  }

  #refuseWait(wait: Wait, refusal: unknown): void {
    // Nothing depends on the waits of a handler that has ended.
    if (this.#closedAt !== null || wait.ending !== null) return this.#onChange()
    const { code, reason, description } = refusal as CallError
    if (code === 'full') this.#host.parking!.onNoRoom(refusal as CallError)
    else if (reason === 'too_many_waits') this.#fail(new FinalStepError(code, description))
    else this.#refuse(wait, refusal)
  }

  #refuse(one: Awaitable, refusal: unknown): void {
    let error = refusal
    if (refusal instanceof CallError) {
      const { code, description, reason } = refusal
      if (code === 'lease_lost') return this.#fail(refusal)
      if (code === 'already_exists') return this.#fail(new FinalStepError('step_changed', description))
      const what = `${one instanceof Wait ? one.kind : 'step'} ${quote(one.name)}`
      error = new CallError(code, `${what}: ${description.replace(/^jobs\.0\./, '')}`, false, reason)
    }
    this.#refused.set(one, error)
    this.#noteEnd(one, { end: 0, error })
  }

  #fail(error: unknown): void {
    if (this.#ended.signal.aborted) return
    this.#failure = { error }
    if (this.#closedAt !== null) this.#pending.clear()
    this.abort(error)
    this.#host.onFailure?.(error)
  }
}
