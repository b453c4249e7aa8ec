/** The commands of one worker of `work` or `serve`, and how that worker stops. */

import { aborted, onAbort } from '../../platform/base/waiting.ts'
import { EXIT, Failure, misuse } from '../failure.ts'
import { say } from '../terminal/output.ts'
import { beforeLeaving, leave, surviveHangUp } from '../terminal/signals.ts'
import type { Output } from './output.ts'
import { whyUnusable } from './program.ts'
import { CannotStart, type ChildOptions, runChild } from './run.ts'

type Stoppable = { stop(graceMs?: number): Promise<void>; done?: Promise<void> }

const BROKEN_OFF = new Error('the worker was stopped')
/** A command of another user, or one that hangs in the kernel, may outlast SIGKILL. */
const LAST_WAIT_MS = 15_000

export class Runner {
  readonly #command: readonly string[]
  readonly #unit: string
  readonly #running = new Map<AbortController, Promise<unknown>>()
  #worker: Stoppable | undefined
  #isGivingBack = false
  #failure: Failure | undefined
  #onStopped = (): void => {}

  /** @throws {Failure} if the program cannot be run */
  constructor(command: readonly string[], unit: 'job' | 'call') {
    const flaw = whyUnusable(command[0]!)
    if (flaw !== null) throw misuse(flaw)
    this.#command = command
    this.#unit = unit
    surviveHangUp()
  }

  /** As `runChild`. If the fault is the worker's, it rejects only when the job or call has been given back. */
  async run(json: string, options: ChildOptions): Promise<Output> {
    const { signal } = options
    if (!this.#isGivingBack) {
      const ending = new AbortController()
      const forget = onAbort(signal, () => ending.abort(signal.reason))
      const running = runChild(this.#command, json, { ...options, signal: ending.signal })
      this.#running.set(ending, running)
      try {
        return await running
      } catch (error) {
        if (error instanceof CannotStart) this.#fail(error)
        else if (ending.signal.reason !== BROKEN_OFF) throw error
      } finally {
        forget()
        this.#running.delete(ending)
      }
    }
    await aborted(signal)
    throw BROKEN_OFF
  }

  /** Lets signals stop the worker, and waits for its end. @throws {Failure} if its command cannot be started */
  async attend(worker: Stoppable): Promise<void> {
    this.#worker = worker
    beforeLeaving(
      () => this.#finish(),
      () => this.#breakOff(),
    )
    await new Promise<void>((resolve, reject) => {
      this.#onStopped = resolve
      worker.done?.catch(reject)
    })
    throw this.#failure
  }

  get #counted(): string {
    return `${this.#running.size} running ${this.#unit}${this.#running.size === 1 ? '' : 's'}`
  }

  async #finish(): Promise<void> {
    say(this.#running.size === 0 ? 'stopping' : `stopping after ${this.#counted} — a second Ctrl-C stops at once`)
    await this.#worker!.stop()
    await Promise.allSettled(this.#running.values())
  }

  #breakOff(): void {
    if (this.#running.size > 0) say(`giving back ${this.#counted}`)
    for (const ending of this.#running.keys()) ending.abort(BROKEN_OFF)
    void this.#giveBack()
    setTimeout(leave, LAST_WAIT_MS, EXIT.failed)
  }

  #fail({ message }: CannotStart): void {
    if (this.#failure !== undefined) return
    this.#failure = new Failure(message)
    say(`the command cannot be started, so the worker stops and gives its ${this.#unit}s back`)
    void this.#giveBack().then(this.#onStopped)
  }

  /** The commands end first, so that none runs beside the next worker's. */
  async #giveBack(): Promise<void> {
    this.#isGivingBack = true
    void this.#worker!.stop()
    await Promise.allSettled(this.#running.values())
    await this.#worker!.stop(0)
  }
}
