/** Waits for the ends of one parent's stored steps and waits, with a bounded number of requests. */
import { endedBy, pause } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Deadlock, EndedStep, EndedSteps, EndedWait } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'
import { AwaitedJobs } from '../awaited.ts'
import { isEarly, pauseAfter } from '../polling.ts'
import { type Ask, type Awaitable, type Ending, FinalStepError, type Parent, type Step } from './step.ts'
import { keyOf, type Wait, WaitTimeout } from './wait.ts'

/** After `after` has gone back, an answer may begin with steps that are not wanted. */
const LEAST_ASKED = 16
/** The ends of waits are kept for later calls, so a replay reads many at a time. */
const WAITS_ASKED = 100
/** Most jobs are parked within this time after they have stored a wait, and so need no poll. */
const POLL_DELAY_MS = 20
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
  /** Whether the cluster knows waits, and numbers the ends. */
  hasWaits: boolean
  /** Whether `isCaughtUp` is worth a request that does not wait. */
  mustCatchUp(): boolean
  onEnd(one: Awaitable, ending: Ending): void
  /** Called when the cursor has moved, or has caught up. */
  onProgress(): void
  /** Called when the attempt cannot go on. */
  onFailure(error: unknown): void
}

export class StepResults {
  readonly #host: ResultsHost
  readonly #linked = new Map<number, Step>()
  readonly #waits = new Map<string, Wait>()
  /** The ends of waits that the handler has not asked for yet. */
  readonly #unclaimed = new Map<string, EndedWait>()
  /** Nothing in `#linked` or `#waits` has an end up to this cursor. */
  #after = 0
  #isCaughtUp = false
  #openUnlinked = 0
  #poll: AbortController | null = null
  #deadlock: { lease: number; since: number; answers: number } | null = null
  readonly #unlinked: AwaitedJobs

  constructor(host: ResultsHost) {
    this.#host = host
    this.#unlinked = new AwaitedJobs(host.ask, MOST_POLLS)
  }

  get after(): number {
    return this.#after
  }

  /** Whether all that it waits for was still open at the last answer. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp || this.#open === 0
  }

  get hasUnlinked(): boolean {
    return this.#openUnlinked > 0
  }

  get #open(): number {
    return this.#linked.size + this.#waits.size
  }

  hasReportedBefore(end: number): boolean {
    return this.#after >= end - 1 || this.#open === 0
  }

  /** Ends a wait whose end has been read already. @returns false if it has not */
  claim(wait: Wait): boolean {
    const key = keyOf(wait)
    const ended = this.#unclaimed.get(key)
    if (ended === undefined) return false
    this.#unclaimed.delete(key)
    this.#waits.delete(key)
    const { end, state, value = null } = ended
    if (wait.kind === 'sleep') this.#host.onEnd(wait, { end, result: undefined })
    else if (state === 'done') this.#host.onEnd(wait, { end, result: value })
    else this.#host.onEnd(wait, { end, error: new WaitTimeout(wait.name, end) })
    return true
  }

  /** @param after a cursor before the ends of these waits  @param ends the job's newest end */
  addWaits(waits: readonly Wait[], after: number, ends: number): void {
    const open = waits.filter((wait) => wait.ending === null && !this.claim(wait))
    for (const wait of open) this.#waits.set(keyOf(wait), wait)
    if (open.length > 0) this.#readFrom(after, ends)
  }

  /** @param after as `step:add` has returned it, or null for steps without links */
  add(steps: readonly Step[], after: number | null): void {
    if (after === null) {
      for (const step of steps) this.#awaitUnlinked(step)
      return
    }
    for (const step of steps) this.#linked.set(step.n, step)
    this.#readFrom(after)
  }

  #readFrom(after: number, ends = Number.POSITIVE_INFINITY): void {
    const isCovered = this.#poll !== null && after >= this.#after
    if (!isCovered) this.#after = after
    const staysCaughtUp = this.#isCaughtUp && isCovered && after === this.#after
    this.#isCaughtUp = Number.isFinite(ends) ? this.#after >= ends : staysCaughtUp
    if (isCovered) return
    this.#poll?.abort()
    this.#poll = endedBy(this.#host.signal)
    const { signal } = this.#poll
    this.#pollLinked(signal).catch((error) => signal.aborted || this.#host.onFailure(error))
  }

  async #pollLinked(signal: AbortSignal): Promise<void> {
    const { parent, hasWaits, ask } = this.#host
    const { queue, n, lease } = parent
    if (this.#isCaughtUp) await pause(POLL_DELAY_MS, signal)
    signal.throwIfAborted()
    for (let early = 0; this.#open > 0; ) {
      const sentAt = performance.now()
      const after = this.#after
      const max = Math.min(Math.max(this.#open, this.#linked.size > 0 ? LEAST_ASKED : WAITS_ASKED), LIMITS.leaseJobs)
      const waitMs = this.#isCaughtUp || !this.#host.mustCatchUp() ? LIMITS.waitMs : undefined
      const fields = { queue, n, lease, after, max, wait_ms: waitMs, ...(hasWaits && { waits: true }) }
      const reply = await ask('step:wait', fields, signal)
      signal.throwIfAborted()
      const { deadlock } = reply as EndedSteps
      // An old state may show a step as dead that has been retried since.
      const isUsable = reply.stale !== true
      if (isUsable) this.#hear(reply as EndedSteps)
      this.#watch(deadlock && isUsable && this.#host.isWaiting() ? deadlock : undefined)
      early = this.#after === after && isEarly(sentAt) ? early + 1 : 0
      if (pauseAfter(early) > 0) await pause(pauseAfter(early), signal)
      signal.throwIfAborted()
    }
    this.#poll!.abort()
    this.#poll = null
  }

  #hear({ ended, waits = [], after, ends }: EndedSteps): void {
    const hasMoved = after !== this.#after
    const wasCaughtUp = this.#isCaughtUp
    this.#after = after
    this.#isCaughtUp = ends === undefined ? !hasMoved : after >= ends
    for (const one of ended) {
      const step = this.#linked.get(one.n)
      if (this.#linked.delete(one.n)) this.#end(step!, one)
    }
    for (const one of waits) {
      this.#unclaimed.set(keyOf(one), one)
      const wait = this.#waits.get(keyOf(one))
      if (wait !== undefined) this.claim(wait)
    }
    if (hasMoved || !wasCaughtUp) this.#host.onProgress()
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
    const { signal, onEnd } = this.#host
    this.#openUnlinked++
    this.#unlinked
      .endOf(step.queue, step.n, signal)
      .finally(() => this.#openUnlinked--)
      .then(
        (ended) => this.#end(step, ended),
        (refusal) => {
          if (signal.aborted) return
          onEnd(step, { end: 0, error: refusal.code === 'expired' ? step.errorOf({ state: 'erased' }) : refusal })
        },
      )
  }

  #end(step: Step, ended: EndedStep): void {
    const { end = 0, state, result } = ended
    this.#host.onEnd(step, state === 'done' ? { end, result } : { end, error: step.errorOf(ended) })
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
