/**
 * With ACCESS=passwords, an AMQP queue gets a hashed native name if a client without a login has set up its own name
 * (A11 of server/accounts). That client's workers then get none of its messages, and no error. This finds such queues,
 * which have a hidden *namesake*, so that the workers can be warned. The warning reveals only that a name which they
 * know is taken.
 */
import { hashed } from '../../../platform/text/amqp-names.ts'
import { spellingOf } from '../../../services/look-alikes.ts'
import type { Queue, QueueState } from '../../../services/queues/types.ts'

/** Beyond this number of workers of one queue, each is warned again. */
const MAX_WARNED = 1000

export class Namesakes {
  readonly #state: QueueState
  readonly #hashedNames = new WeakMap<Queue, string[]>()
  readonly #woken = new WeakSet<Queue>()
  readonly #warned = new WeakMap<Queue, Set<unknown>>()

  constructor(state: QueueState) {
    this.#state = state
  }

  /** Whether an AMQP queue has the name of this queue or of its channel, and is a separate one. */
  has(queue: Queue): boolean {
    const { storage, queues } = this.#state
    if (!storage.policies.ofOutsiders?.has(queue.channel.name)) return false
    let names = this.#hashedNames.get(queue)
    if (names === undefined) {
      names = [queue.name, queue.channel.name].flatMap((name) => [name, spellingOf(name).normalize()]).map(hashed)
      this.#hashedNames.set(queue, names)
    }
    return names.some((name) => queues.byName.has(name))
  }

  /** True once for a queue with a namesake, so that its waiting takes are woken. */
  isNew(queue: Queue): boolean {
    if (this.#woken.has(queue) || !this.has(queue)) return false
    this.#woken.add(queue)
    return true
  }

  /** True once for each worker. That take is answered at once, because a long poll would delay the warning. */
  isFirstWarning(queue: Queue, worker: unknown): boolean {
    const warned = this.#warned.get(queue) ?? new Set<unknown>()
    if (warned.has(worker)) return false
    if (warned.size >= MAX_WARNED) warned.clear()
    this.#warned.set(queue, warned.add(worker))
    return true
  }
}
