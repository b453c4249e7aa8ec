/**
 * Tells the cluster what became of the jobs that a replicated AMQP queue has taken. The outcomes of one tick of the
 * event loop share few `queue.finish` requests. The same request adds an outcome's follow-ups, such as dead letters, to
 * other queues.
 */
import { setImmediate as tick } from 'node:timers/promises'
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isRefused } from '../term.ts'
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
  /** The finisher sets this if the outcome does not count. */
  error?: unknown
}

/** The limit of the cluster is for the lines, whose length is only estimated here. */
export const REQUEST_BYTES = 0.9 * LIMITS.chainBytes

/** Outcomes that may wait are sent when no further one has come for this long. */
const QUIET_MS = 2

type Finish = (made: number, fields: Data, bytes: number, newestLease: number) => Promise<unknown>

export class Finisher {
  readonly #finish: Finish
  readonly #onAnswered: (outcomes: readonly Outcome[]) => void
  #gathered: Outcome[] = []
  #sent: Promise<void> | null = null
  /** Set while all gathered outcomes may wait. */
  #wait: { timer: NodeJS.Timeout; end(): void } | null = null
  /** The last request with follow-ups. The next one waits for it, so that forwarded messages keep their order. */
  #lastFollowUps: Promise<void> = Promise.resolve()
  /** The same for requeues that change a delivery order. They do not wait for follow-ups, which a full disk blocks. */
  #lastReturns: Promise<void> = Promise.resolve()

  constructor(finish: Finish, onAnswered: (outcomes: readonly Outcome[]) => void) {
    this.#finish = finish
    this.#onAnswered = onAnswered
  }

  /**
   * Resolves when the outcome is stored or refused. The outcomes of one tick share their promise.
   * @param mayWait whether further outcomes are about to follow, which can share its commit
   */
  add(outcome: Outcome, mayWait = false): Promise<void> {
    this.#gathered.push(outcome)
    if (mayWait) this.#wait?.timer.refresh()
    else this.endWait()
    this.#sent ??= this.#sendGathered(mayWait)
    return this.#sent
  }

  endWait(): void {
    clearTimeout(this.#wait?.timer)
    this.#wait?.end()
    this.#wait = null
  }

  async #sendGathered(mayWait: boolean): Promise<void> {
    if (mayWait)
      await new Promise<void>((end) => {
        this.#wait = { timer: setTimeout(() => this.endWait(), QUIET_MS), end }
      })
    await tick()
    const gathered = this.#gathered.splice(0)
    this.#sent = null
    const sends = partsOf(gathered).map((part) => {
      if (!part.some(({ followUps }) => followUps?.length)) return this.#sendAfterReturns(part)
      this.#lastFollowUps = this.#lastFollowUps.then(() => this.#send(part))
      return this.#lastFollowUps
    })
    await Promise.all(sends)
    this.#onAnswered(gathered)
  }

  #sendAfterReturns(outcomes: readonly Outcome[]): Promise<void> {
    const changesDeliveryOrder = outcomes.some(({ ending }) => 'goesToBack' in ending)
    if (!changesDeliveryOrder) return this.#send(outcomes)
    this.#lastReturns = this.#lastReturns.then(() => this.#send(outcomes))
    return this.#lastReturns
  }

  /** A request is all or nothing. So after a refusal it is halved, until only the outcomes that cause it are left. */
  async #send(outcomes: readonly Outcome[]): Promise<void> {
    try {
      await this.#finish(
        outcomes[0]!.made,
        fieldsOf(outcomes),
        outcomes.reduce((sum, { bytes = 0 }) => sum + bytes, 0),
        outcomes.reduce((newest, { lease }) => Math.max(newest, lease), 0),
      )
    } catch (error) {
      const half = outcomes.length >> 1
      if (half > 0 && isRefused(error, 'too_large', 'unknown_channel', 'bad_request', 'lease_lost', 'expired')) {
        await this.#send(outcomes.slice(0, half))
        await this.#send(outcomes.slice(half))
      } else for (const outcome of outcomes) outcome.error = error
    }
  }
}

function partsOf(outcomes: readonly Outcome[]): Outcome[][] {
  const parts: Outcome[][] = []
  let count = 0
  let bytes = 0
  for (const outcome of outcomes) {
    const part = parts.at(-1)
    const ownCount = outcome.followUps?.length || 1
    const ownBytes = outcome.bytes ?? 0
    count += ownCount
    bytes += ownBytes
    if (part?.[0]?.made === outcome.made && count <= LIMITS.leaseJobs && bytes <= REQUEST_BYTES) part.push(outcome)
    else {
      parts.push([outcome])
      count = ownCount
      bytes = ownBytes
    }
  }
  return parts
}

function fieldsOf(outcomes: readonly Outcome[]): Data {
  const done: Data[] = []
  const failed: Data[] = []
  const send: Data[] = []
  const released: number[] = []
  const stillLeased: number[] = []
  const uncounted: number[] = []
  const toBack: number[] = []
  const exhausted: Data[] = []
  for (const { n, ending, followUps } of outcomes) {
    if (ending.how === 'done') done.push(ending.result === undefined ? { n } : { n, result: ending.result })
    else if (ending.how === 'requeued') failed.push({ n, error: 'requeued', delay_ms: 0 })
    else if (ending.how === 'dead') failed.push({ n, error: ending.error, final: true })
    else (ending.how === 'leased' ? stillLeased : released).push(n)
    if (ending.how === 'requeued' && ending.isUncounted) uncounted.push(n)
    if (ending.how === 'requeued' && ending.goesToBack) toBack.push(n)
    if (ending.how === 'done' && ending.exhaustedBytes !== undefined)
      exhausted.push({ n, bytes: ending.exhaustedBytes })
    if (followUps !== undefined) send.push(...followUps)
  }
  const fields: Data = { done, failed, released, send }
  if (stillLeased.length > 0) fields.held = stillLeased
  if (uncounted.length > 0) fields.uncounted = uncounted
  if (toBack.length > 0) fields.to_back = toBack
  if (exhausted.length > 0) fields.exhausted = exhausted
  return fields
}
