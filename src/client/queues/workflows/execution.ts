/**
 * One execution of a workflow's handler, from its first line until the worker gives the workflow back. `Replay` gives
 * the handler the outcomes of its *operations* (runs, steps, sleeps and waits), `Runs` and `Senders` carry out new
 * ones, `Interrupts` ends cancelled ones, and `Endings` collects their outcomes. After each change, `#turn` decides
 * what happens next. It runs in a callback of its own, so the handler has reacted to all that it has got.
 *
 * - Nothing new starts until the handler has begun all recorded operations, and has got all outcomes that it awaits.
 * - Nor does anything start before the cluster knows of all cancellations, and of the workflow's deadline.
 * - The handler gets no error that is not in the record. If the execution ends early, its promises stay pending.
 * - An execution ends only when no run is under way, unless it is aborted.
 */
import { onAbort } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import { CANCELLED_BY } from '../../../protocol/steps.ts'
import { outsideRuns } from '../../closing/run.ts'
import { CallError } from '../../error.ts'
import type { Packed } from '../parts.ts'
import { startTimeLimit } from '../time-limit.ts'
import { Branches, type Group } from './branches.ts'
import type { Callee } from './calling.ts'
import { Endings } from './endings.ts'
import { lowestBehind } from './errors.ts'
import { hashPayload } from './ids.ts'
import { Interrupts } from './interrupts.ts'
import type { Linger } from './linger.ts'
import type { AwaitedPromise } from './promise.ts'
import { Diverged, type Entry, endingsOf, keyOfOperation, labelOf, type WorkflowRecord } from './record.ts'
import { RepeatedSteps } from './repeated-steps.ts'
import { type Kind, type Operation, type OperationId, Replay } from './replay.ts'
import { Runs, type RunsHost } from './runs.ts'
import { Senders, type SendersHost } from './senders.ts'
import { SideBySide } from './side-by-side.ts'
import { unstorable } from './storable.ts'
import type { RunOptions } from './types.ts'
import { keyOf } from './wait.ts'

/** How long a stopping worker waits for the cluster to store what a workflow has done. */
const MAX_STORING_MS = 15_000
/**
 * A replay has left its path if it awaits an operation for this long, and has still not begun a recorded one. The time
 * is for a branch of the handler that awaits something else meanwhile, such as an `import()`.
 */
const MISSING_MS = 1000
/** How long a handler may take between two operations, unless the queue has a time limit. */
const HANGING_MS = 60_000
/** A back-off up to this length is spent in a worker that has a free slot, so that the handler keeps what it holds. */
const SHORT_BACK_OFF_MS = 5000
const DEADLINE_KEY = keyOf({ kind: 'cancel', name: CANCELLED_BY.deadline, index: 0 })

/** The handler has been busy outside any operation for too long. */
export class Hanging extends CallError {
  constructor(ms: number, last: Pick<OperationId, 'kind' | 'name'> | null) {
    const place = last === null ? 'from its beginning' : `after the ${labelOf(last)}`
    const remedy = 'put slow work, limiters and locks inside job.run, because a parked handler releases nothing'
    super('timeout', `the handler has awaited no operation for ${ms} ms, ${place}; ${remedy}`, false)
  }
}

/** What an operation does: a run, a step, or a sleep or wait. */
type StepWork = { queue: string; pack(): Packed }
export type Work = { fn: Callee; options: RunOptions } | StepWork | { ms: number | undefined }

type HandlerEnd =
  { kind: 'done'; result: unknown } | { kind: 'failed'; error: unknown } | { kind: 'again' | 'cancelled' }

/**
 * How the execution has ended. `isThrown` says that the error comes from the handler. `cause` is then the number of the
 * recorded failure behind that error, if there is one.
 */
export type Verdict =
  | { kind: 'done'; result: unknown }
  | { kind: 'failed'; error: unknown; isThrown?: true; cause?: number | undefined }
  | { kind: 'again'; after: number; unread: OperationId[] }
  | { kind: 'parked'; after: number }
  | { kind: 'released' | 'cancelled' }

