/**
 * Carries out the *runs* of one attempt at a workflow: it calls each function, and stores its value or its error with
 * `workflow:run`. The servers count a run's failures. They either end it as failed, or name a time for the next call.
 * The workflow is usually parked until then, so that a later replay makes that call.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { pause } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { ReadPayload } from '../../../protocol/msgpack/split-payloads.ts'
import type { RecordEntry, StoredRun } from '../../../protocol/records.ts'
import { LONGEST_TIMER_MS } from '../../calls/waits.ts'
import { CallError } from '../../error.ts'
import { captureValue, decodeCaptured } from '../../large/value.ts'
import { failureOf } from '../job.ts'
import type { Endings } from './endings.ts'
import { codeOf, idOfRun, labelOf, type WorkflowRecord } from './record.ts'
import type { Operation } from './replay.ts'
import { type Ask, FinalStepError, type Parent } from './step.ts'
import { refusesValue, unstorable } from './storable.ts'
import type { RunContext } from './types.ts'

/** The function of a run. */
export type Callee = (run: RunContext) => unknown

export type RunsHost = {
  parent: Parent
  ask: Ask
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  endings: Endings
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
  failures: number
  lastFailure: { error: string; code: string | undefined } | null
}

/** The pause before a value is sent again, if the servers have no capacity for it. */
const FULL_PAUSE_MS = 1000
const TOO_MANY_RUNS = `a workflow may have at most ${LIMITS.waits.runsOfJob} runs; let it begin again`

const enclosingRun = new AsyncLocalStorage<Run>()

export class Runs {
  readonly #host: RunsHost
  readonly #round: number
  /** The runs whose function is to be called. */
  readonly #due = new Set<Run>()
  readonly #calling = new Set<Run>()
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

  /** The run from whose function this getter is called, if any. */
  get enclosing(): Operation<unknown> | undefined {
    const run = enclosingRun.getStore()
    return run !== undefined && this.#calling.has(run) ? run.operation : undefined
  }

  /**
   * Call this while the handler calls `job.run`.
   * @param entry if the run has failed before
   */
  add(operation: Operation<unknown>, fn: Callee, entry: RecordEntry | undefined): void {
    const context = new AsyncResource('CompassoRun')
    const call: Callee = (given) => context.runInAsyncScope(() => enclosingRun.run(run, fn, given))
    const lastFailure = entry === undefined ? null : { error: entry.error ?? '', code: entry.code }
    const run: Run = { operation, call, failures: entry?.attempt ?? 0, lastFailure }
    void this.#makeDue(run, entry?.wait_ms ?? 0)
  }

  /**
   * Starts the runs that are due. One that has lost a race is not started, because the handler may have undone its
   * effect meanwhile. If it has failed before, that failure becomes its last, or it would keep waking the workflow.
   * @throws {FinalStepError} for a run that the servers would refuse only after its effect, and in every attempt
   */
  startDue(): void {
    for (const run of this.#due) {
      const { hasLost } = run.operation.call.promise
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

  async #makeDue(run: Run, ms: number): Promise<void> {
    const { signal, onChange } = this.#host
    for (let left = ms; left > 0 && !signal.aborted; left -= LONGEST_TIMER_MS)
      await pause(Math.min(left, LONGEST_TIMER_MS), signal)
    this.#due.add(run)
    onChange()
  }

  async #carryOut(run: Run): Promise<void> {
    const { signal, isCutShort } = this.#host
    const { after } = run.operation
    // This run may undo something because of a failure. From its first effect on, no retry may reopen that failure.
    if (after > this.#final) await this.#send({ after })
    if (signal.aborted) return
    const outcome = await this.#call(run)
    if (signal.aborted || isCutShort()) return
    if ('error' in outcome) return this.#fail(run, outcome.error)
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

  async #call(run: Run): Promise<{ value: unknown } | { error: unknown }> {
    const { parent, jobSignal, onCalled, onChange } = this.#host
    const { name, index } = run.operation
    const id = idOfRun(parent, this.#round, name, index)
    this.#calling.add(run)
    try {
      return {
        value: await run.call({
          id,
          attempt: run.failures + 1,
          get signal() {
            return jobSignal()
          },
        }),
      }
    } catch (error) {
      return { error }
    } finally {
      this.#calling.delete(run)
      onCalled()
      onChange()
    }
  }

  #fail(run: Run, thrown: unknown): Promise<void> {
    const { error, final, delayMs } = failureOf(thrown)
    const code = codeOf(thrown)
    run.lastFailure = { error: splitError(error).error, code }
    this.#host.onError(thrown)
    return this.#store(run, { error, code, final, delay_ms: delayMs })
  }

  /** @param storedValue gives the value as a replay will get it */
  async #store(run: Run, outcome: Data, storedValue?: () => unknown): Promise<void> {
    const { endings } = this.#host
    const { key, name, index, after } = run.operation
    const reply = (await this.#send({ after, name, index, attempt: run.failures + 1, ...outcome })) as StoredRun
    const { state, end = 0 } = reply
    endings.noteNewest(reply.ends)
    if (state === 'open') {
      run.failures = reply.attempt!
      void this.#makeDue(run, reply.wait_ms ?? 0)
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
