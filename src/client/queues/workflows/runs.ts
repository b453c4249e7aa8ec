/**
 * Carries out the *runs* of one attempt at a workflow: it calls each function (calling.ts), and stores its value or its
 * error with `workflow:run`. The servers count a run's failures. They either end it as failed, or name a time for the
 * next call. The workflow is usually parked until then, so that a later replay makes that call.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { onAbort, pause } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import type { RecordEntry, StoredRun } from '../../../protocol/records.ts'
import { CallError } from '../../error.ts'
import { captureValue, decodeCaptured } from '../../large/value.ts'
import { failureOf } from '../job.ts'
import { startTimeLimit } from '../time-limit.ts'
import { type Called, type Callee, callFunction } from './calling.ts'
import type { Endings } from './endings.ts'
import { detailsOf, FinalStepError } from './errors.ts'
import type { IdOf } from './ids.ts'
import { labelOf, type WorkflowRecord } from './record.ts'
import type { Operation } from './replay.ts'
import type { Ask, Parent } from './step.ts'
import { refusesValue, unstorable } from './storable.ts'
import type { RunOptions } from './types.ts'

export type RunsHost = {
  parent: Parent
  ask: Ask
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  endings: Endings
  idOf: IdOf
  /** The queue's time limit. */
  timeoutMs: number | undefined
  /** Gives a value the form in which a replay reads it. */
  readPayload: ReadPayload
  /** The handler's `job.signal`. */
  jobSignal(): AbortSignal
  /** Whether `close()` has disturbed the handler, so that the outcome of a function must not count. */
  isCutShort(): boolean
  /** Called when a function has ended. */
  onCalled(): void
  /** Called for each error of a function. */
  onError(error: unknown): void
  onChange(): void
  onFailure(error: unknown): void
}

type Run = {
  operation: Operation<unknown>
  /** Calls the function in the asynchronous context of `job.run`, which may have a trace or a logger. */
  call: Callee
  options: RunOptions
  failures: number
  lastFailure: Pick<RecordEntry, 'error' | 'details'> | null
}

/** The pause before a value is sent again, if the servers have no capacity for it. */
const FULL_PAUSE_MS = 1000
/** A function that takes longer is shown to operators, and from then on the worker watches for a cancellation. */
const SLOW_MS = 500
const TOO_MANY_RUNS = `a workflow may have at most ${LIMITS.waits.runsOfJob} runs; let it begin again`
const CANCELLED = { error: 'it was cancelled', cancelled: true }

const enclosingRun = new AsyncLocalStorage<Run>()

export class Runs {
  readonly #host: RunsHost
  readonly #round: number
  /** The runs whose function is to be called. */
  readonly #due = new Set<Run>()
  /** Each with the controller of its function's signal. */
  readonly #calling = new Map<Run, AbortController>()
  /** The runs that wait for their next attempt, each with that time, and the function that clears its timer. */
  readonly #backingOff = new Map<Run, { dueAt: number; clear(): void }>()
  /** How many runs are being called or stored. */
  #underWay = 0
  /** How many runs the record has, or will have once the started ones are stored. */
  #count: number
  /** The failures up to this number are known to be final. */
  #final: number