export type ExecutionHost = Pick<RunsHost, 'parent' | 'ask' | 'jobSignal' | 'isCutShort' | 'onCalled' | 'onError'> &
  Pick<RunsHost, 'readPayload' | 'idOf' | 'timeoutMs'> &
  Pick<SendersHost, 'warn'> & {
    /** Whether a library of 0.5.0 may have run the workflow. */
    isNumbered: boolean
    /** When the workflow is to be cancelled, by `performance.now()`. */
    deadlineAt: number | undefined
    hasFreeSlot(): boolean
    /** It is aborted when the execution has ended. Aborting it ends the execution as failed, with the reason. */
    ended: AbortController
    /** Aborted when the worker stops. */
    stopping: AbortSignal
    /** Null if the workflow is to be parked at once, also while it awaits a step. */
    linger: Linger | null
    /** Called whenever the handler has come at least as far as in all earlier executions. */
    onCaughtUp(): void
    /** Called when the handler begins a recorded run, or gets the outcome of any run. */
    onRunReplayed(): void
    /** Called just before a promise of the handler is rejected. */
    onRejecting(): void
    onVerdict(verdict: Verdict): void
  }

export class Execution {
  readonly branches: Branches
  readonly #host: ExecutionHost
  readonly #record: WorkflowRecord
  readonly #replay: Replay<Work>
  readonly #endings: Endings
  readonly #runs: Runs
  readonly #senders: Senders
  readonly #interrupts: Interrupts
  readonly #repeatedSteps = new RepeatedSteps()
  /** Null once the record has shown that an earlier release has let the handler go on in spite of such a fault. */
  #sideBySide: SideBySide | null = new SideBySide()
  /** Whether the handler has begun an operation that the record lacks. */
  #isBeyondRecord = false
  /** Each of these hands a new step, sleep or wait to its sender. */
  readonly #unsent = new Map<OperationId, () => void>()
  /** The error of the workflow's cancellation, once that has had its turn. */
  #cancelledWith: Error | null = null
  #deadline: 'unsent' | 'sent' | 'known'
  #lastDelivered: Pick<OperationId, 'kind' | 'name'> | null = null
  #handlerEnd: HandlerEnd | null = null
  /** Why the execution cannot go on. The runs that are under way are still stored. */
  #failure: { error: unknown } | null = null
  #hasVerdict = false
  #isTurnPlanned = false
  /** What `#hasWaited` is timing. A delivery ends it. */
  #timer: { purpose: string; isOver: boolean; clear(): void } | null = null

