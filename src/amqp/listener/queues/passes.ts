/**
 * The loop of a queue. It runs one *pass* at a time, and after each one the methods that have waited for it. A pass is
 * a generator that yields whatever it waits for, so one that only takes and delivers needs no promise.
 */
import { pause } from '../../../platform/base/waiting.ts'
import { nextSlice, noteWork } from '../slices.ts'

/** The pause after an error, and after takes that should have waited and did not. */
export const AGAIN_MS = 250

/** The passes of many queues begin before any has done its work, so the slice counts that in advance. */
const STEPS = { pass: 15, method: 100 }

type Resume = (error: Error | null, result?: unknown) => void

/** Each step waits for a promise, or for the call of a callback, and gets its result or throws its error. */
export type Steps<Result = void> = Generator<Promise<unknown> | ((resume: Resume) => void), Result, unknown>

export type PassingQueue = {
  /** Aborted when the listener's term ends. */
  readonly ended: AbortSignal
  isGone(): boolean
  /** @param isAwaited whether methods wait for this pass */
  pass(isAwaited: boolean, needsExpiry: boolean): Steps
  onError(error: Error): void
}

export class Passes {
  readonly #queue: PassingQueue
  readonly #methods: { run(): Promise<void>; fail(error: unknown): void; needsExpiry: boolean }[] = []
  #isRequested = false
  /** Null while no pass is requested or under way. */
  #loop: Steps | null = null

  constructor(queue: PassingQueue) {
    this.#queue = queue
  }

  /** Whether methods wait for the next pass. */
  get hasMethods(): boolean {
    return this.#methods.length > 0
  }

  request(): void {
    this.#isRequested = true
    if (this.#loop !== null) return
    this.#loop = this.#run()
    this.#resume(null)
  }

  /** Runs a method at the end of a pass that begins after this call. */
  after<Result>(method: () => Promise<Result>, needsExpiry: boolean): Promise<Result> {
    return new Promise((resolve, fail) => {
      this.#methods.push({ run: () => method().then(resolve, fail), fail, needsExpiry })
      this.request()
    })
  }

  readonly #resume: Resume = (error, result) => {
    const { done, value: step } = error === null ? this.#loop!.next(result) : this.#loop!.throw(error)
    if (done) this.#loop = null
    else if (typeof step === 'function') step(this.#resume)
    else step.then((value) => this.#resume(null, value), this.#resume)
  };

  *#run(): Steps {
    const queue = this.#queue
    while (this.#isRequested) {
      // The frames and answers that have come together are handled first.
      yield inMicrotask
      const turn = nextSlice()
      if (turn !== null) yield turn
      noteWork(STEPS.pass + STEPS.method * this.#methods.length)
      this.#isRequested = false
      const methods = this.#methods.splice(0)
      try {
        queue.ended.throwIfAborted()
        const needsExpiry = methods.some((method) => method.needsExpiry)
        if (!queue.isGone()) yield* queue.pass(methods.length > 0, needsExpiry)
        for (let index = 0; index < methods.length; index++) yield methods[index]!.run()
      } catch (error) {
        for (const { fail } of methods) fail(error)
        if (queue.ended.aborted) continue
        queue.onError(error as Error)
        yield pause(AGAIN_MS, queue.ended)
        this.#isRequested = true
      }
      // A method may have changed who gets messages, and has ended the wait for them.
      this.#isRequested ||= methods.length > 0 && !queue.isGone()
    }
  }
}

const inMicrotask = (resume: Resume): void => queueMicrotask(() => resume(null))
