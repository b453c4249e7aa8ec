/** Reports the outcomes of one turn of the event loop in one `queue.finish`, together with their dead letters. */
import { setImmediate as turn } from 'node:timers/promises'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { isRefused } from '../term.ts'
import type { Ending } from './store.ts'

/** A job that is sent if and only if the outcome counts. `instead` sends it by itself. */
export type FollowUp = { job: Data; onSent(): void; instead(): Promise<unknown> }
export type Outcome = { n: number; ending: Ending; followUps: readonly FollowUp[] }

export class Finisher {
  readonly #finish: (fields: Data) => Promise<unknown>
  readonly #onError: (error: unknown) => void
  readonly #onEnded: (count: number) => void
  #gathered: Outcome[] = []
  #sent: Promise<void> | null = null

  /** @param onEnded called when so many outcomes are stored or refused */
  constructor(
    finish: (fields: Data) => Promise<unknown>,
    onError: (error: unknown) => void,
    onEnded: (count: number) => void,
  ) {
    this.#finish = finish
    this.#onError = onError
    this.#onEnded = onEnded
  }

  /** Resolves when the outcome is stored or refused. */
  add(outcome: Outcome): Promise<void> {
    this.#gathered.push(outcome)
    this.#sent ??= this.#sendGathered()
    return this.#sent
  }

  async #sendGathered(): Promise<void> {
    await turn()
    const [all, sends] = [this.#gathered.splice(0), [] as Promise<void>[]]
    const { length } = all
    this.#sent = null
    while (all.length > 0) sends.push(this.#send(all.splice(0, LIMITS.leaseJobs)))
    await Promise.all(sends)
    this.#onEnded(length)
  }

  /** A request is all or nothing. So after a refusal it is halved, until only the outcomes that cause it are left. */
  async #send(outcomes: readonly Outcome[]): Promise<void> {
    try {
      await this.#finish(fieldsOf(outcomes))
      for (const { followUps } of outcomes) for (const { onSent } of followUps) onSent()
    } catch (error) {
      const { length, 0: first } = outcomes
      const isOfFollowUps = isRefused(error, 'too_large', 'unknown_channel', 'bad_request')
      if (length > 1 && (isOfFollowUps || isRefused(error, 'lease_lost'))) {
        await this.#send(outcomes.slice(0, length >> 1))
        await this.#send(outcomes.slice(length >> 1))
      } else if (isOfFollowUps && first!.followUps.length > 0) {
        await Promise.all(first!.followUps.map(({ instead }) => instead()))
        await this.#send([{ ...first!, followUps: [] }])
      } else this.#onError(error)
    }
  }
}

function fieldsOf(outcomes: readonly Outcome[]): Data {
  const [done, failed, released, send]: [Data[], Data[], number[], Data[]] = [[], [], [], []]
  for (const { n, ending, followUps } of outcomes) {
    if (ending.how === 'done') done.push(ending.result === undefined ? { n } : { n, result: ending.result })
    else if (ending.how === 'released') released.push(n)
    else failed.push({ n, error: 'requeued', delay_ms: 0 })
    for (const { job } of followUps) send.push(job)
  }
  return { done, failed, released, send }
}