  constructor({ entries, round, final }: WorkflowRecord, host: RunsHost) {
    this.#host = host
    this.#round = round
    this.#final = final
    this.#count = [...entries.values()].filter(({ kind }) => kind === 'run').length
    onAbort(host.signal, () => {
      for (const { clear } of this.#backingOff.values()) clear()
    })
  }

  get isIdle(): boolean {
    return this.#underWay === 0
  }

  get isCalling(): boolean {
    return this.#calling.size > 0
  }

  get hasDue(): boolean {
    return this.#due.size > 0
  }

  /** How long it is until the next attempt at a failed run. */
  get backOffMs(): number {
    return Math.min(...Array.from(this.#backingOff.values(), ({ dueAt }) => dueAt)) - performance.now()
  }

  /** The run from whose function this getter is called, if any. */
  get enclosing(): Operation<unknown> | undefined {
    const run = enclosingRun.getStore()
    return run !== undefined && this.#calling.has(run) ? run.operation : undefined
  }

  /**
   * Call this while the handler calls `job.run`.
   * @param entry if the run has failed before
   */
  add(operation: Operation<unknown>, fn: Callee, options: RunOptions, entry: RecordEntry | undefined): void {
    const context = new AsyncResource('CompassoRun')
    const call: Callee = (given) => context.runInAsyncScope(() => enclosingRun.run(run, fn, given))
    const lastFailure =
      entry === undefined ? null : { error: entry.error ?? '', details: { code: entry.code, ...entry.details } }
    const run: Run = { operation, call, options, failures: entry?.attempt ?? 0, lastFailure }
    this.#makeDue(run, entry?.wait_ms ?? 0)
  }

  /** Call this when operations were cancelled. It signals their functions, and ends their back-offs. */
  stopCancelled(): void {
    for (const [{ operation }, controller] of this.#calling)
      if (operation.call.cancelledWith !== null) controller.abort(operation.call.cancelledWith)
    for (const run of this.#backingOff.keys()) if (isCancelled(run)) this.#makeDue(run, 0)
  }

  /**
   * Starts the runs that are due. One that has lost a `Promise.race` is not started, because the handler may have
   * undone its effect meanwhile. If it has failed before, that failure becomes its last, or it would keep waking the
   * workflow. A cancelled one is stored even if it is new, because an earlier attempt may have called it.
   * @throws {FinalStepError} for a run that the servers would refuse only after its effect, and in every attempt
   */
  startDue(): void {
    for (const run of this.#due) {
      const hasLost = run.operation.call.promise.hasLost && !isCancelled(run)
      if (hasLost && run.failures === 0) continue
      if (run.failures === 0 && ++this.#count > LIMITS.waits.runsOfJob)
        throw new FinalStepError('too_large', TOO_MANY_RUNS)
      this.#due.delete(run)
      this.#underWay++
      const work = hasLost ? this.#store(run, { ...run.lastFailure, final: true }) : this.#carryOut(run)
      work.catch(this.#host.onFailure).finally(() => {
        this.#underWay--
        this.#host.onChange()
      })
    }
  }

  #makeDue(run: Run, ms: number): void {
    this.#backingOff.get(run)?.clear()
    this.#backingOff.delete(run)
    if (this.#host.signal.aborted) return
    if (ms > 0 && !isCancelled(run)) {
      const clear = startTimeLimit(ms, () => this.#makeDue(run, 0))
      this.#backingOff.set(run, { dueAt: performance.now() + ms, clear })
    } else this.#due.add(run)
    this.#host.onChange()
  }

  async #carryOut(run: Run): Promise<void> {
    const { signal, isCutShort } = this.#host
    const { after } = run.operation
    // This run may undo something because of a failure. From its first effect on, no retry may reopen that failure.
    if (after > this.#final && !isCancelled(run)) await this.#send({ after })
    if (signal.aborted) return
    if (isCancelled(run)) return this.#store(run, CANCELLED)
    const outcome = await this.#call(run)
    if (signal.aborted || isCutShort()) return
    if ('error' in outcome) return isCancelled(run) ? this.#store(run, CANCELLED) : this.#fail(run, outcome.error)
    const subject = `the ${labelOf(run.operation)} has had its effect, which a retry repeats, but its value`
    let result: ReturnType<typeof captureValue>
    try {
      result = captureValue(outcome.value, 'the value')
    } catch (error) {
      throw unstorable(subject, error)
    }
    try {
      await this.#store(run, { result }, () => decodeCaptured(result, this.#host.readPayload))
    } catch (error) {
      throw refusesValue(error) ? unstorable(subject, error) : error
    }
  }

  async #call(run: Run): Promise<Called> {
    const { idOf, jobSignal, onCalled, onChange } = this.#host
    const controller = new AbortController()
    const timeoutMs = run.options.timeoutMs ?? this.#host.timeoutMs
    const context = { id: idOf(run.operation, this.#round), attempt: run.failures + 1 }
    const slow = setTimeout(() => this.#reportSlow(run), SLOW_MS)
    this.#calling.set(run, controller)
    const called = await callFunction(run.call, context, { controller, jobSignal, timeoutMs })
    clearTimeout(slow)
    this.#calling.delete(run)
    onCalled()
    onChange()
    return called
  }

  #reportSlow({ operation: { name, index }, failures }: Run): void {
    const { parent, ask, endings, signal } = this.#host
    const { queue, n, lease } = parent
    if (signal.aborted) return
    endings.watchAll()
    // The request that stores the outcome gets the same refusals.
    ask('workflow:run', { queue, n, lease, name, index, attempt: failures + 1, running: true }).catch(() => {})
  }

  #fail(run: Run, thrown: unknown): Promise<void> {
    const { error, final, delayMs } = failureOf(thrown)
    const details = detailsOf(thrown)
    const { attempts, backoffMs } = run.options
    run.lastFailure = { error: splitError(error).error, details }
    this.#host.onError(thrown)
    return this.#store(run, { error, details, final, delay_ms: delayMs, attempts, backoff_ms: backoffMs })
  }

  /** @param storedValue gives the value as a replay will get it */
  async #store(run: Run, outcome: Data, storedValue?: () => unknown): Promise<void> {
    const { endings } = this.#host
    const { key, name, index, after, seen } = run.operation
    const reply = (await this.#send({ after, seen, name, index, attempt: run.failures + 1, ...outcome })) as StoredRun
    const { end = 0 } = reply
    const state = outcome === CANCELLED && reply.state === 'failed' ? 'cancelled' : reply.state
    endings.noteNewest(reply.ends)
    if (state === 'open') {
      run.failures = reply.attempt!
      this.#makeDue(run, reply.wait_ms ?? 0)
    } else if (state !== undefined && end > 0)
      endings.addRun(key, { kind: 'run', name, state, end, result: storedValue?.(), ...run.lastFailure })
    else throw new CallError('lease_lost', `job ${this.#host.parent.n} has left its lease`, false)
  }

  async #send(fields: Data & { after: number }): Promise<Data> {
    const { parent, ask, signal, endings } = this.#host
    const { queue, n, lease } = parent
    for (; ; await pause(FULL_PAUSE_MS, signal)) {
      try {
        const reply = await endings.track(ask('workflow:run', { queue, n, lease, ...fields }))
        this.#final = Math.max(this.#final, fields.after)
        return reply
      } catch (error) {
        if (!(error instanceof CallError && error.code === 'full')) throw error
      }
    }
  }
}

const isCancelled = ({ operation }: Run): boolean => operation.call.cancelledWith !== null
