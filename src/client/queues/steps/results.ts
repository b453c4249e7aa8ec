/**
 * Learns from the cluster when the *steps* (other jobs) and *waits* (sleeps and signals) of one workflow job have
 * ended. The cluster numbers these endings 1, 2, 3 … for each such *parent* job. One long poll, `step:wait`, reads the
 * endings after a cursor, however many steps there are. It also reports deadlocks, in which a step waits for something
 * that its parent occupies.
 *
 * That poll covers only steps that the cluster has *linked* to their parent. An old or overloaded cluster makes no
 * links, and such steps are awaited like ordinary jobs.
 *
 * A step or wait is *open* until its ending is known here. The class is *caught up* when its cursor has reached the
 * parent's newest ending. The worker needs to know that before it *parks* the job, which frees the job's slot. A
 * *replay* is a later run of the handler, which begins the same steps and waits again, and gets their stored outcomes.
 */
import { endedBy, pause } from '../../../platform/base/waiting.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { Deadlock, EndedStep, EndedSteps, EndedWait } from '../../../protocol/steps.ts'
import { CallError } from '../../error.ts'
import { AwaitedJobs } from '../awaited.ts'
import { isEarly, pauseAfter } from '../polling.ts'
import { type Ask, type Awaitable, type Ending, errorOfStep, FinalStepError, type Parent, type Step } from './step.ts'
import { keyOf, type Wait, WaitTimeout } from './wait.ts'

/**
 * A poll asks for at least this many endings, because a cursor that was moved back first yields known endings again.
 */
const MIN_ENDINGS_PER_POLL = 16
/** A poll asks for this many if only waits are open. Endings that are read in advance save a replay many requests. */
const WAIT_ENDINGS_PER_POLL = 100
/** The delay before the first poll, if the cursor is caught up. Most jobs are parked within it, and need no poll. */
const POLL_DELAY_MS = 20
/** A deadlock fails the attempt when this many consecutive answers have reported it, over at least this time. */
const DEADLOCK = { answers: 5, ms: 5000 }
/** The limit for the polls for unlinked steps. On an older server, each of those needs a poll of its own. */
const MAX_UNLINKED_POLLS = 100

export type ResultsHost = {
  parent: Parent
  ask: Ask
  signal: AbortSignal
  /** Whether the handler awaits any step or wait. */
  isWaiting(): boolean
  /** Whether the cluster supports waits, and so numbers the endings. */
  hasWaits: boolean
  /** Whether the job may be parked, or must run alone. If so, polls return at once while the cursor is behind. */
  mustCatchUp(): boolean
  onEnd(item: Awaitable, ending: Ending): void
  /** Called when the cursor has moved, or has caught up. */
  onProgress(): void
  /** Called when the attempt cannot go on. */
  onFailure(error: unknown): void
}

export class StepResults {
  readonly #host: ResultsHost
  /** The open linked steps, by their job numbers. */
  readonly #linked = new Map<number, Step>()
  readonly #waits = new Map<string, Wait>()
  /** The endings of waits that have been read before the handler has begun those waits in this attempt. */
  readonly #unclaimed = new Map<string, EndedWait>()
  /** The cursor. No step or wait that is still awaited here has an ending with a number up to this one. */
  #after = 0
  #isCaughtUp = false
  #openUnlinked = 0
  #poll: AbortController | null = null
  #deadlock: { lease: number; since: number; answers: number } | null = null
  readonly #unlinked: AwaitedJobs

  constructor(host: ResultsHost) {
    this.#host = host
    this.#unlinked = new AwaitedJobs(host.ask, MAX_UNLINKED_POLLS)
  }

  get after(): number {
    return this.#after
  }

  /** Whether all awaited steps and waits were still open at the last answer. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp || this.#openCount === 0
  }

  get hasUnlinked(): boolean {
    return this.#openUnlinked > 0
  }

  get #openCount(): number {
    return this.#linked.size + this.#waits.size
  }

  /** Whether no awaited step or wait can still be reported with an ending before this number. */
  hasReportedBefore(end: number): boolean {
    return this.#after >= end - 1 || this.#openCount === 0
  }

  /**
   * Ends a wait if its ending has been read already.
   * @returns whether the wait has ended
   */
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

  /**
   * Begins to await stored waits.
   * @param after a cursor before their endings
   * @param ends the number of the job's newest ending
   */
  addWaits(waits: readonly Wait[], after: number, ends: number): void {
    const open = waits.filter((wait) => wait.ending === null && !this.claim(wait))
    for (const wait of open) this.#waits.set(keyOf(wait), wait)
    if (open.length > 0) this.#readFrom(after, ends)
  }

