/**
 * Tells the cluster what became of the jobs that a replicated AMQP queue has taken. The same part adds an outcome's
 * follow-ups, such as dead letters, to other queues.
 *
 * Outcomes with follow-ups keep their order, and so do all others. Each of the two kinds has one part under way at a
 * time (D53). They do not wait for each other, because a full disk may block follow-ups.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isRefused, type Term } from '../term.ts'
import { Part, type Source } from '../turns.ts'
import type { Ending } from './store.ts'

/** The follow-ups are sent if and only if the outcome counts. With `leased`, the job stays open and leased. */
export type Outcome = {
  n: number
  made: number
  lease: number
  ending: Ending | { how: 'leased' } | { how: 'dead'; error: string }
  followUps?: readonly Data[]
  /** About what the follow-ups take in the files. */
  bytes?: number
}

/** Gets null once the outcome is stored. */
export type OnOutcome = (error: Error | null) => void

export type FinishedQueue = {
  readonly term: Pick<Term, 'n' | 'turns'>
  readonly queue: string
  /** This part leaves in this turn, and only closes jobs. */
  onClosing(part: Part): void
  /** Called before the outcomes get their answers. */
  onAnswered(outcomes: readonly Outcome[], error: Error | null): void
}

/** The limit of the cluster is for the lines, whose length is only estimated here. */
export const REQUEST_BYTES = 0.9 * LIMITS.chainBytes

/** Outcomes that may wait are sent when no further one has come for this long. */
const QUIET_MS = 2

export class Outcomes {
  readonly #settling: Sequence
  readonly #forwarding: Sequence
  /** Set while all gathered outcomes without follow-ups may wait. */
  #quiet: NodeJS.Timeout | null = null

  constructor(queue: FinishedQueue) {
    this.#settling = new Sequence(queue, 'settling')
    this.#forwarding = new Sequence(queue, 'forwarding')
  }

  /** @param mayWait whether further outcomes are about to follow, which can share its commit */
  add(outcome: Outcome, then: OnOutcome, mayWait = false): void {
    const sequence = outcome.followUps?.length ? this.#forwarding : this.#settling
    sequence.add(outcome, then)
    if (!mayWait) {
      this.endWait()
      sequence.sendSoon()
    } else if (this.#quiet !== null) this.#quiet.refresh()
    else if (!sequence.isDue) this.#quiet = setTimeout(() => this.endWait(), QUIET_MS)
  }

  /** The same with a promise, which never rejects. */
  report(outcome: Outcome): Promise<Error | null> {
    return new Promise((resolve) => this.add(outcome, resolve))
  }

  endWait(): void {
    if (this.#quiet === null) return
    clearTimeout(this.#quiet)
    this.#quiet = null
    this.#settling.sendSoon()
  }
}

class Sequence implements Source {
  readonly kind: Source['kind']
  /** Whether outcomes are to be sent as soon as no part is under way. */
  isDue = false
  readonly #queue: FinishedQueue
  /** Both lists have one item for each outcome that has no answer yet. Those under way come first. */
  readonly #outcomes: Outcome[] = []
  readonly #thens: OnOutcome[] = []
  /** A part is all or nothing. So after a refusal it is halved, until only the outcomes that cause it are left. */
  readonly #halves: number[] = []
  #isBusy = false

  constructor(queue: FinishedQueue, kind: Source['kind']) {
    this.#queue = queue
    this.kind = kind
  }

  add(outcome: Outcome, then: OnOutcome): void {
    this.#outcomes.push(outcome)
    this.#thens.push(then)
  }

  sendSoon(): void {
    this.isDue = this.#outcomes.length > 0
    if (this.#isBusy || !this.isDue) return
    this.#isBusy = true
    this.#queue.term.turns.request(this)
  }

  nextPart(): Part {
    const { queue, term } = this.#queue
    const outcomes = this.#outcomes.slice(0, this.#halves.shift() ?? countThatFit(this.#outcomes))
    this.isDue = outcomes.length < this.#outcomes.length
    let bytes = 0
    let newestLease = 0
    let closesAll = this.kind === 'settling'
    for (let index = 0; index < outcomes.length; index++) {
      const outcome = outcomes[index]!
      bytes += outcome.bytes ?? 0
      newestLease = Math.max(newestLease, outcome.lease)
      closesAll &&= outcome.ending.how === 'done'
    }
    const data = { queue, made: outcomes[0]!.made, term: term.n, newest_lease: newestLease }
    const part = new Part('queue.finish', addFields(data, outcomes), bytes, (error) => this.#end(outcomes, error))
    part.isChecked = closesAll
    if (closesAll) this.#queue.onClosing(part)
    return part
  }

  #end(outcomes: readonly Outcome[], error: Error | null): void {
    const { length } = outcomes
    if (length > 1 && isRefused(error, 'too_large', 'unknown_channel', 'bad_request', 'lease_lost', 'expired'))
      this.#halves.unshift(length >> 1, length - (length >> 1))
    else {
      this.#outcomes.splice(0, length)
      this.#queue.onAnswered(outcomes, error)
      const thens = this.#thens.splice(0, length)
      for (let index = 0; index < length; index++) thens[index]!(error)
    }
    this.#isBusy = false
    if (this.isDue || this.#halves.length > 0) this.sendSoon()
  }
}

function countThatFit(outcomes: readonly Outcome[]): number {
  let count = 0
  let items = 0
  let bytes = 0
  for (; count < outcomes.length; count++) {
    const outcome = outcomes[count]!
    items += outcome.followUps?.length || 1
    bytes += outcome.bytes ?? 0
    if (count > 0 && (outcome.made !== outcomes[0]!.made || items > LIMITS.leaseJobs || bytes > REQUEST_BYTES)) break
  }
  return count
}

function addFields(data: Data, outcomes: readonly Outcome[]): Data {
  const append = (field: string, item: unknown): void => {
    if (data[field] === undefined) data[field] = [item]
    else (data[field] as unknown[]).push(item)
  }
  for (let index = 0; index < outcomes.length; index++) {
    const { n, ending, followUps } = outcomes[index]!
    if (ending.how === 'done') append('done', ending.result === undefined ? { n } : { n, result: ending.result })
    else if (ending.how === 'requeued') append('failed', { n, error: 'requeued', delay_ms: 0 })
    else if (ending.how === 'dead') append('failed', { n, error: ending.error, final: true })
    else append(ending.how === 'leased' ? 'held' : 'released', n)
    if (ending.how === 'requeued' && ending.isUncounted) append('uncounted', n)
    if (ending.how === 'requeued' && ending.goesToBack) append('to_back', n)
    if (ending.how === 'done' && ending.exhaustedBytes !== undefined)
      append('exhausted', { n, bytes: ending.exhaustedBytes })
    if (followUps !== undefined) for (const followUp of followUps) append('send', followUp)
  }
  return data
}
