/**
 * Adds messages to a native queue in their order. Separate requests could overtake each other, so one list of jobs is
 * under way at a time, and the next is gathered meanwhile.
 */
import { setImmediate as turn } from 'node:timers/promises'
import type { CallError } from '../../client/error.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { isRefused } from '../term.ts'

/** `onAnswer` gets null once the job is stored. */
export type Outgoing = { job: Data; bytes: number; onAnswer(error: Error | null): void }

/** The limit of the cluster is for the lines, which are longer than the messages. */
const LIST_BYTES = 0.6 * LIMITS.chainBytes

export class Outbox {
  readonly #enqueue: (jobs: Data[]) => Promise<unknown>
  #gathered: Outgoing[] = []
  #sending: Promise<void> | null = null

  constructor(enqueue: (jobs: Data[]) => Promise<unknown>) {
    this.#enqueue = enqueue
  }

  /** Null if nothing is under way. */
  get drained(): Promise<void> | null {
    return this.#sending
  }

  add(outgoing: Outgoing): void {
    this.#gathered.push(outgoing)
    this.#sending ??= this.#sendAll()
  }

  async #sendAll(): Promise<void> {
    await turn()
    while (this.#gathered.length > 0) {
      let bytes = 0
      const end = this.#gathered.findIndex((one, index) => {
        bytes += one.bytes
        return index === LIMITS.leaseJobs || (index > 0 && bytes > LIST_BYTES)
      })
      await this.#send(this.#gathered.splice(0, end === -1 ? this.#gathered.length : end))
    }
    this.#sending = null
  }

  async #send(list: readonly Outgoing[]): Promise<void> {
    const error = await this.#enqueue(list.map(({ job }) => job)).then(
      () => null,
      (failure: CallError) => failure,
    )
    // These refusals may be about only some of the jobs, and have added none.
    if (list.length > 1 && isRefused(error, 'too_large', 'full', 'bad_request')) {
      await this.#send(list.slice(0, list.length >> 1))
      await this.#send(list.slice(list.length >> 1))
    } else for (const { onAnswer } of list) onAnswer(error)
  }
}