  /**
   * Begins to await stored steps.
   * @param after a cursor before their endings, or null if they are not linked
   */
  add(steps: readonly Step[], after: number | null): void {
    if (after === null) {
      for (const step of steps) this.#awaitUnlinked(step)
      return
    }
    for (const step of steps) this.#linked.set(step.n, step)
    this.#readFrom(after)
  }

  /**
   * Makes sure that a poll reads all endings after this cursor. A poll that is further ahead is restarted.
   * @param ends the number of the job's newest ending, if the caller knows it
   */
  #readFrom(after: number, ends = Number.POSITIVE_INFINITY): void {
    const isCovered = this.#poll !== null && after >= this.#after
    if (!isCovered) this.#after = after
    // Without `ends`, the cursor stays caught up only if the new steps begin exactly at the running poll's cursor.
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
    for (let earlyAnswers = 0; this.#openCount > 0;) {
      const sentAt = performance.now()
      const after = this.#after
      const max = Math.min(
        Math.max(this.#openCount, this.#linked.size > 0 ? MIN_ENDINGS_PER_POLL : WAIT_ENDINGS_PER_POLL),
        LIMITS.leaseJobs,
      )
      const waitMs = this.#isCaughtUp || !this.#host.mustCatchUp() ? LIMITS.waitMs : undefined
      const fields = { queue, n, lease, after, max, wait_ms: waitMs, ...(hasWaits && { waits: true }) }
      const reply = await ask('step:wait', fields, signal)
      signal.throwIfAborted()
      const { deadlock } = reply as EndedSteps
      // A `stale` answer is from a server that may be behind, and may report a retried step as dead.
      const isUsable = reply.stale !== true
      if (isUsable) this.#handleReply(reply as EndedSteps)
      // A handler that does not await its steps can still end, and so free what those steps need.
      this.#trackDeadlock(deadlock && isUsable && this.#host.isWaiting() ? deadlock : undefined)
      // An overloaded broker answers long polls at once. Growing pauses keep this loop from spinning then.
      earlyAnswers = this.#after === after && isEarly(sentAt) ? earlyAnswers + 1 : 0
      if (pauseAfter(earlyAnswers) > 0) await pause(pauseAfter(earlyAnswers), signal)
      signal.throwIfAborted()
    }
    this.#poll!.abort()
    this.#poll = null
  }

  #handleReply({ ended, waits = [], after, ends }: EndedSteps): void {
    const hasMoved = after !== this.#after
    const wasCaughtUp = this.#isCaughtUp
    this.#after = after
    // Without `ends`, only an answer that does not move the cursor shows that nothing is left to read.
    this.#isCaughtUp = ends === undefined ? !hasMoved : after >= ends
    for (const item of ended) {
      const step = this.#linked.get(item.n)
      if (this.#linked.delete(item.n)) this.#endStep(step!, item)
    }
    for (const item of waits) {
      this.#unclaimed.set(keyOf(item), item)
      const wait = this.#waits.get(keyOf(item))
      if (wait !== undefined) this.claim(wait)
    }
    if (hasMoved || !wasCaughtUp) this.#host.onProgress()
  }

  /**
   * Counts the consecutive reports of one deadlock. Its `lease` changes when one of the waiting jobs has moved, and the
   * count then begins again.
   * @throws {CallError} if it has lasted long enough
   */
  #trackDeadlock(found: Deadlock | undefined): void {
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
        (ended) => this.#endStep(step, ended),
        (refusal) => {
          if (signal.aborted) return
          onEnd(step, { end: 0, error: refusal.code === 'expired' ? errorOfStep(step, { state: 'erased' }) : refusal })
        },
      )
  }

  #endStep(step: Step, ended: EndedStep): void {
    const { end = 0, state, result } = ended
    this.#host.onEnd(step, state === 'done' ? { end, result } : { end, error: errorOfStep(step, ended) })
  }
}

const DEADLOCK_ADVICE: Readonly<Record<Deadlock['needs'], string>> = {
  place:
    'for a place, and jobs that wait have all places of that queue; raise its concurrency or perKey, or use another queue',
  key: 'behind it with the same key; give the step another key',
  order: 'behind it in a serial queue; use another queue',
}

/**
 * A failed attempt frees the parent's slot, so a deadlock over a slot (`place`) allows a retry. The parent keeps its
 * key and its position in a serial queue, so the other deadlocks are final.
 */
function errorOfDeadlock({ queue, n }: Parent, { step, needs, queues }: Deadlock): CallError {
  const path = [...queues, queue].map(quote).join(' → ')
  const description = `job ${n} waits for job ${step} through the queues ${path}, but that waits ${DEADLOCK_ADVICE[needs]}`
  return needs === 'place' ? new CallError('deadlock', description, false) : new FinalStepError('deadlock', description)
}
