/**
 * One execution of a workflow's handler, from its first line until the worker gives the workflow back. `Replay` gives
 * the handler the outcomes of its *operations* (runs, steps, sleeps and waits), `Runs` and `Senders` carry out new
 * ones, and `Endings` collects their outcomes. After each change, `#turn` decides what happens next. It runs in a
 * callback of its own, so the handler has reacted to all that it has got.
 *
 * - Nothing new starts until the handler has begun all recorded operations, and has got all outcomes that it awaits.
 * - The handler gets no error that is not in the record. If the execution ends early, its promises stay pending.
 * - The handler gets nothing, and nothing new starts, while trials decide about doubtful signals.
 * - An execution ends only when no run is under way, unless it is aborted.
 */
import { onAbort } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import { outsideRuns } from '../../closing/run.ts'
import { Doubts, type Suspicion } from './doubts.ts'
import type { Driver, HandlerEnd, Work } from './driver.ts'
import { Endings } from './endings.ts'
import type { Linger } from './linger.ts'
import type { AwaitedPromise } from './promise.ts'
import { Diverged, endingsOf, keyOfOperation, labelOf, loadRecord, type WorkflowRecord } from './record.ts'
import { type Kind, type Operation, type OperationId, Replay, type ReplayHost } from './replay.ts'
import { Runs, type RunsHost } from './runs.ts'
import { Senders, type SendersHost } from './senders.ts'
import { Calls, copyOf, findNeedless, inputOf, MISSING_MS, type TrialHost } from './trial.ts'
import { lowestBehind } from './wait.ts'

/** How long a stopping worker waits for the cluster to store what a workflow has done. */
const MAX_STORING_MS = 15_000

const NEEDLESS_SIGNAL = 'a signal has changed nothing that the handler begins, so it goes to the next wait of its name'

/**
 * How the execution has ended. `isThrown` says that the error comes from the handler. `cause` is then the number of the
 * recorded failure behind that error, if there is one.
 */
export type Verdict =
  | { kind: 'done'; result: unknown }
  | { kind: 'failed'; error: unknown; isThrown?: true; cause?: number | undefined }
  | { kind: 'again'; after: number; unread: OperationId[] }
  | { kind: 'parked'; after: number }
  | { kind: 'released' }