  /** @throws the errors of `endingOf` */
  constructor(record: WorkflowRecord, host: ExecutionHost) {
    const { signal } = host.ended
    const onChange = this.#planTurn
    const shared = { ...host, signal, onChange, onFailure: this.fail }
    this.#host = host
    this.#record = record
    this.#endings = new Endings(record.ends, shared)
    this.#runs = new Runs(record, { ...shared, endings: this.#endings })
    this.#senders = new Senders({ ...shared, endings: this.#endings, onWithdrawn: (key) => this.#replay.forget(key) })
    this.#interrupts = new Interrupts(record.firstInterrupt, { ...shared, endings: this.#endings })
    this.#deadline = host.deadlineAt === undefined || record.entries.has(DEADLINE_KEY) ? 'known' : 'unsent'
    this.branches = new Branches(onChange)
    const operations = [...record.entries].flatMap(([key, { kind }]) => (kind === 'cancel' ? [] : key))
    this.#replay = new Replay(operations, {
      keyOf: (kind, name, index) => keyOfOperation(host.parent, record.round, kind, name, index),
      onBegun: (operation) => this.#onBegun(operation),
      branches: this.branches,
      onUse: (call, branch) => {
        this.#sideBySide?.noteUse(call, branch)
        onChange()
      },
      onRejecting: host.onRejecting,
      onCancelled: (error) => {
        this.#cancelledWith ??= error
      },
    })
    for (const ending of endingsOf(record, record.ends)) this.#replay.addEnding(ending)
    // An entry on a later page may have ended since the first page was read. The poll then reports it.
    for (const [key, entry] of record.entries)
      if (entry.kind !== 'run' && (entry.end === 0 || entry.end > record.ends))
        this.#senders.resume(key, entry, record.timestamp)
    const forgetStop = onAbort(host.stopping, onChange)
    onAbort(signal, () => {
      forgetStop()
      this.#clearTimer()
      onChange()
    })
    // The handler may hang before its first operation.
    onChange()
  }

  /** Whether the handler has ended, or is abandoned. */
  get isOver(): boolean {
    return this.#handlerEnd !== null || this.#host.ended.signal.aborted
  }

  /** The run from whose function this is read, if any. */
  get enclosingRun(): OperationId | undefined {
    return this.#runs.enclosing
  }

  begin(kind: Kind, name: string, work: Work): AwaitedPromise<unknown> {
    return this.#replay.begin(kind, name, work, 'ms' in work && work.ms === undefined)
  }

  startGroup(method: Group['method'], functions: readonly unknown[]): Promise<unknown> {
    if (method === 'shield') this.#interrupts.shielded = this.#replay.seen
    return this.branches.start(method, functions)
  }

  /** Only the first call counts. */
  endHandler(end: HandlerEnd): void {
    if (this.#handlerEnd !== null) return
    const isCancellation = (error: unknown): number | undefined => (error === this.#cancelledWith ? 1 : undefined)
    this.#handlerEnd = end.kind === 'failed' && lowestBehind(end.error, isCancellation) ? { kind: 'cancelled' } : end
    this.#planTurn()
  }

  #onBegun(operation: Operation<Work>): void {
    const { work } = operation.call
    const entry = this.#record.entries.get(operation.key)
    this.#isBeyondRecord ||= entry === undefined
    this.#sideBySide?.noteBegun(operation.call)
    this.#planTurn()
    if ('fn' in work) {
      if (entry !== undefined) this.#host.onRunReplayed()
      if (entry === undefined || entry.state === 'open') this.#runs.add(operation, work.fn, work.options, entry)
    } else if ('ms' in work) {
      if (entry === undefined) this.#unsent.set(operation, () => this.#senders.addWait(operation, work.ms))
    } else {
      try {
        this.#beginStep(operation, work, entry)
      } catch (error) {
        this.fail(error instanceof Diverged ? error : unstorable(`the ${labelOf(operation)}`, error))
      }
    }
  }

  #beginStep(operation: Operation<Work>, { queue, pack }: StepWork, entry: Entry | undefined): void {
    if (entry?.queue !== undefined && entry.queue.normalize() !== queue.normalize()) {
      const queues = `to the queue ${quote(queue)}, but it is recorded for ${quote(entry.queue)}`
      throw new Diverged(`the handler has sent the ${labelOf(operation)} ${queues}`)
    }
    if (entry !== undefined && entry.payload_hash === undefined) return
    // The payload is copied now, because the handler may change it.
    const { fields, bytes } = pack()
    const hash = hashPayload(fields.payload as Parameters<typeof hashPayload>[0])
    this.#repeatedSteps.check(operation, entry !== undefined && entry.payload_hash !== hash)
    if (entry !== undefined) return
    const ids = { step_id: this.#host.idOf(operation, this.#record.round), payload_hash: hash }
    const packed = { fields: { ...fields, ...ids }, bytes: bytes + JSON.stringify(ids).length }
    this.#unsent.set(operation, () => this.#senders.addStep(operation, queue, packed))
  }

  /** Ends the execution with an error that the handler does not see. */
  readonly fail = (error: unknown): void => {
    this.#failure ??= { error }
    this.#planTurn()
  }

  readonly #planTurn = (): void => {
    if (this.#isTurnPlanned || this.#hasVerdict) return
    this.#isTurnPlanned = true
    outsideRuns(() =>
      setImmediate(() => {
        this.#isTurnPlanned = false
        try {
          this.#turn()
        } catch (error) {
          this.fail(error)
        }
      }),
    )
  }

  #turn(): void {
    const { ended, stopping, isCutShort } = this.#host
    if (this.#hasVerdict) return
    if (ended.signal.aborted) {
      // A function that still runs keeps the worker's slot.
      if (!this.#runs.isCalling) this.#end({ kind: 'failed', error: ended.signal.reason })
      return
    }
    if (this.#failure !== null) return this.#endWhenStored({ kind: 'failed', error: this.#failure.error })
    if (isCutShort()) return this.#endWhenStored({ kind: 'released' })
    if (this.#handlerEnd === null) this.#checkSideBySide()
    for (const ending of this.#endings.take()) {
      this.#senders.noteEnded(ending.key)
      this.#replay.addEnding(ending)
    }
    const end = this.#handlerEnd
    if (this.#cancelBranches()) return this.#planTurn()
    // A replay finds at once that a withdrawn step was not stored, so no outcome may overtake that news.
    if (this.#senders.isWithdrawing) return this.#limitStop()
    if (end === null && this.#deliverNext()) return this.#planTurn()
    const cause =
      end?.kind === 'failed' ? lowestBehind(end.error, (error) => this.#replay.failures.get(error)) : undefined
    // Any other error is a passing fault, after which a replay may well follow the record.
    if (end?.kind === 'failed' && (cause === undefined || this.#replay.missing === undefined))
      return this.#endWhenStored({ ...end, isThrown: true, cause })
    if (this.#replay.missing !== undefined) return this.#checkPath(this.#replay.missing)
    this.#host.onCaughtUp()
    const hasNew = this.#unsent.size > 0 || this.#runs.hasDue
    if (end === null && stopping.aborted && hasNew) return this.#endWhenStored({ kind: 'released' })
    if (!this.#hasToldCluster()) {
      this.#endings.watch()
      return this.#limitStop()
    }
    for (const send of this.#unsent.values()) send()
    this.#unsent.clear()
    this.#runs.startDue()
    if (!this.#runs.isIdle || !this.#senders.isIdle) {
      this.#endings.watch()
      if (stopping.aborted && this.#runs.isIdle && this.#senders.isIdleOrBlocked) this.#end({ kind: 'released' })
      else this.#limitStop()
    } else if (end !== null) this.#finish(end)
    else if (this.#replay.awaitedInVain !== undefined) this.#checkCancelled(this.#replay.awaitedInVain)
    else if (this.#replay.awaited() !== undefined) this.#park()
    else this.#checkHanging()
  }

  /** @returns whether the handler has got something, to which it must now react */
  #deliverNext(): boolean {
    const delivered = this.#replay.deliverNext()
    if (delivered === undefined) return false
    this.#clearTimer()
    if (delivered === 'cancellation') return true
    if (delivered.kind === 'run') this.#host.onRunReplayed()
    this.#sideBySide?.noteDelivery(delivered)
    this.#lastDelivered = delivered
    return true
  }

  /** Whether the record shows that a library of 0.5.0, which cancels nothing, has gone on from here. */
  get #isBeforeCancellations(): boolean {
    const { firstInterrupt = Number.POSITIVE_INFINITY } = this.#record
    return this.#host.isNumbered && this.#replay.seen < firstInterrupt && this.#replay.missing !== undefined
  }

  /** Begins to end the operations of the doomed branches. @returns whether the handler must react first */
  #cancelBranches(): boolean {
    const { branches } = this
    if (this.#isBeforeCancellations) {
      const { hasDoomed } = branches
      branches.abandonDoomed()
      return hasDoomed
    }
    if (this.#cancelledWith !== null && this.#handlerEnd === null) branches.cancelHandler(this.#cancelledWith)
    const cancellation = branches.takeCancellation()
    if (cancellation === null) return false
    const open: OperationId[] = []
    for (const operation of this.#replay.cancel(cancellation))
      if (this.#unsent.delete(operation)) this.#replay.forget(operation.key)
      else if (operation.kind !== 'run' && !this.#record.entries.get(operation.key)?.end) open.push(operation)
    this.#runs.stopCancelled()
    this.#senders.withdraw(new Set(open.map(({ key }) => key)))
    this.#interrupts.add(open, this.#replay.seen)
    return false
  }

  /** Sends what must be stored before anything new may start. @returns whether that is done */
  #hasToldCluster(): boolean {
    if (this.#senders.hasSettledWithdrawn) this.#interrupts.send()
    if (this.#deadline === 'unsent' && this.#handlerEnd === null) {
      this.#senders.addDeadline(Math.max(0, Math.ceil(this.#host.deadlineAt! - performance.now())))
      this.#deadline = 'sent'
    }
    // The deadline may have passed already.
    if (this.#deadline === 'sent' && this.#senders.isIdle && this.#endings.caughtUpTo !== null) this.#deadline = 'known'
    return this.#interrupts.isIdle && this.#deadline !== 'sent'
  }

  /** @throws {Diverged} before anything is stored, so that a retry without a change stops here again */
  #checkSideBySide(): void {
    const fault = this.#sideBySide?.findFault()
    if (fault === undefined) return
    if (this.#isBeyondRecord && this.#replay.missing === undefined) throw new Diverged(fault)
    this.#sideBySide = null
  }

  #finish(end: HandlerEnd): void {
    const { warn, parent } = this.#host
    const awaited = this.#replay.awaited('run') ?? this.#replay.awaited('step')
    if (awaited !== undefined && end.kind !== 'cancelled') {
      const logFields = { queue: parent.queue, n: parent.n, name: awaited.name }
      warn('a handler has ended before a run or step, so the code that awaits it does not go on', logFields)
    }
    if (end.kind !== 'again') return this.#end(end as Verdict)
    this.#end({ kind: 'again', after: this.#replay.seen, unread: this.#replay.unread })
  }

  /** @throws {Diverged} */
  #checkPath(missingKey: string): void {
    const hasEnded = this.#handlerEnd !== null
    const awaited = this.#replay.awaited()
    if (!hasEnded && awaited === undefined) return this.#checkHanging()
    if (!hasEnded && !this.#hasWaited('missing', MISSING_MS)) return
    const instead = hasEnded ? 'has ended' : `awaits the ${labelOf(awaited!)}`
    throw new Diverged(
      `the handler ${instead}, and has left out the recorded ${labelOf(this.#record.entries.get(missingKey)!)}`,
    )
  }

  /** @throws {Diverged} */
  #checkCancelled(operation: OperationId): void {
    if (!this.#hasWaited('missing', MISSING_MS)) return
    const remedy = 'to begin it anew, retry the workflow from it'
    throw new Diverged(`the handler awaits the ${labelOf(operation)}, which is recorded as cancelled; ${remedy}`)
  }

  /** @throws {Hanging} */
  #checkHanging(): void {
    const ms = this.#host.timeoutMs ?? HANGING_MS
    if (this.#hasWaited('hanging', ms)) throw new Hanging(ms, this.#lastDelivered)
  }

  #park(): void {
    const { linger, stopping, hasFreeSlot } = this.#host
    const after = this.#endings.caughtUpTo
    if (after === null) {
      this.#endings.watch()
      return this.#limitStop()
    }
    if (linger !== null && !stopping.aborted && this.#runs.backOffMs <= SHORT_BACK_OFF_MS && hasFreeSlot())
      return this.#endings.watchAll()
    // A step may end soon, so the workflow first lingers, which saves a replay.
    if (linger !== null && !stopping.aborted && this.#replay.awaited('step') !== undefined) {
      if (!this.#hasWaited('step', linger.ms)) return this.#endings.watch()
      linger.noteParked()
    }
    this.#end({ kind: 'parked', after })
  }

  #endWhenStored(verdict: Verdict): void {
    if (this.#runs.isIdle && this.#senders.isIdleOrBlocked) this.#end(verdict)
    else this.#limitStop()
  }

  /** A stopping worker waits for a function as long as it takes, but not for a cluster that does not answer. */
  #limitStop(): void {
    if (this.#host.stopping.aborted && !this.#runs.isCalling && this.#hasWaited('stop', MAX_STORING_MS))
      this.#end({ kind: 'released' })
  }

  /** The first call starts a timer, after which there is a turn. @returns whether that time is over */
  #hasWaited(purpose: string, ms: number): boolean {
    if (this.#timer?.purpose === purpose) return this.#timer.isOver
    this.#clearTimer()
    const clear = startTimeLimit(ms, () => {
      timer.isOver = true
      this.#planTurn()
    })
    const timer = { purpose, isOver: false, clear }
    this.#timer = timer
    return false
  }

  #clearTimer(): void {
    this.#timer?.clear()
    this.#timer = null
  }

  #end(verdict: Verdict): void {
    this.#hasVerdict = true
    this.#host.ended.abort()
    this.#host.onVerdict(verdict)
  }
}
