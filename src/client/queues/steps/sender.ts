/**
 * Adds one parent's steps to one queue, in their order, with one request at a time. A request is all or nothing, so a
 * refused one is halved until the step at fault stands alone. If the queue is full, that step waits.
 */
import { type Bell, createBell, pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import { partsOf } from '../parts.ts'
import { BUSY_MS } from '../polling.ts'
import { isVague, numberOfChanged, readStored } from './changed.ts'
import type { Ask, Parent, Step } from './step.ts'

const PER_JOB_CODES: readonly string[] = ['bad_request', 'too_large', 'full', 'already_exists']
/** Each refusal is a line in the servers' files, so the pause between two tries grows up to this. */
const LONGEST_PAUSE_MS = 4000

export type SenderHost = {
  parent: Parent
  ask: Ask
  warn: Warn
  /** Whether a step is refused if an earlier attempt has stored it with another payload. */
  strictSteps: boolean
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  /** @param after the cursor for `step:wait`, or null if the steps have no links */
  onStored(steps: readonly Step[], after: number | null): void
  onRefused(step: Step, error: unknown): void
  onFull(): void
  /** Called when the cluster has no room for links. Unless it ends the attempt, further steps do without. */
  onNoLinks(refusal: Error): void
}

export class StepSender {
  /** Whether the next step waits for room in its queue. */
  isFull = false
  /** Ring it when a step of the queue has ended. */
  readonly room: Bell
  readonly #host: SenderHost
  readonly #queue: string
  readonly #unsent: Step[] = []
  #isSending = false
  #isLinked: boolean
  #most: number = LIMITS.leaseJobs
  #pauseMs = BUSY_MS

  constructor(queue: string, host: SenderHost) {
    this.#queue = queue
    this.#host = host
    this.#isLinked = host.parent.inherit !== null
    this.room = createBell(host.signal)
  }

  get isIdle(): boolean {
    return this.#unsent.length === 0
  }

  add(step: Step): void {
    this.#unsent.push(step)
    if (this.#isSending) return
    this.#isSending = true
    setImmediate(() => void this.#sendAll())
  }

  async #sendAll(): Promise<void> {
    while (!this.isIdle && !this.#host.signal.aborted) {
      const part = partsOf(this.#unsent.slice(0, this.#most))[0]!
      this.room.hush()
      try {
        await this.#send(part)
      } catch (error) {
        if (!this.#host.signal.aborted) await this.#handleRefusal(part, error)
      }
    }
    this.#isSending = false
  }

  async #send(part: readonly Step[]): Promise<void> {
    const { ask, parent, signal } = this.#host
    const to = this.#queue
    const { queue, n, lease, inherit } = parent
    const jobs = part.map(({ fields }) => fields)
    const reply = await (this.#isLinked
      ? ask('step:add', { queue, n, lease, inherit, to, jobs })
      : ask('enqueue', { channel: to, jobs }))
    for (const [index, number] of (reply.ns as number[]).entries()) part[index]!.n = number
    const stored = part.filter((step) => step.n > 0)
    const again = part.filter((step) => step.n === 0)
    for (const step of stored) step.fields = {}
    this.#unsent.splice(0, part.length, ...again)
    this.#most = Math.min(2 * this.#most, LIMITS.leaseJobs)
    this.#pauseMs = BUSY_MS
    this.isFull = false
    if (stored.length > 0) this.#host.onStored(stored, this.#isLinked ? (reply.after as number) : null)
    else await pause(BUSY_MS, signal)
  }

  async #handleRefusal(part: readonly Step[], error: unknown): Promise<void> {
    const { code = '', reason, description: why } = error instanceof CallError ? error : ({} as Partial<CallError>)
    const { parent, warn } = this.#host
    const about = { queue: parent.queue, n: parent.n, why }
    if (reason === 'too_many_steps') {
      this.#host.onNoLinks(error as Error)
      if (this.#host.signal.aborted) return
      warn('the further steps of a job get no link to it', about)
      this.#isLinked = false
    } else if (part.length > 1 && PER_JOB_CODES.includes(code)) this.#most = part.length >> 1
    else if (code === 'full') {
      this.#most = 1
      this.isFull = true
      this.#host.onFull()
      if ((await this.room.wait(this.#pauseMs)) || this.#pauseMs === LONGEST_PAUSE_MS) return
      this.#pauseMs = Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS)
      if (this.#pauseMs === LONGEST_PAUSE_MS) warn('a job waits, because the queue of its step is full', about)
    } else {
      this.isFull = false
      if (code === 'already_exists' && !this.#host.strictSteps && (await this.#useStored(part[0]!, why!))) return
      for (const step of this.#unsent.splice(0, part.length)) this.#host.onRefused(step, error)
    }
  }

  /**
   * Lets a step with a changed payload stand for the stored one. It is sent again with the stored payload, because only
   * the reply to that has its cursor. Failing that, its result is sought among all results of the parent.
   * @returns false if the refusal stands
   */
  async #useStored(step: Step, refusal: string): Promise<boolean> {
    const { ask, parent, signal, warn } = this.#host
    if (isVague(refusal)) return pause(BUSY_MS, signal).then(() => true)
    const n = numberOfChanged(refusal)
    if (n === 0) return false
    const stored = step.hasChanged ? null : await readStored(ask, step, n)
    if (signal.aborted) return true
    // This is no replay: a script has used one name twice, which its separate commands cannot know.
    if (stored?.lease === parent.lease) return false
    const about = { queue: parent.queue, n: parent.n, step: step.name, field: stored?.field ?? 'payload' }
    if (!step.hasChanged)
      warn('a replay has changed the payload of a step, and gets the result of the stored one', about)
    step.hasChanged = true
    this.#most = 1
    if (stored !== null) step.fields = { ...step.fields, payload: stored.payload }
    else {
      Object.assign(step, { n, fields: {} })
      this.#host.onStored(this.#unsent.splice(0, 1), 0)
    }
    return true
  }
}
