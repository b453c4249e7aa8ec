/**
 * Matches what a workflow's handler does with the workflow's *record*: the *operations* (runs, steps, sleeps and waits)
 * that the cluster has stored, and their *endings*, which it numbers in the order in which they happened. The handler
 * gets the endings in that order, one at a time, so it takes the same path in every replay. This class has no timers
 * and makes no requests. `Execution` calls `deliverNext` whenever the handler has reacted to the previous ending.
 *
 * - An ending is *held* until the handler awaits it. Among promises that are settled already, a race would simply take
 *   the first in its list.
 * - A wait that has lost a race may still take a signal. That signal is held for the next wait of that name.
 * - The operations of a cancellation get none of their endings. When the last has had its turn, all of them throw.
 * - An operation of the record is *missing* until the handler has begun it again. No later ending is delivered.
 */
import { type Branch, type Branches, type Cancellable, type Cancellation, isAbandoned } from './branches.ts'
import { AwaitedPromise } from './promise.ts'

export type Kind = 'run' | 'step' | 'sleep' | 'signal'

/** `index` counts the earlier operations with this kind and name. `key` identifies the operation in the record. */
export type OperationId = { kind: Kind; name: string; index: number; key: string }

/**
 * The outcome of the operation `key`: its `error`, if it has one, or else its `value`. With `cancels`, it says instead
 * that this operation was cancelled, or that the whole workflow is, with `error`.
 */
export type Ending = { key: string; end: number; value?: unknown; error?: Error; cancels?: 'operation' | 'workflow' }

/** One call of `job.run`, `job.step`, `job.sleep` or `job.waitFor`. `Work` is what it takes to carry that out. */
export type Call<Work> = Cancellable &
  Pick<OperationId, 'kind' | 'name'> & {
    work: Work
    /** Whether it is a wait without a time-out. Such waits of one name can stand in for each other. */
    isEndless: boolean
    /** Those that have awaited it, which need not have begun it. */
    branches: Branch[]
    /** Null if it has lost a race, and another wait has got its operation or its signal. */
    operation: Operation<Work> | null
  }

export type Operation<Work> = OperationId & {
  call: Call<Work>
  /** The highest number of a failure that the handler had got when it began this, or 0. That failure is then final. */
  after: number
  /** The same for any outcome. */
  seen: number
}

export type ReplayHost<Work> = {
  keyOf(kind: Kind, name: string, index: number): string
  /** Called while the handler begins an operation, whether or not the record has it. */
  onBegun(operation: Operation<Work>): void
  branches: Branches
  /** Called when a branch may have begun to await an operation. */
  onUse(call: Call<Work>, branch: Branch): void
  /** Called just before a promise is rejected. */
  onRejecting(): void
  /** Called when the cancellation of the workflow has its turn. */
  onCancelled(error: Error): void
}

/** Whether only abandoned branches have awaited it, as in `job.race(() => earlierWait, …)`. Others still may. */
const isLeft = ({ branches }: Call<unknown>): boolean => branches.length > 0 && branches.every(isAbandoned)

const hasValue = ({ error, cancels }: Ending): boolean => error === undefined && cancels === undefined

const isAwaited = ({ isSettled, cancelledWith, promise }: Call<unknown>): boolean =>
  !isSettled && cancelledWith === null && promise.isAwaited

export class Replay<Work> {
  /** The highest number of an ending that the handler has got. */
  seen = 0
  /** The errors that the handler has got, each with the number of its ending. */
  readonly failures = new Map<unknown, number>()
  #lastFailure = 0
  readonly #host: ReplayHost<Work>
  readonly #missing: Set<string>
  /** The operations that the handler has begun, and whose endings it has not got. */
  readonly #pending = new Map<string, Operation<Work>>()
  /** Those of `#pending` that are waits, by their name. */
  readonly #waits = new Map<string, Set<Operation<Work>>>()
  /** How many operations of each kind and name the handler has begun. */
  readonly #counts = new Map<string, number>()
  /** The endings in their order. Those before `#next` are delivered or held. */
  #endings: Ending[] = []
  #next = 0
  readonly #held: Ending[] = []
  /** The cancellations under way, each with the keys of its operations whose endings have not had their turn. */
  readonly #cancellations = new Map<Cancellation, Set<string>>()

  /** @param record the keys of all operations that the cluster had stored when this attempt began */
  constructor(record: Iterable<string>, host: ReplayHost<Work>) {
    this.#host = host
    this.#missing = new Set(record)
  }

  /** The key of the first operation of the record that the handler has not begun. */
  get missing(): string | undefined {
    return this.#missing.values().next().value
  }