export type ExecutionHost = Pick<RunsHost, 'parent' | 'ask' | 'jobSignal' | 'isCutShort' | 'onCalled' | 'onError'> &
  Pick<RunsHost, 'readPayload'> &
  Pick<SendersHost, 'warn'> &
  Pick<TrialHost, 'startHandler'> & {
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

export class Execution implements Driver {
  readonly #host: ExecutionHost
  readonly #record: WorkflowRecord
  readonly #replay: Replay<Work>
  readonly #endings: Endings
  readonly #runs: Runs
  readonly #senders: Senders
  readonly #keyOf: ReplayHost<Work>['keyOf']
  readonly #calls = new Calls()
  readonly #doubts = new Doubts<Work>()
  /** Whether the handler has started, or has got an outcome, since the last turn. */
  #isReacting = true
  /** `moved` means that signals have gone to other waits, so that only a new replay can go on. */
  #trials: 'none' | 'running' | 'moved' = 'none'
  /** The waits whose signals the handler has got and has not needed, when it begins again. */
  #needless: OperationId[] = []
  /** Each of these hands a new step, sleep or wait to its sender. */
  readonly #unsent: (() => void)[] = []
  #handlerEnd: HandlerEnd | null = null
  /** Why the execution cannot go on. The runs that are under way are still stored. */
  #failure: { error: unknown } | null = null
  #hasVerdict = false
  #isTurnPlanned = false
  /** What `#hasWaited` is timing. A delivery ends it. */
  #timer: { purpose: string; isOver: boolean; timeout: NodeJS.Timeout } | null = null

  /** @throws the errors of `endingOf` */
  constructor(record: WorkflowRecord, host: ExecutionHost) {
    const { signal } = host.ended
    const onChange = this.#planTurn
    const shared = { ...host, signal, onChange, onFailure: this.#fail }
    this.#host = host
    this.#record = record
    this.#endings = new Endings(record.ends, shared)
    this.#runs = new Runs(record, { ...shared, endings: this.#endings })
    this.#senders = new Senders({ ...shared, endings: this.#endings })
    this.#keyOf = (kind, name, index) => keyOfOperation(host.parent, record.round, kind, name, index)
    this.#replay = new Replay(record.entries.keys(), {
      keyOf: this.#keyOf,
      onBegun: (operation) => this.#onBegun(operation),
      onUse: onChange,
      onRejecting: host.onRejecting,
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
  }

  get isOver(): boolean {
    return this.#handlerEnd !== null || this.#host.ended.signal.aborted
  }

  get enclosingRun(): OperationId | undefined {
    return this.#runs.enclosing
  }

  begin(kind: Kind, name: string, work: Work): AwaitedPromise<unknown> {
    this.#noteCall(kind, name, inputOf(work))
    return this.#replay.begin(kind, name, work, 'ms' in work && work.ms === undefined)
  }

  endHandler(end: HandlerEnd): void {
    if (this.#handlerEnd !== null) return
    if (end.kind === 'again') this.#noteCall('again', '', end.payload)
    this.#handlerEnd = end
    this.#planTurn()
  }

  #noteCall(kind: Kind | 'again', name: string, input: unknown): void {
    const id = this.#calls.add(kind, name)
    this.#calls.hasPauses ||= !this.#isReacting
    this.#doubts.noteGoingOn()
    if (!this.#doubts.isEmpty) this.#calls.inputs.set(id, copyOf(input))
  }

  #onBegun(operation: Operation<Work>): void {
    const { work } = operation.call
    const entry = this.#record.entries.get(operation.key)
    this.#planTurn()
    if ('fn' in work) {
      if (entry !== undefined) this.#host.onRunReplayed()
      if (entry === undefined || entry.state === 'open') this.#runs.add(operation, work.fn, entry)
    } else if ('ms' in work) {
      if (entry === undefined) this.#unsent.push(() => this.#senders.addWait(operation, work.ms))
      // The execution that has stored this wait has decided about the signals before it.
      else if (operation.kind === 'signal') this.#doubts.forget(operation.name)
    } else if (entry === undefined) {
      // The payload is copied now, because the handler may change it.
      try {
        const packed = work.pack()
        this.#unsent.push(() => this.#senders.addStep(operation, work.queue, packed))
      } catch (error) {
        this.#fail(error)
      }
    } else if (entry.queue !== undefined && entry.queue.normalize() !== work.queue.normalize()) {
      const queues = `to the queue ${quote(work.queue)}, but it is recorded for ${quote(entry.queue)}`
      this.#fail(new Diverged(`the handler has sent the ${labelOf(operation)} ${queues}`))
    }
  }

  readonly #fail = (error: unknown): void => {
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
          this.#fail(error)
        }
      }),
    )
  }

  #turn(): void {
    const { ended, stopping, isCutShort } = this.#host
    if (this.#hasVerdict) return
    this.#isReacting = false
    this.#doubts.noteRest()
    if (ended.signal.aborted) {
      // A function that still runs keeps the worker's slot.
      if (!this.#runs.isCalling) this.#end({ kind: 'failed', error: ended.signal.reason })
      return
    }
    if (this.#failure !== null) return this.#endWhenStored({ kind: 'failed', error: this.#failure.error })
    if (isCutShort()) return this.#endWhenStored({ kind: 'released' })
    if (this.#trials === 'none') this.#startTrials()
    if (this.#trials === 'running') return this.#limitStop()
    // The cluster has newer endings than this, so the workflow is due at once.
    if (this.#trials === 'moved') return this.#endWhenStored({ kind: 'parked', after: this.#replay.seen })
    for (const ending of this.#endings.take()) {
      this.#senders.noteEnded(ending.key)
      this.#replay.addEnding(ending)
    }
    const end = this.#handlerEnd
    const delivered = end === null ? this.#replay.deliverNext() : undefined
    if (delivered !== undefined) {
      if (delivered.operation.kind === 'run') this.#host.onRunReplayed()
      this.#isReacting = true
      this.#doubts.noteDelivery(delivered)
      this.#clearTimer()
      return this.#planTurn()
    }
    const cause =
      end?.kind === 'failed' ? lowestBehind(end.error, (error) => this.#replay.failures.get(error)) : undefined
    // Any other error is a passing fault, after which a replay may well follow the record.
    if (end?.kind === 'failed' && (cause === undefined || this.#replay.missing === undefined))
      return this.#endWhenStored({ ...end, isThrown: true, cause })
    if (this.#replay.missing !== undefined) return this.#checkPath(this.#replay.missing)
    this.#host.onCaughtUp()
    const hasNew = this.#unsent.length > 0 || this.#runs.hasDue
    if (end === null && stopping.aborted && hasNew) return this.#endWhenStored({ kind: 'released' })
    for (const send of this.#unsent.splice(0)) send()
    this.#runs.startDue()
    if (!this.#runs.isIdle || !this.#senders.isIdle) {
      this.#endings.watch()
      if (stopping.aborted && this.#runs.isIdle && this.#senders.isIdleOrBlocked) this.#end({ kind: 'released' })
      else this.#limitStop()
    } else if (end !== null) this.#finish(end)
    else if (this.#replay.awaited() !== undefined) this.#park()
  }

  #startTrials(): void {
    const end = this.#handlerEnd
    if (this.#doubts.isEmpty || (end !== null && end.kind !== 'again')) return
    const suspicion = end === null ? this.#doubts.takeForHeir(this.#replay) : undefined
    if (end === null && suspicion === undefined) return
    // An earlier execution has come further, and has decided about these signals.
    if (this.#replay.missing !== undefined) return suspicion && this.#startTrials()
    this.#trials = 'running'
    this.#holdTrials(suspicion).then(this.#planTurn, this.#fail)
  }

  /** @param suspicion undefined if the workflow begins again, so that the next round is the heir of all signals */
  async #holdTrials(suspicion: Suspicion<Work> | undefined): Promise<void> {
    const { parent, ask, warn, ended } = this.#host
    const { seen } = this.#replay
    const logFields = { queue: parent.queue, n: parent.n }
    const needless = await findNeedless(suspicion ? [suspicion.signals] : this.#doubts.takeAll(), {
      ...this.#host,
      keyOf: this.#keyOf,
      calls: this.#calls,
      seen,
      signal: ended.signal,
      loadRecord: () => loadRecord(parent, ask),
      warn: (text) => warn(text, logFields),
    })
    for (const name of new Set(needless.map(({ name }) => name))) warn(NEEDLESS_SIGNAL, { ...logFields, name })
    if (suspicion === undefined) this.#needless = needless
    else if (needless.length > 0) await this.#senders.moveSignals(needless, suspicion.heir, seen)
    this.#trials = suspicion !== undefined && needless.length > 0 ? 'moved' : 'none'
  }

  #finish(end: HandlerEnd): void {
    const { warn, parent } = this.#host
    const awaited = this.#replay.awaited('run') ?? this.#replay.awaited('step')
    if (awaited !== undefined) {
      const logFields = { queue: parent.queue, n: parent.n, name: awaited.name }
      warn('a handler has ended before a run or step, so the code that awaits it does not go on', logFields)
    }
    if (end.kind !== 'again') return this.#end(end)
    this.#end({ kind: 'again', after: this.#replay.seen, unread: [...this.#replay.unread, ...this.#needless] })
  }

  /** @throws {Diverged} */
  #checkPath(missingKey: string): void {
    const hasEnded = this.#handlerEnd !== null
    const awaited = this.#replay.awaited()
    if (!hasEnded && !(awaited !== undefined && this.#hasWaited('missing', MISSING_MS))) return
    const instead = hasEnded ? 'has ended' : `awaits the ${labelOf(awaited!)}`
    throw new Diverged(
      `the handler ${instead}, and has left out the recorded ${labelOf(this.#record.entries.get(missingKey)!)}`,
    )
  }

  #park(): void {
    const { linger, stopping } = this.#host
    const after = this.#endings.caughtUpTo
    if (after === null) {
      this.#endings.watch()
      return this.#limitStop()
    }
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
    const timeout = setTimeout(() => {
      timer.isOver = true
      this.#planTurn()
    }, ms)
    const timer = { purpose, isOver: false, timeout }
    this.#timer = timer
    return false
  }

  #clearTimer(): void {
    clearTimeout(this.#timer?.timeout)
    this.#timer = null
  }

  #end(verdict: Verdict): void {
    this.#hasVerdict = true
    this.#host.ended.abort()
    this.#host.onVerdict(verdict)
  }
}
