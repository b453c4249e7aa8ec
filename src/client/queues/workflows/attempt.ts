/**
 * The `job` object that a workflow's handler gets. It reads the workflow's record, runs the handler in an `Execution`,
 * and turns that execution's verdict into an outcome for the lease. Its methods check their arguments, and hand each
 * *operation* (a run, step, sleep or wait) to the execution.
 */
import { onAbort } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import type { Inherited } from '../../../protocol/lineage.ts'
import type { Requests } from '../../calls/requests.ts'
import { CallError } from '../../error.ts'
import { textOf } from '../../error-text.ts'
import { captureValue } from '../../large/value.ts'
import { ignoreRejections } from '../ignore-rejections.ts'
import { Attempt, type AttemptHost, type Outcome, RELEASE_JOB, Unstorable } from '../job.ts'
import { checkOptions, checkRunOptions, STEP_OPTIONS } from '../options.ts'
import { pack } from '../parts.ts'
import { callUntilAnswered } from '../polling.ts'
import type { WorkflowHandler } from '../types.ts'
import { cancellationOf, type Group, isAbandoned, isDoomed } from './branches.ts'
import { Execution, type ExecutionHost, Hanging, type Verdict, type Work } from './execution.ts'
import { idsOf } from './ids.ts'
import { Diverged, EMPTY_RECORD, Halted, labelOf, loadRecord } from './record.ts'
import type { Kind } from './replay.ts'
import type { Ask, Parent } from './step.ts'
import { refusesValue, unstorable } from './storable.ts'
import type { FullWorkflowContext, WorkflowContext } from './types.ts'
import { checkName, checkWait } from './wait.ts'

const NEXT_PAYLOAD = 'the payload of beginAgain'

/** What a workflow needs from its lease and its worker, beside what a plain job needs. */
export type WorkflowHost = Pick<
  ExecutionHost,
  'warn' | 'stopping' | 'linger' | 'readPayload' | 'timeoutMs' | 'hasFreeSlot'
> & {
  /** See `numbered_up_to` in the reply to a take. */
  numberedUpTo: number
  /** The servers' time minus `performance.now()`. */
  clockOffset: number
  call: Requests['call']
  /** Aborted when a stopping worker no longer waits for the cluster. */
  givenUp: AbortSignal
  /** Whether the workflow is known to have no record. */
  isFresh(n: number): boolean
  /** Ends the attempt while its handler still waits. */
  suspend(outcome: Outcome): void
  /** Ends the attempt without an outcome, because the worker has taken the job out of the lease by other means. */
  leave(job: Attempt): void
  /** Sends a workflow's newest progress without the usual pause. */
  hurryProgress(n: number): void
  onNoCapacity(job: Attempt, refusal: Error): void
  onLost(job: Attempt, refusal: Error): void
  onError(error: unknown, job: Attempt): void
}

export class WorkflowAttempt extends Attempt {
  readonly #host: WorkflowHost
  readonly #item: Data
  readonly #ended = new AbortController()
  #execution: Execution | null = null
  /** Set when the lease has ended the attempt, or has lost the job. */
  #isAborted = false
  /** The number of the recorded failure that the handler has thrown on. */
  #cause: number | undefined
  #nextPayload: ReturnType<typeof captureValue>

  constructor(item: Data, lease: number, attemptHost: AttemptHost, host: WorkflowHost) {
    super(item, lease, attemptHost, item.dedupe)
    this.#item = item
    this.#host = host
  }

