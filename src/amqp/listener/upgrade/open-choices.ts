/** The queues of one term for which the operator has yet to accept the current choice of policy (D32). */
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import type { AmqpOpenChoice, AmqpOpenChoices } from '../../../protocol/console/amqp.ts'
import type { Policy } from '../policies.ts'
import type { Queue } from '../queues/queue.ts'
import type { Loaded, ReplicatedQueues } from '../queues/replicated.ts'
import type { QueueSettings } from '../queues/settings.ts'
import { ROOT, type VhostField } from '../saved.ts'
import type { Term } from '../term.ts'
import { compareChoices, type OpenChoice } from './earlier-choice.ts'

/** A queue that is made from this level on has only the current choice. */
const SKIPPING_LEVEL = 17

/** `ifAccepted` has the settings of the current choice. */
export type Open = OpenChoice & { ifAccepted: QueueSettings }

type Host = {
  readonly term: Term
  readonly replicated: ReplicatedQueues
  readonly options: { warn: ThrottledWarn; consumerTimeoutMs?: number }
}

export class OpenChoices {
  readonly #host: Host
  readonly #open = new Map<Queue, Open>()
  readonly #accepted = new WeakSet<Queue>()
  /** The position at which the cluster rose to SKIPPING_LEVEL, or 0 if it began there. It is read only if needed. */
  #lastOld = Number.POSITIVE_INFINITY

  constructor(host: Host) {
    this.#host = host
  }

  /** Call this before the term has any queue. */
  async start(policies: readonly Policy[]): Promise<void> {
    if (policies.every(({ skippedBy }) => Object.keys(skippedBy).length === 0)) return
    const { items } = await this.#host.term.readFresh('listener:rise', { level: SKIPPING_LEVEL })
    this.#lastOld = (items as { n: number }[])[0]?.n ?? 0
  }

  /** @returns null if the queue simply has the settings of the current choice, which are `ifAccepted` */
  find(policies: readonly Policy[], loaded: Loaded, ifAccepted: QueueSettings): Open | null {
    const { name, settings, view, policyAccepted } = loaded
    if (policyAccepted || view.n > this.#lastOld) return null
    const choice = compareChoices(policies, name, settings, this.#host.options.consumerTimeoutMs)
    return choice && { ...choice, ifAccepted }
  }

  add(queue: Queue, open: Open): void {
    this.#open.set(queue, open)
    const { vhost, name } = queue
    const text = 'a queue keeps what its earlier policy kept until you accept the current one; see compasso doctor'
    this.#host.options.warn(text, { vhost, queue: name, earlier: open.earlier, current: open.current })
  }

  /** Like `find` and `add`, for a queue that runs and whose policies have changed. */
  review(queue: Queue, policies: readonly Policy[], loaded: Loaded, ifAccepted: QueueSettings): Open | null {
    const open = this.#accepted.has(queue) ? null : this.find(policies, loaded, ifAccepted)
    if (open === null) this.#open.delete(queue)
    else if (this.#open.has(queue)) this.#open.set(queue, open)
    else this.add(queue, open)
    return open
  }

  has(queue: Queue): boolean {
    return this.#open.has(queue)
  }

  forget(queue: Queue): void {
    this.#open.delete(queue)
  }

  /** Without a virtual host or a name, any matches. */
  queuesIn(vhost?: string, name?: string): Queue[] {
    return [...this.#open.keys()].filter((one) => (vhost ?? one.vhost) === one.vhost && (name ?? one.name) === one.name)
  }

  list(queues: readonly Queue[], limit: number): AmqpOpenChoices {
    return { total: queues.length, items: queues.slice(0, limit).map((queue) => this.describe(queue)) }
  }

  describe(queue: Queue): AmqpOpenChoice {
    const { earlier, earlierArguments, current, settings, ifAccepted } = this.#open.get(queue)!
    return {
      vhost: queue.vhost,
      queue: queue.name,
      earlier_policy: earlier,
      policy: current,
      earlier_arguments: earlierArguments,
      arguments: settings.arguments,
      arguments_if_accepted: ifAccepted.arguments,
    }
  }

  /** The choice takes effect only when it is stored, so that no takeover undoes it. @throws {CallError} */
  async accept(queue: Queue): Promise<void> {
    const field: VhostField = queue.vhost === ROOT ? {} : { vhost: queue.vhost }
    await this.#host.replicated.saveAcceptance({ name: queue.name, ...field })
    this.#accepted.add(queue)
    const open = this.#open.get(queue)
    this.#open.delete(queue)
    if (open !== undefined) queue.changeArguments(open.ifAccepted)
  }
}
