/** The commands of one worker of `work` or `serve`, and how that worker stops. */

import { RELEASE_JOB } from '../../client/queues/job.ts'
import { aborted, onAbort } from '../../platform/base/waiting.ts'
import { EXIT, Failure, misuse } from '../failure.ts'
import { say } from '../terminal/output.ts'
import { beforeLeaving, leave, surviveHangUp } from '../terminal/signals.ts'
import type { Output } from './output.ts'
import { whyUnusable } from './program.ts'
import { CannotStart, type ChildOptions, runChild } from './run.ts'
import { stepPhasesIn } from './step-processes.ts'

type Stoppable = { stop(graceMs?: number): Promise<void>; done?: Promise<void> }

const BROKEN_OFF = new Error('the worker was stopped')
/** A command of another user, or one that hangs in the kernel, may outlast SIGKILL. */
const LAST_WAIT_MS = 15_000
/** How often a stopping worker looks for commands that wait for a step. */
const PARENTS_MS = 1000

export class Runner {
  readonly #command: readonly string[]
  readonly #unit: string
  readonly #running = new Map<AbortController, Promise<unknown>>()
  readonly #pids = new Map<AbortController, number>()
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
      const onStart = (pid: number): void => {
        this.#pids.set(ending, pid)
        options.onStart?.(pid)
      }
      const running = runChild(this.#command, json, { ...options, onStart, signal: ending.signal })
      this.#running.set(ending, running)
      try {
        return await running
      } catch (error) {
        if (ending.signal.reason === RELEASE_JOB) throw RELEASE_JOB
        if (error instanceof CannotStart) this.#fail(error)
        else if (ending.signal.reason !== BROKEN_OFF) throw error
      } finally {
        forget()
        this.#running.delete(ending)
        this.#pids.delete(ending)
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
    if (this.#unit === 'job') setInterval(() => this.#giveBackParents(), PARENTS_MS).unref()
    await this.#worker!.stop()
    await Promise.allSettled(this.#running.values())
  }

  /** The workers of their steps may be stopping too. The next attempt finds the same steps. */
  #giveBackParents(): void {
    for (const [ending, pid] of this.#pids)
      void stepPhasesIn(pid).then((phases) => {
        if (ending.signal.aborted || !this.#pids.has(ending) || phases.every((phase) => phase === 'starting')) return
        say('giving back a job that waits for a step')
        ending.abort(RELEASE_JOB)
      })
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
