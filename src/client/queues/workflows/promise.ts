/**
 * The promise that a workflow's handler gets from `job.run`, `job.step`, `job.sleep` and `job.waitFor`. It knows
 * whether the handler awaits it, which decides when the workflow is parked, and whether it has lost a race, after which
 * a wait must not swallow a signal. It learns both only from what the ECMAScript standard prescribes:
 *
 * - `await` reads a promise's `constructor`. If that is `Promise`, it does not call `then`.
 * - A *combinator* (`Promise.all`, `race`, `any` or `allSettled`) reads `constructor` too, and calls `then` at once.
 * - A combinator passes the same callback to all members for each outcome that settles it: `race` for both outcomes,
 *   `all` for errors, and `any` for values. So once a callback is called, the other members that have it are ignored.
 */

/** One call of `then`. If a combinator has made it, it has the `callbacks`, and `isDropped` once that is settled. */
type Listener = { derived: AwaitedPromise<unknown>; takesValue: boolean; callbacks: object[]; isDropped: boolean }

const isListening = ({ derived, takesValue, isDropped }: Listener): boolean =>
  !isDropped && (takesValue ? !derived.hasLost : derived.isAwaited)

/** The listeners of combinators, by each of their two callbacks. */
const membersByCallback = new WeakMap<object, Listener[]>()
/** Whether `then` is creating its result, for which the standard reads `constructor` too. */
let isDeriving = false

export class AwaitedPromise<Value> extends Promise<Value> {
  readonly #listeners: Listener[] = []
  /** How often `constructor` was read without a `then` after it. */
  #awaits = 0
  /** Whether the last use of this promise was a read of `constructor`. */
  #followsRead = false
  #onUse = (): void => {}
  #isAbandoned = false

  static {
    Object.defineProperty(AwaitedPromise.prototype, 'constructor', {
      get(this: object): unknown {
        if (isDeriving || !(#awaits in this)) return AwaitedPromise
        this.#awaits++
        this.#followsRead = true
        this.#onUse()
        return Promise
      },
    })
  }

  /** @param onUse called whenever the handler may have begun to await it */
  static create(onUse: () => void): Settleable {
    let resolve!: Settleable['resolve']
    let reject!: Settleable['reject']
    const promise = new AwaitedPromise<unknown>((...settlers) => {
      ;[resolve, reject] = settlers
    })
    promise.#onUse = onUse
    return { promise, resolve, reject }
  }

  /** Call this when its branch is abandoned. It has then lost for good, whoever awaits it. */
  abandon(): void {
    this.#isAbandoned = true
  }

  get isAbandoned(): boolean {
    return this.#isAbandoned
  }

  /** Whether any code goes on when it is settled. A `catch` whose own result nobody uses does not count. */
  get isAwaited(): boolean {
    return !this.#isAbandoned && (this.#awaits > 0 || this.#listeners.some(isListening))
  }

  /**
   * The callbacks of the combinator that alone awaits it, also behind `then` or `catch`, or else none. The members of
   * one combinator have one in common, except in `allSettled`.
   */
  get combinator(): readonly object[] {
    const listeners = this.#listeners.filter(isListening)
    if (this.#awaits > 0 || listeners.length !== 1) return []
    const { callbacks, derived } = listeners[0]!
    return callbacks.length > 0 ? callbacks : derived.combinator
  }

  /** Whether only combinators have awaited it, and other members have settled them all. It may be awaited again. */
  get hasLost(): boolean {
    return this.#isAbandoned || (!this.isAwaited && this.#wasDropped)
  }

  get #wasDropped(): boolean {
    return this.#listeners.some(({ derived, isDropped }) => isDropped || derived.#wasDropped)
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<Done = Value, Failed = never>(
    onValue?: ((value: Value) => Done | PromiseLike<Done>) | null,
    onError?: ((reason: unknown) => Failed | PromiseLike<Failed>) | null,
  ): Promise<Done | Failed> {
    const isMember = this.#followsRead && typeof onValue === 'function' && typeof onError === 'function'
    if (isMember) this.#awaits--
    this.#followsRead = false
    isDeriving = true
    const derived = (
      isMember ? super.then(dropping(onValue), dropping(onError)) : super.then(onValue, onError)
    ) as AwaitedPromise<Done | Failed>
    isDeriving = false
    derived.#onUse = this.#onUse
    const callbacks = isMember ? [onValue, onError] : []
    const listener = { derived, takesValue: onValue != null, callbacks, isDropped: false }
    this.#listeners.push(listener)
    for (const callback of callbacks) addMember(callback, listener)
    this.#onUse()
    return derived
  }
}

export type Settleable = {
  promise: AwaitedPromise<unknown>
  resolve(value: unknown): void
  reject(error: unknown): void
}

function addMember(callback: object, listener: Listener): void {
  const members = membersByCallback.get(callback)
  if (members === undefined) membersByCallback.set(callback, [listener])
  else members.push(listener)
}

/**
 * Wraps a combinator's callback, so that its call drops the members that have it now. Later ones stay, because
 * compilers for old targets pass one callback for each `await` of a function in turn.
 */
function dropping<Outcome, Result>(callback: (outcome: Outcome) => Result): (outcome: Outcome) => Result {
  return (outcome) => {
    for (const member of membersByCallback.get(callback) ?? []) member.isDropped = true
    membersByCallback.delete(callback)
    return callback(outcome)
  }
}