  get run(): WorkflowContext['run'] {
    return (name, fn, options = {}) =>
      this.#begin('run', name, () => {
        checkName('run', name)
        if (typeof fn === 'function') return { fn, options: checkRunOptions(options) }
        throw new TypeError(`the run ${quote(name)} needs a function, as in job.run('now', () => Date.now())`)
      })
  }

  get step(): WorkflowContext['step'] {
    return (name, queue, payload, options = {}) =>
      this.#begin('step', name, () => {
        if (typeof name !== 'string' || typeof queue?.name !== 'string' || queue.name === '')
          throw new TypeError(
            "step needs a name and a queue, as in job.step('ship', client.queue('shipping'), payload)",
          )
        checkOptions(options, STEP_OPTIONS)
        const packStep = (): ReturnType<typeof pack> => {
          const packed = pack(payload, options, `step ${quote(name)}: `, this.trace)
          // Priority 0 is normally omitted. But without the field, a step would inherit the workflow's priority.
          if (options.priority === 0) packed.fields.priority = 0
          return packed
        }
        return { queue: queue.name, pack: packStep }
      })
  }

  get sleep(): WorkflowContext['sleep'] {
    return (name, ms) => this.#begin('sleep', name, () => ({ ms: checkWait('sleep', name, ms) }))
  }

  get waitFor(): WorkflowContext['waitFor'] {
    return (name, options = {}) => this.#begin('signal', name, () => ({ ms: checkWait('signal', name, options) }))
  }

  get race(): WorkflowContext['race'] {
    return (...functions) => this.#startGroup('race', functions)
  }

  get all(): FullWorkflowContext['all'] {
    return (...functions) => this.#startGroup('all', functions)
  }

  get shield(): FullWorkflowContext['shield'] {
    return (fn) => this.#startGroup('shield', [fn])
  }

  get beginAgain(): WorkflowContext['beginAgain'] {
    return (payload) => {
      if (this.#isAbandoned) return new Promise(() => {})
      try {
        this.#checkIsOutsideRuns('call beginAgain')
      } catch (error) {
        return Promise.reject(error)
      }
      const execution = this.#execution!
      // The loser of a race must not end the round of its winner.
      if (isDoomed(execution.branches.current)) return execution.branches.awaitCancellation()
      // A cancelled workflow would begin again for ever, because each round is cancelled at once.
      const cancellation = cancellationOf(execution.branches.current)
      if (cancellation !== undefined) return Promise.reject(cancellation)
      try {
        if (!execution.isOver) this.#nextPayload = captureValue(payload, 'payload')
      } catch (error) {
        execution.fail(unstorable(NEXT_PAYLOAD, error))
      }
      execution.endHandler({ kind: 'again' })
      return new Promise(() => {})
    }
  }

  /** A follow-up would be lost in a run's function, which replays do not call, and when the workflow begins again. */
  override get send(): never {
    return refusing('job.send', 'use job.step, or add the job in job.run') as never
  }

  override get sendTo(): never {
    return refusing('job.sendTo', 'use job.step, or add the job in job.run') as never
  }

  override get postpone(): never {
    return refusing('job.postpone', 'use job.sleep, or throw a JobError with delayMs in job.run') as never
  }

  override callHandler(queue: string, handler: WorkflowHandler): Promise<unknown> {
    const { user, schedule, lineage } = this.#item as Inherited
    const parent = { queue, n: this.n, lease: this.lease, inherit: { user, schedule, lineage } }
    this.holdProgress()
    return this.#execute(parent, handler).then((verdict) => this.#conclude(parent, verdict))
  }

  override abort(reason: unknown): void {
    this.#isAborted = true
    this.#ended.abort(reason)
    super.abort(reason)
  }

  override failed(thrown: unknown): Outcome {
    // A dead workflow would look like failed work to its parent.
    if (thrown instanceof Unstorable && thrown.final) return this.diverged(textOf(thrown.description), true)
    const outcome = super.failed(thrown)
    return outcome.kind === 'failed' ? { ...outcome, cause: this.#cause } : outcome
  }

  /** Whether the caller runs in a branch that is abandoned. */
  get #isAbandoned(): boolean {
    return isAbandoned(this.#execution!.branches.current)
  }

  #startGroup(method: Group['method'], functions: readonly unknown[]): Promise<never> {
    return this.#execution!.startGroup(method, functions) as never
  }

  #begin(kind: Kind, name: string, workOf: () => Work): Promise<never> {
    const execution = this.#execution!
    if (execution.isOver || this.#isAbandoned) return new Promise(() => {})
    try {
      const work = workOf()
      this.#checkIsOutsideRuns(`begin the ${labelOf({ kind, name })}`)
      return execution.begin(kind, name, work) as never
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #checkIsOutsideRuns(action: string): void {
    const run = this.#execution!.enclosingRun
    if (run === undefined) return
    throw new TypeError(`the function of the ${labelOf(run)} cannot ${action}, because a replay does not call it`)
  }

  async #execute(parent: Parent, handler: WorkflowHandler): Promise<Verdict> {
    const { call, isFresh, warn, stopping, linger, hurryProgress, onError, timeoutMs, hasFreeSlot } = this.#host
    const isNumbered = this.n <= this.#host.numberedUpTo
    const deadline = this.#item.deadline as number | undefined
    const { signal } = this.#ended
    const ask: Ask = (service, fields) =>
      callUntilAnswered(call, service, fields, { signal, isCopy: true, keepsLarge: false })
    try {
      const forgetStop = onAbort(stopping, () => this.#ended.abort(RELEASE_JOB))
      const record = isFresh(this.n) ? EMPTY_RECORD : await loadRecord(parent, ask).finally(forgetStop)
      forgetStop()
      signal.throwIfAborted()
      if (record.round > 0) this.payload = record.payload
      return await new Promise((onVerdict) => {
        const execution = new Execution(record, {
          parent,
          ask,
          warn,
          stopping,
          linger,
          timeoutMs,
          hasFreeSlot,
          isNumbered,
          idOf: idsOf(parent.queue, this.#item, isNumbered),
          deadlineAt: deadline && deadline - this.#host.clockOffset,
          readPayload: this.#host.readPayload,
          ended: this.#ended,
          jobSignal: () => this.signal,
          isCutShort: () => this.handlerRun.isCutShort,
          onError: (error) => onError(error, this),
          // A run's function may report progress, and is not called in a replay. So the progress up to the end of a
          // run is sent with its outcome, and a replay does not repeat it.
          onCalled: () => hurryProgress(this.n),
          onRunReplayed: () => this.forgetHeldProgress(),
          onCaughtUp: () => this.releaseProgress(),
          // The handler may have begun the operation in an async function that it awaits only later.
          onRejecting: () => ignoreRejections(this.handlerRun),
          onVerdict,
        })
        this.#execution = execution
        new Promise((resolve) => resolve(super.callHandler(parent.queue, handler))).then(
          (result) => execution.endHandler({ kind: 'done', result }),
          (error) => execution.endHandler({ kind: 'failed', error }),
        )
      })
    } catch (error) {
      this.#ended.abort(error)
      return { kind: 'failed', error: signal.reason }
    }
  }

  /** Settles as a plain handler would. If it has ended the attempt itself, the lease ignores what it throws. */
  async #conclude(parent: Parent, verdict: Verdict): Promise<unknown> {
    const { suspend, warn, onLost, onNoCapacity } = this.#host
    if (verdict.kind === 'done') return verdict.result
    if (verdict.kind === 'cancelled') return this.#leaveBy('workflow:cancel', parent, {})
    if (verdict.kind === 'again') {
      const withdraw = verdict.unread.map(({ name, index }) => ({ name, index }))
      const fields = { after: verdict.after, withdraw, payload: this.#nextPayload ?? null }
      return this.#leaveBy('workflow:again', parent, fields)
    }
    if (verdict.kind !== 'failed') {
      if (!this.#isAborted) suspend(verdict.kind === 'parked' ? this.parked(verdict.after) : this.released())
      throw RELEASE_JOB
    }
    const { error, cause } = verdict
    this.#cause = cause
    if (this.#isAborted || verdict.isThrown) throw error
    if (error instanceof Diverged) {
      const why = textOf(error.message)
      const next = error instanceof Halted ? 'waits for a retry' : 'will be tried again'
      warn(`a workflow cannot follow its record, and ${next}`, { queue: parent.queue, id: this.id, why })
      suspend(this.diverged(why, error instanceof Halted))
    } else if (error instanceof Hanging) super.abort(error)
    else if (error instanceof CallError && error.code === 'lease_lost') onLost(this, error)
    else if (error instanceof CallError && error.code === 'full') onNoCapacity(this, error)
    throw error
  }

  /** Makes a request that takes the workflow out of its lease. */
  async #leaveBy(service: string, parent: Parent, fields: Data): Promise<unknown> {
    const { call, givenUp, hurryProgress, leave } = this.#host
    const { queue, n, lease } = parent
    hurryProgress(n)
    try {
      await callUntilAnswered(call, service, { queue, n, lease, ...fields }, { signal: givenUp, isCopy: true })
    } catch (error) {
      return this.#conclude(parent, {
        kind: 'failed',
        error: refusesValue(error) ? unstorable(NEXT_PAYLOAD, error) : error,
      })
    }
    if (!this.#isAborted) leave(this)
    throw RELEASE_JOB
  }
}

const refusing = (method: string, advice: string) => (): never => {
  throw new TypeError(`a workflow has no ${method}; ${advice}`)
}