  /** The waits whose signals are held. */
  get unread(): OperationId[] {
    const withValues = this.#held.filter(hasValue)
    return withValues.map(({ key }) => this.#pending.get(key)!).filter(({ kind }) => kind === 'signal')
  }

  /** An operation that the handler awaits although the record has it as cancelled. */
  get awaitedInVain(): OperationId | undefined {
    const cancelled = this.#held.filter(({ cancels }) => cancels === 'operation')
    return cancelled.map(({ key }) => this.#pending.get(key)!).find(({ call }) => isAwaited(call))
  }

  /** The first operation that the handler or a cancellation awaits, or the first of this kind. */
  awaited(kind?: Kind): OperationId | undefined {
    const cancelled = [...this.#cancellations.values()]
    for (const operation of this.#pending.values()) {
      if (kind !== undefined && operation.kind !== kind) continue
      if (isAwaited(operation.call) || cancelled.some((left) => left.has(operation.key))) return operation
    }
    return undefined
  }

  /** @returns the operations that have still to end. Each needs an ending, or a call of `forget`. */
  cancel(cancellation: Cancellation): Operation<Work>[] {
    const held = new Set(this.#held.map(({ key }) => key))
    const calls: Partial<Call<Work>>[] = cancellation.calls
    const left = calls.flatMap(({ operation }) => (operation == null || held.has(operation.key) ? [] : operation))
    this.#cancellations.set(cancellation, new Set(left.map(({ key }) => key)))
    return left
  }

  /** For a cancelled operation that was never stored, and so gets no ending. */
  forget(key: string): void {
    this.#close(this.#pending.get(key)!)
    for (const left of this.#cancellations.values()) left.delete(key)
  }

  /** Call this with each ending once, in their order. */
  addEnding(ending: Ending): void {
    this.#endings.push(ending)
  }

  begin(kind: Kind, name: string, work: Work, isEndless = false): AwaitedPromise<unknown> {
    const { branches } = this.#host
    const settleable = AwaitedPromise.create(() => {
      if (call.isSettled || call.cancelledWith !== null) return
      if (call.operation === null && !call.promise.isAbandoned) this.#assign(call)
      const branch = branches.current
      call.branches = [...call.branches.filter((other) => other !== branch && !isAbandoned(other)), branch]
      branches.noteUse(call)
      this.#host.onUse(call, branch)
    })
    const call: Call<Work> = {
      ...settleable,
      kind,
      name,
      work,
      isEndless,
      isSettled: false,
      cancelledWith: null,
      branches: [],
      operation: null,
    }
    branches.add(call)
    this.#assign(call)
    return call.promise
  }

  /** The handler must react to each delivery before the next call. @returns the receiver, if that is one call */
  deliverNext(): Call<Work> | 'cancellation' | undefined {
    for (let at = 0; ; at++) {
      if (at === this.#held.length) {
        if (this.#concludeCancellation()) return 'cancellation'
        const ending = this.#takeNext()
        if (ending === undefined) return undefined
        if (ending.cancels === 'workflow') {
          this.seen = Math.max(this.seen, ending.end)
          this.#host.onCancelled(ending.error!)
          return 'cancellation'
        }
        this.#held.push(ending)
        for (const left of this.#cancellations.values()) left.delete(ending.key)
      }
      const ending = this.#held[at]!
      const operation = this.#pending.get(ending.key)!
      const receiver = this.#receiverOf(ending, operation.call)
      if (receiver === undefined) continue
      this.#held.splice(at, 1)
      this.#deliver(ending, operation, receiver)
      return receiver
    }
  }

  #concludeCancellation(): boolean {
    for (const [cancellation, left] of this.#cancellations) {
      if (left.size > 0) continue
      this.#cancellations.delete(cancellation)
      if (cancellation.calls.length > 0) this.#host.onRejecting()
      this.#host.branches.conclude(cancellation)
      return true
    }
    return false
  }

  #takeNext(): Ending | undefined {
    const ending = this.#endings[this.#next]
    if (ending === undefined || !(ending.cancels === 'workflow' || this.#pending.has(ending.key))) return undefined
    if (++this.#next === this.#endings.length) {
      this.#endings = []
      this.#next = 0
    }
    return ending
  }

  #receiverOf(ending: Ending, owner: Call<Work>): Call<Work> | undefined {
    const isOver = owner.isSettled || owner.cancelledWith !== null || owner.promise.isAbandoned
    // The winner of its race may still be on its way to its end.
    if (ending.cancels === 'operation') return isOver ? owner : undefined
    const isSignal = owner.kind === 'signal' && hasValue(ending)
    const isUnwanted = isOver || owner.promise.hasLost || (isSignal && isLeft(owner))
    if (!isUnwanted) return owner.promise.isAwaited ? owner : undefined
    if (!isSignal) return owner
    for (const { call } of this.#waits.get(owner.name)!) if (isAwaited(call) && !isLeft(call)) return call
    return undefined
  }

  #close(operation: Operation<Work>): void {
    this.#pending.delete(operation.key)
    if (operation.kind === 'signal') this.#waits.get(operation.name)!.delete(operation)
    operation.call.operation = null
  }

  #deliver(ending: Ending, operation: Operation<Work>, receiver: Call<Work>): void {
    this.#close(operation)
    // A settled one is a wait that has got the signal of another one, and this is its time-out.
    if (receiver.isSettled || receiver.promise.isAbandoned) return
    this.seen = Math.max(this.seen, ending.end)
    if (!hasValue(ending)) this.#lastFailure = Math.max(this.#lastFailure, ending.end)
    if (receiver.cancelledWith !== null) return
    receiver.isSettled = true
    if (ending.error === undefined) return receiver.resolve(ending.value)
    this.failures.set(ending.error, ending.end)
    this.#host.onRejecting()
    receiver.reject(ending.error)
  }

  /** Gives a call its operation. A loop with `Promise.race` and a new wait thus keeps only one wait open. */
  #assign(call: Call<Work>): void {
    const { kind, name } = call
    const waits = kind === 'signal' ? (this.#waits.get(name) ?? new Set()) : null
    for (const spare of call.isEndless ? waits! : []) {
      const { isEndless, isSettled, cancelledWith, promise } = spare.call
      if (!isEndless || cancelledWith !== null || !(isSettled || promise.hasLost)) continue
      spare.call.operation = null
      spare.call = call
      call.operation = spare
      return
    }
    const countKey = `${kind} ${name}`
    const index = this.#counts.get(countKey) ?? 0
    this.#counts.set(countKey, index + 1)
    const key = this.#host.keyOf(kind, name, index)
    const operation = { kind, name, index, key, call, after: this.#lastFailure, seen: this.seen }
    call.operation = operation
    this.#pending.set(operation.key, operation)
    if (waits !== null) this.#waits.set(name, waits.add(operation))
    this.#missing.delete(operation.key)
    this.#host.onBegun(operation)
  }
}
