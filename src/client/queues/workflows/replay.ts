/**
 * Matches what a workflow's handler does with the workflow's *record*: the *operations* (runs, steps, sleeps and waits)
 * that the cluster has stored, and their *endings*, which it numbers in the order in which they happened. The handler
 * gets the endings in that order, one at a time, so it takes the same path in every replay. This class has no timers
 * and makes no requests. `Execution` calls `deliverNext` whenever the handler has reacted to the previous ending.
 *
 * - An ending is *held* until the handler awaits it. Among promises that are settled already, a race would simply take
 *   the first in its list.
 * - A wait that has lost a race is still open in the cluster, and takes the next signal of its name. That signal is
 *   held for the next wait of that name that the handler awaits.
 * - An operation of the record is *missing* until the handler has begun it again. No later ending is delivered.
 */
import { type Branch, isLost } from './branches.ts'
import { AwaitedPromise, type Settleable } from './promise.ts'

export type Kind = 'run' | 'step' | 'sleep' | 'signal'

/** `index` counts the earlier operations with this kind and name. `key` identifies the operation in the record. */
export type OperationId = { kind: Kind; name: string; index: number; key: string }

/** The outcome of the operation `key`: its `error`, if it has one, or else its `value`. */
export type Ending = { key: string; end: number; value?: unknown; error?: Error }

/** One call of `job.run`, `job.step`, `job.sleep` or `job.waitFor`. `Work` is what it takes to carry that out. */
export type Call<Work> = Settleable &
  Pick<OperationId, 'kind' | 'name'> & {
    work: Work
    /** Whether it is a wait without a time-out. Such waits of one name can stand in for each other. */
    isEndless: boolean
    isSettled: boolean
    /** Those that have awaited it, which need not have begun it. */
    branches: Branch[]
    /** Null if it has lost a race, and another wait has got its operation or its signal. */
    operation: Operation<Work> | null
  }

export type Operation<Work> = OperationId & {
  call: Call<Work>
  /** The highest number of a failure that the handler had got when it began this, or 0. That failure is then final. */
  after: number
}

export type ReplayHost<Work> = {
  keyOf(kind: Kind, name: string, index: number): string
  /** Called while the handler begins an operation, whether or not the record has it. */
  onBegun(operation: Operation<Work>): void
  /** The branch in which the caller runs. */
  currentBranch(): Branch
  /** Called when a branch may have begun to await an operation. */
  onUse(call: Call<Work>, branch: Branch): void
  /** Called just before a promise is rejected. */
  onRejecting(): void
}

/** Whether only lost branches have awaited it, as in `job.race(() => earlierWait, …)`. It may be awaited again. */
const isLeft = ({ branches }: Call<unknown>): boolean => branches.length > 0 && branches.every(isLost)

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
    const withValues = this.#held.filter(({ error }) => error === undefined)
    return withValues.map(({ key }) => this.#pending.get(key)!).filter(({ kind }) => kind === 'signal')
  }

  /** The first operation that the handler awaits, or the first of this kind. */
  awaited(kind?: Kind): OperationId | undefined {
    for (const operation of this.#pending.values()) {
      const { isSettled, promise } = operation.call
      if ((kind === undefined || operation.kind === kind) && !isSettled && promise.isAwaited) return operation
    }
    return undefined
  }

  /** Call this with each ending once, in their order. */
  addEnding(ending: Ending): void {
    this.#endings.push(ending)
  }

  begin(kind: Kind, name: string, work: Work, isEndless = false): AwaitedPromise<unknown> {
    const settleable = AwaitedPromise.create(() => {
      if (call.operation === null && !call.isSettled && !call.promise.isAbandoned) this.#assign(call)
      const branch = this.#host.currentBranch()
      call.branches = [...call.branches.filter((other) => other !== branch && !isLost(other)), branch]
      this.#host.onUse(call, branch)
    })
    const call: Call<Work> = {
      ...settleable,
      kind,
      name,
      work,
      isEndless,
      isSettled: false,
      branches: [],
      operation: null,
    }
    this.#assign(call)
    return call.promise
  }

  /** The handler must react to each delivery before the next call. @returns the receiver */
  deliverNext(): Call<Work> | undefined {
    for (let at = 0; ; at++) {
      if (at === this.#held.length && !this.#holdNext()) return undefined
      const ending = this.#held[at]!
      const operation = this.#pending.get(ending.key)!
      const receiver = this.#receiverOf(ending, operation.call)
      if (receiver === undefined) continue
      this.#held.splice(at, 1)
      this.#deliver(ending, operation, receiver)
      return receiver
    }
  }

  #holdNext(): boolean {
    const ending = this.#endings[this.#next]
    if (ending === undefined || !this.#pending.has(ending.key)) return false
    this.#held.push(ending)
    if (++this.#next === this.#endings.length) {
      this.#endings = []
      this.#next = 0
    }
    return true
  }

  #receiverOf(ending: Ending, owner: Call<Work>): Call<Work> | undefined {
    const isSignal = owner.kind === 'signal' && ending.error === undefined
    const isUnwanted = owner.isSettled || owner.promise.hasLost || (isSignal && isLeft(owner))
    if (!isUnwanted) return owner.promise.isAwaited ? owner : undefined
    if (!isSignal) return owner
    for (const { call } of this.#waits.get(owner.name)!)
      if (!call.isSettled && call.promise.isAwaited && !isLeft(call)) return call
    return undefined
  }

  #deliver(ending: Ending, operation: Operation<Work>, receiver: Call<Work>): void {
    this.#pending.delete(operation.key)
    if (operation.kind === 'signal') this.#waits.get(operation.name)!.delete(operation)
    operation.call.operation = null
    // A settled one is a wait that has got the signal of another one, and this is its time-out.
    if (receiver.isSettled || receiver.promise.isAbandoned) return
    receiver.isSettled = true
    this.seen = Math.max(this.seen, ending.end)
    if (ending.error === undefined) return receiver.resolve(ending.value)
    this.failures.set(ending.error, ending.end)
    this.#lastFailure = Math.max(this.#lastFailure, ending.end)
    this.#host.onRejecting()
    receiver.reject(ending.error)
  }

  /** Gives a call its operation. A loop that races a new wait in each round thus keeps only one wait open. */
  #assign(call: Call<Work>): void {
    const { kind, name } = call
    const waits = kind === 'signal' ? (this.#waits.get(name) ?? new Set()) : null
    for (const spare of call.isEndless ? waits! : []) {
      const { isEndless, isSettled, promise } = spare.call
      if (!isEndless || !(isSettled || promise.hasLost)) continue
      spare.call.operation = null
      spare.call = call
      call.operation = spare
      return
    }
    const countKey = `${kind} ${name}`
    const index = this.#counts.get(countKey) ?? 0
    this.#counts.set(countKey, index + 1)
    const operation = { kind, name, index, key: this.#host.keyOf(kind, name, index), call, after: this.#lastFailure }
    call.operation = operation
    this.#pending.set(operation.key, operation)
    if (waits !== null) this.#waits.set(name, waits.add(operation))
    this.#missing.delete(operation.key)
    this.#host.onBegun(operation)
  }
}
