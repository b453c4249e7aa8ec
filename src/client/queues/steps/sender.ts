/**
 * Stores the *steps* of a workflow: the jobs that a handler of a *parent* job adds and awaits. One sender serves one
 * attempt and one target queue, and sends the steps in their order, with one request at a time. The servers accept or
 * refuse a request as a whole, so a refused one is halved until the step at fault is alone. If the target queue is
 * full, that step waits and is tried again.
 *
 * Steps are normally added with `step:add`, which *links* them to their parent. The cluster then keeps their results
 * for that parent, and reports their *endings* in one list, which `step:wait` reads from a cursor. If the cluster is
 * too old or has no capacity for links, the steps are added as ordinary jobs.
 */
import { type Bell, createBell, pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { CallError } from '../../error.ts'
import type { Warn } from '../../warnings.ts'
import { partsOf } from '../parts.ts'
import { RETRY_PAUSE_MS } from '../polling.ts'
import { changedStepNumber, isVague, readStored } from './changed.ts'
import type { Ask, Parent, Step } from './step.ts'

/** These refusals may be caused by only some steps of a request. */
const PER_JOB_CODES: readonly string[] = ['bad_request', 'too_large', 'full', 'already_exists']
/** The servers store each refusal, so the pause between two tries on a full queue doubles, up to this. */
const MAX_PAUSE_MS = 4000

export type SenderHost = {
  parent: Parent
  ask: Ask
  warn: Warn
  /** Whether a step is refused if an earlier attempt has stored it with another payload. */
  strictSteps: boolean
  /** Aborted when the attempt has ended. */
  signal: AbortSignal
  /** @param after the cursor from which `step:wait` reports their endings, or null if the steps are not linked */
  onStored(steps: readonly Step[], after: number | null): void
  onRefused(step: Step, error: unknown): void
  onFull(): void
  /** Called when the cluster has no capacity for links. Unless it ends the attempt, further steps are sent unlinked. */
  onNoLinks(refusal: Error): void
}

export class StepSender {
  /** Whether the next step waits because its queue is full. */
  isFull = false
  /** Ring this when a step in the queue has ended, so that a waiting step is tried again at once. */
  readonly capacityFreed: Bell
  readonly #host: SenderHost
  readonly #queue: string
  readonly #unsent: Step[] = []
  #isSending = false
  #isLinked: boolean
  /** The most steps in the next request. It is halved after a refusal, and doubled after a success. */
  #batchSize: number = LIMITS.leaseJobs
  #pauseMs = RETRY_PAUSE_MS

  constructor(queue: string, host: SenderHost) {
    this.#queue = queue
    this.#host = host
    // `inherit` is null if the cluster is too old for links.
    this.#isLinked = host.parent.inherit !== null
    this.capacityFreed = createBell(host.signal)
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
      // `part` is as many of the next steps as fit into one request. `hush` resets the bell for this try.
      const part = partsOf(this.#unsent.slice(0, this.#batchSize))[0]!
      this.capacityFreed.hush()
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
    // The number 0 means that the servers have not stored that step, and want it again.
    const stored = part.filter((step) => step.n > 0)
    const toResend = part.filter((step) => step.n === 0)
    // A stored step is not sent again, so its payload can be freed.
    for (const step of stored) step.fields = {}
    this.#unsent.splice(0, part.length, ...toResend)
    this.#batchSize = Math.min(2 * this.#batchSize, LIMITS.leaseJobs)
    this.#pauseMs = RETRY_PAUSE_MS
    this.isFull = false
    if (stored.length > 0) this.#host.onStored(stored, this.#isLinked ? (reply.after as number) : null)
    else await pause(RETRY_PAUSE_MS, signal)
  }

  /**
   * Prepares the next try, or gives up. The cases are, in order:
   * 1. The cluster has no capacity for links, so the steps are sent unlinked.
   * 2. Only some steps may be at fault, so the request is halved.
   * 3. The queue is full, so the step waits.
   * 4. The refusal is final, unless only the step's payload has changed (`already_exists`).
   */
  async #handleRefusal(part: readonly Step[], error: unknown): Promise<void> {
    const { code = '', reason, description: why } = error instanceof CallError ? error : ({} as Partial<CallError>)
    const { parent, warn } = this.#host
    const logFields = { queue: parent.queue, n: parent.n, why }
    if (reason === 'too_many_steps') {
      this.#host.onNoLinks(error as Error)
      if (this.#host.signal.aborted) return
      warn('the further steps of a job get no link to it', logFields)
      this.#isLinked = false
    } else if (part.length > 1 && PER_JOB_CODES.includes(code)) this.#batchSize = part.length >> 1
    else if (code === 'full') {
      this.#batchSize = 1
      this.isFull = true
      this.#host.onFull()
      if ((await this.capacityFreed.wait(this.#pauseMs)) || this.#pauseMs === MAX_PAUSE_MS) return
      this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS)
      if (this.#pauseMs === MAX_PAUSE_MS) warn('a job waits, because the queue of its step is full', logFields)
    } else {
      this.isFull = false
      if (code === 'already_exists' && !this.#host.strictSteps && (await this.#useStored(part[0]!, why!))) return
      for (const step of this.#unsent.splice(0, part.length)) this.#host.onRefused(step, error)
    }
  }

  /**
   * Handles a step whose payload differs from the payload that an earlier attempt has stored, by using the stored step.
   * The step is sent again with the stored payload, because only an accepted request returns the cursor for its ending.
   * If the stored payload cannot be read, the step is awaited from cursor 0.
   * @returns false if the step remains refused
   */
  async #useStored(step: Step, refusal: string): Promise<boolean> {
    const { ask, parent, signal, warn } = this.#host
    // The answer to a repeated request may not say whether the payload or the queue differs. A new request finds out.
    if (isVague(refusal)) return pause(RETRY_PAUSE_MS, signal).then(() => true)
    const n = changedStepNumber(refusal)
    // More than the payload differs, so the stored step cannot stand in for this step.
    if (n === 0) return false
    const stored = step.hasChanged ? null : await readStored(ask, step, n)
    if (signal.aborted) return true
    // This same attempt has stored the step. So a script has used one name twice, in separate `compasso step` commands.
    if (stored?.lease === parent.lease) return false
    const logFields = { queue: parent.queue, n: parent.n, step: step.name, field: stored?.field ?? 'payload' }
    if (!step.hasChanged)
      warn('a replay has changed the payload of a step, and gets the result of the stored one', logFields)
    step.hasChanged = true
    this.#batchSize = 1
    if (stored !== null) step.fields = { ...step.fields, payload: stored.payload }
    else {
      Object.assign(step, { n, fields: {} })
      this.#host.onStored(this.#unsent.splice(0, 1), 0)
    }
    return true
  }
}
