/**
 * Collects the *endings* of a running workflow's operations, and puts them into the cluster's order. The ending of a
 * run is in the reply to the request that stores it, while those of steps, sleeps and waits come from a long poll,
 * `step:wait`. So an ending may arrive before one with a lower number. It is then kept until no lower one can come:
 * all requests from before its arrival are answered, and the poll has come as far. The poll also brings the workflow's
 * cancellation, which nobody expects, but which leaves a gap in the numbers.
 */
import { pause } from '../../../platform/base/waiting.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { firstWhere } from '../../../protocol/search.ts'
import { CANCELLED_BY, type EndedSteps, readStepDedupe } from '../../../protocol/steps.ts'
import { isEarly, pauseAfter } from '../polling.ts'
import { endingOf, type Outcome } from './record.ts'
import type { Ending } from './replay.ts'
import type { Ask, Parent } from './step.ts'
import { keyOf } from './wait.ts'

export type EndingsHost = {
  parent: Parent
  ask: Ask
  signal: AbortSignal
  onChange(): void
  onFailure(error: unknown): void
}

/** A stored operation without an ending. */
type Open = { key: string } & Pick<Outcome, 'kind' | 'name' | 'queue' | 'n'>

/**
 * `id` is the job number of a step, or the key of another operation. `requests` says how many requests had been sent
 * when the ending arrived.
 */
type Arrival = { id: string | number; requests: number } & Pick<
  Outcome,
  'state' | 'end' | 'result' | 'error' | 'code' | 'details'
>

export class Endings {
  readonly #host: EndingsHost
  /** By the ids of their arrivals. */
  readonly #open = new Map<string | number, Open>()
  /** How many of `#open` are not runs, so that only the poll can report them. */
  #polledCount = 0
  /** Sorted by their numbers. */
  readonly #arrivals: Arrival[] = []
  /** All endings up to this number have been taken. */
  #taken: number
  /** All endings of steps, sleeps and waits up to this number have arrived. */
  #cursor: number
  /** The highest number that any reply has mentioned. */
  #newest: number
  #requests = 0
  /** The serial numbers of the unanswered requests, oldest first. */
  readonly #unanswered = new Set<number>()
  #isPolling = false
  #watchesAll = false

  /** @param ends the number up to which the caller has the endings */
  constructor(ends: number, host: EndingsHost) {
    this.#host = host
    this.#taken = ends
    this.#cursor = ends
    this.#newest = ends
  }

  /** The number up to which all endings are taken, or null if a later one is known to exist. */
  get caughtUpTo(): number | null {
    return this.#arrivals.length === 0 && this.#cursor >= this.#newest ? this.#cursor : null
  }

  /** Wraps each request that may end an operation. */
  async track<Reply>(request: Promise<Reply>): Promise<Reply> {
    const serial = this.#requests++
    this.#unanswered.add(serial)
    try {
      return await request
    } finally {
      this.#unanswered.delete(serial)
      this.#host.onChange()
    }
  }

  /** Begins to expect the ending of a stored step, sleep or wait. */
  expect(open: Open): void {
    const { n, queue } = this.#host.parent
    // The record has only as much of a step's name as its key shows, and its error must be the same in a replay.
    const name = open.kind === 'step' ? readStepDedupe(open.key, n, queue)?.name : open.name
    this.#open.set(open.n ?? open.key, { ...open, name })
    this.#polledCount++
  }

  /** @param ends the number of the workflow's newest ending, as a reply states it */
  noteNewest(ends: number): void {
    this.#newest = Math.max(this.#newest, ends)
  }

  addRun(key: string, { kind, name, ...outcome }: Outcome): void {
    this.#open.set(key, { key, kind, name })
    this.#arrive({ ...outcome, id: key })
  }

  /**
   * Removes the endings whose turn has come.
   * @throws the errors of `endingOf`
   */
  take(): Ending[] {
    const endings: Ending[] = []
    const [oldestRequest = this.#requests] = this.#unanswered
    let count = 0
    for (const { id, requests, ...outcome } of this.#arrivals) {
      // A step may have ended before the reply with its number has arrived.
      const open = this.#open.get(id)
      const isNext = open !== undefined && outcome.end === this.#taken + 1
      const isComplete = oldestRequest >= requests && this.#cursor >= outcome.end - 1
      if (!isNext && !isComplete) break
      count++
      this.#taken = outcome.end
      if (open === undefined) continue
      this.#open.delete(id)
      if (open.kind !== 'run') this.#polledCount--
      endings.push(endingOf(open.key, { ...open, ...outcome }))
    }
    this.#arrivals.splice(0, count)
    this.#cursor = Math.max(this.#cursor, this.#taken)
    return endings
  }

  /** Polls for as long as that can bring an ending. A workflow that is parked at once needs no poll. */
  watch(): void {
    if (this.#isPolling || !this.#needsPoll) return
    this.#isPolling = true
    this.#poll().catch(this.#host.onFailure)
  }

  /** Polls from now on, so that a cancellation is noticed even if only runs are open. */
  watchAll(): void {
    this.#watchesAll = true
    this.watch()
  }

  get #needsPoll(): boolean {
    const hasGap = this.#cursor < this.#newest && this.#unanswered.size === 0
    return this.#watchesAll || this.#polledCount > 0 || hasGap
  }

  async #poll(): Promise<void> {
    const { parent, ask, signal } = this.#host
    const { queue, n, lease } = parent
    for (let earlyAnswers = 0; this.#needsPoll && !signal.aborted;) {
      const sentAt = performance.now()
      const after = this.#cursor
      const waitMs = after < this.#newest ? undefined : LIMITS.waitMs
      const reply = await ask('step:wait', { queue, n, lease, after, wait_ms: waitMs, waits: true })
      // A `stale` answer is from a server that may be behind.
      if (reply.stale !== true) this.#handleReply(reply as EndedSteps)
      // An overloaded broker answers long polls at once. Growing pauses keep this loop from spinning then.
      earlyAnswers = this.#cursor === after && isEarly(sentAt) ? earlyAnswers + 1 : 0
      if (pauseAfter(earlyAnswers) > 0) await pause(pauseAfter(earlyAnswers), signal)
    }
    this.#isPolling = false
  }

  #handleReply({ ended, waits = [], after, ends = after }: EndedSteps): void {
    // A step whose last lease has run out has the number 0, until the servers have ended that lease.
    for (const { n, state, end = 0, result, error, details } of ended)
      if (end > this.#cursor) this.#arrive({ id: n, state, end, result, error, details })
    for (const wait of waits.filter(({ end }) => end > this.#cursor)) {
      const [key, { kind, name, state, end }] = [keyOf(wait), wait]
      if (kind === 'cancel' && name === CANCELLED_BY.request && !this.#open.has(key)) this.expect({ key, kind, name })
      this.#arrive({ id: key, state, end, result: wait.value })
    }
    this.#cursor = Math.max(this.#cursor, after)
    this.noteNewest(ends)
    this.#host.onChange()
  }

  #arrive(arrival: Omit<Arrival, 'requests'>): void {
    const at = firstWhere(this.#arrivals.length, (index) => this.#arrivals[index]!.end > arrival.end)
    this.#arrivals.splice(at, 0, { ...arrival, requests: this.#requests })
    this.noteNewest(arrival.end)
  }
}
