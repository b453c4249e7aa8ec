/**
 * Finds the signals that a wait may have swallowed. Behind an async function of the program, a wait cannot tell that it
 * has lost a race, so it still gets a signal. Such a signal is *doubtful* if the handler has gone on while the wait was
 * open, and has begun nothing in reaction to the signal. But a `Promise.all` or a flag looks the same. So a trial
 * decides (trial.ts), once the signal has somewhere else to go: to a newer wait of its name, or to the next round.
 *
 * No replay depends on these doubts. Whatever follows from them is in the record before the handler sees it.
 */
import type { Delivery, Operation, OperationId, Replay } from './replay.ts'

/** `heir` is the wait that would get these signals, which are in the order of their delivery. */
export type Suspicion<Work> = { signals: OperationId[]; heir: Operation<Work> }

export class Doubts<Work> {
  readonly #byName = new Map<string, Delivery[]>()
  /** The signal to which the handler is reacting, if that is doubtful so far. */
  #latest: Delivery | null = null

  get isEmpty(): boolean {
    return this.#byName.size === 0
  }

  noteDelivery(delivery: Delivery): void {
    if (delivery.isLateSignal) this.#latest = delivery
  }

  /** Call this when the handler begins an operation, or ends. */
  noteGoingOn(): void {
    this.#latest = null
  }

  /** Call this when the handler has reacted to all that it has got. */
  noteRest(): void {
    if (this.#latest === null) return
    const { name } = this.#latest.operation
    const earlier = this.#byName.get(name)
    if (earlier === undefined) this.#byName.set(name, [this.#latest])
    else earlier.push(this.#latest)
    this.#latest = null
  }

  forget(name: string): void {
    this.#byName.delete(name)
  }

  /** Removes the doubtful signals of one name for which there is a newer wait. */
  takeForHeir(replay: Replay<Work>): Suspicion<Work> | undefined {
    for (const [name, deliveries] of this.#byName) {
      const heir = replay.newestWait(name)
      const isOlder = ({ since }: Delivery): boolean => heir !== undefined && since < heir.call.since
      if (!deliveries.some(isOlder)) continue
      const others = deliveries.filter((delivery) => !isOlder(delivery))
      if (others.length > 0) this.#byName.set(name, others)
      else this.forget(name)
      return { signals: deliveries.filter(isOlder).map(({ operation }) => operation), heir: heir! }
    }
    return undefined
  }

  /** Removes all doubtful signals. @returns one list for each name */
  takeAll(): OperationId[][] {
    const lists = [...this.#byName.values()].map((deliveries) => deliveries.map(({ operation }) => operation))
    this.#byName.clear()
    return lists
  }
}
