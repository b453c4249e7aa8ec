/** Waits for the ends of one parent's stored steps, with a bounded number of requests. */
import { endedBy, pause } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Deadlock, EndedStep, EndedSteps } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'
import { AwaitedJobs } from '../awaited.ts'
import { isEarly, pauseAfter } from '../polling.ts'
import { type Ask, FinalStepError, type Parent, type Step } from './step.ts'

/** After `after` has gone back, an answer may begin with steps that are not wanted. */
const LEAST_ASKED = 16
/** A deadlock counts when so many answers in a row have reported it, over at least so long. */
const DEADLOCK = { answers: 5, ms: 5000 }
/** On an older server, each step without a link needs a poll of its own. */
const MOST_POLLS = 100

export type ResultsHost = {
  parent: Parent
  ask: Ask
  signal: AbortSignal
  /** Whether the handler awaits any step. */
  isWaiting(): boolean
  onResult(step: Step, result: unknown): void
  onError(step: Step, error: unknown): void
  /** Called when the attempt cannot go on. */
  onFailure(error: unknown): void
}

export class StepResults {
  readonly #host: ResultsHost
  readonly #linked = new Map<number, Step>()
  #after = 0
  #poll: AbortController | null = null
  #deadlock: { lease: number; since: number; answers: number } | null = null
  readonly #unlinked: AwaitedJobs

  constructor(host: ResultsHost) {
    this.#host = host
    this.#unlinked = new AwaitedJobs(host.ask, MOST_POLLS)
  }

  /** @param after as `step:add` has returned it, or null for steps without links */
  add(steps: readonly Step[], after: number | null): void {
    if (after === null) {
      for (const step of steps) this.#awaitUnlinked(step)
      return
    }
    for (const step of steps) this.#linked.set(step.n, step)
    if (this.#poll !== null && after >= this.#after) return
    this.#after = after
    this.#poll?.abort()
    this.#poll = endedBy(this.#host.signal)
    const { signal } = this.#poll
    this.#pollLinked(signal).catch((error) => signal.aborted || this.#host.onFailure(error))
  }

  async #pollLinked(signal: AbortSignal): Promise<void> {
    const { queue, n, lease } = this.#host.parent
    for (let early = 0; this.#linked.size > 0; ) {
      const sentAt = performance.now()
      const after = this.#after
      const max = Math.min(Math.max(this.#linked.size, LEAST_ASKED), LIMITS.leaseJobs)
      const reply = await this.#host.ask('step:wait', { queue, n, lease, after, max, wait_ms: LIMITS.waitMs }, signal)
      signal.throwIfAborted()
      const { ended, deadlock, after: next } = reply as EndedSteps
      // An old state may show a step as dead that has been retried since.
      const isUsable = reply.stale !== true
      if (isUsable) this.#after = next
      for (const one of isUsable ? ended : []) {
        const step = this.#linked.get(one.n)
        if (this.#linked.delete(one.n)) this.#end(step!, one)
      }
      this.#watch(deadlock && isUsable && this.#host.isWaiting() ? deadlock : undefined)
      early = this.#after === after && isEarly(sentAt) ? early + 1 : 0
      if (pauseAfter(early) > 0) await pause(pauseAfter(early), signal)
      signal.throwIfAborted()
    }
    this.#poll!.abort()
    this.#poll = null
  }

  /** @throws {CallError} if the deadlock has lasted */
  #watch(found: Deadlock | undefined): void {
    const now = performance.now()
    if (found?.lease !== this.#deadlock?.lease)
      this.#deadlock = found === undefined ? null : { lease: found.lease, since: now, answers: 0 }
    if (found === undefined || this.#deadlock === null) return
    if (++this.#deadlock.answers >= DEADLOCK.answers && now - this.#deadlock.since >= DEADLOCK.ms)
      throw errorOfDeadlock(this.#host.parent, found)
  }

  #awaitUnlinked(step: Step): void {
    const { signal, onError } = this.#host
    this.#unlinked.endOf(step.queue, step.n, signal).then(
      (ended) => this.#end(step, ended),
      (error) => signal.aborted || onError(step, error.code === 'expired' ? step.errorOf({ state: 'erased' }) : error),
    )
  }

  #end(step: Step, ended: EndedStep): void {
    if (ended.state === 'done') this.#host.onResult(step, ended.result)
    else this.#host.onError(step, step.errorOf(ended))
  }
}

const NEEDS: Readonly<Record<Deadlock['needs'], string>> = {
  place:
    'for a place, and jobs that wait have all places of that queue; raise its concurrency or perKey, or use another queue',
  key: 'behind it with the same key; give the step another key',
  order: 'behind it in a serial queue; use another queue',
}

/** A parent that fails gives up its slot, but keeps its key and its position in a serial queue. */
function errorOfDeadlock({ queue, n }: Parent, { step, needs, queues }: Deadlock): CallError {
  const path = [...queues, queue].map(quote).join(' → ')
  const description = `job ${n} waits for job ${step} through the queues ${path}, but that waits ${NEEDS[needs]}`
  return needs === 'place' ? new CallError('deadlock', description, false) : new FinalStepError('deadlock', description)
}
