/**
 * D33: a message that an orphan (routing/orphans.ts) would pass on goes to its other queues at once. For each queue
 * that only orphans lead to, a *copy* waits in a hidden replicated queue until the operator has decided about the key.
 *
 * Released copies enter their queue ahead of later messages, and their TTL begins. Copies from before the listener's
 * start survive its first minute, so that clients can declare their routes. At the limit, the next message reaches no
 * queue and is refused, while dead letters, delayed messages and events wait. Under a default policy, the listener
 * cannot erase the emptied channel of the copies, and logs its name for `erase --channel`.
 */
import { LOST_KEY } from '../access/forwardings.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message } from '../message.ts'
import { copiesNameOf } from '../queues/copies-role.ts'
import { keyOf } from '../queues/dead-letters/index.ts'
import { DELAY_QUEUE } from '../queues/delays.ts'
import type { Queue } from '../queues/queue.ts'
import { type Binding, Exchange } from '../routing/exchange.ts'
import { CopyQueue, type CopyQueueHost } from './copy-queue.ts'

/** `why` says why the message must be refused or held instead; it is null if the copies can be stored. */
export type CopyPlan = { copies: readonly CopyQueue[]; why: string | null }

const NO_COPIES: CopyPlan = { copies: [], why: null }

type Host = Omit<CopyQueueHost, 'findTargets' | 'inTurn' | 'onChange' | 'onEnd'> & {
  declareHidden(name: string): Promise<Queue>
}

export class LostKeyCopies {
  /** It rises whenever `plan` may give another result for the same routes. */
  changes = 0
  readonly #host: Host
  readonly #forQueues: CopyQueueHost
  /** By their target. */
  readonly #all = new Map<string, Set<CopyQueue>>()
  /** All other queues of the virtual host, by `keyOf`. */
  readonly #targets = new Map<string, Set<Queue>>()
  #made = 0
  #lastTurn: Promise<unknown> = Promise.resolve()

  constructor(host: Host) {
    this.#host = host
    this.#forQueues = {
      ...host,
      findTargets: (key) => [...(this.#targets.get(key) ?? [])],
      inTurn: (work) => {
        const turn = this.#lastTurn.then(work)
        this.#lastTurn = turn
        return turn
      },
      onChange: () => void this.changes++,
      onEnd: (queue) => {
        removeFrom(this.#all, queue.target, queue)
        this.changes++
      },
    }
    host.exchanges.onOrphanGone = (what) => this.#noteOrphanGone(what)
  }

  /** Call this when the queues of earlier terms are loaded. The operator may have decided since. */
  resume(): void {
    for (const queue of this.#host.queues.values())
      if (queue.role.copiesFor !== undefined) this.#add(queue.role.copiesFor, queue).noteChange()
  }

  noteAdded(queue: Queue): void {
    if (queue.role.copiesFor === undefined) addTo(this.#targets, keyOf(queue), queue)
  }

  noteGone(queue: Queue): void {
    if (removeFrom(this.#targets, keyOf(queue), queue)) this.#review(keyOf(queue))
  }

  /**
   * Sets the `orphanedAt` of a message that needs copies, and begins to make the queues that are missing.
   * @param mayEnter leaves out queues
   */
  plan(
    message: Message,
    keys: readonly string[],
    from?: readonly string[],
    mayEnter: (queue: Queue) => boolean = () => true,
  ): CopyPlan {
    const { exchanges, queues } = this.#host
    const withheld = exchanges.findWithheld(message, keys, from)
    if (withheld === null) return NO_COPIES
    // A message can be in the delay queue only once.
    if (withheld.isDelayedTwice || (withheld.queues.includes(DELAY_QUEUE) && !queues.has(DELAY_QUEUE)))
      return { copies: [], why: LOST_KEY }
    const queuesOf = (names: Iterable<string>): Queue[] => [...names].flatMap((name) => queues.get(name) ?? [])
    const targets = new Set(queuesOf(withheld.queues).filter(mayEnter).map(keyOf))
    for (const queue of queuesOf(withheld.served)) targets.delete(keyOf(queue))
    message.orphanedAt = withheld.sources
    const copies = [...targets].map((target) => this.#open(target))
    const refusing = copies.find((queue) => !queue.admit())
    if (refusing === undefined) return { copies, why: null }
    const cause = refusing.failure ?? `${LISTENER_LIMITS.lostKeyCopies} copies wait already`
    return { copies, why: `${LOST_KEY} (${cause})` }
  }

  #open(target: string): CopyQueue {
    for (const known of this.#all.get(target) ?? []) if (!known.queue?.isGone) return known
    const { term, warn, declareHidden } = this.#host
    warn('copies of messages wait', { queue: target, why: LOST_KEY })
    return this.#add(target, declareHidden(copiesNameOf(target, `${term.n}.${++this.#made}`)))
  }

  #add(target: string, queue: Queue | Promise<Queue>): CopyQueue {
    const added = new CopyQueue(this.#forQueues, target, queue)
    addTo(this.#all, target, added)
    return added
  }

  #noteOrphanGone(what: Binding | Exchange): void {
    if (what instanceof Exchange || what.to === 'exchange') for (const key of this.#all.keys()) this.#review(key)
    else if (this.#host.queues.has(what.destination)) this.#review(keyOf(this.#host.queues.get(what.destination)!))
  }

  #review(target: string): void {
    for (const queue of this.#all.get(target) ?? []) queue.noteChange()
  }
}

function addTo<Value>(groups: Map<string, Set<Value>>, key: string, value: Value): void {
  groups.set(key, (groups.get(key) ?? new Set<Value>()).add(value))
}

function removeFrom<Value>(groups: Map<string, Set<Value>>, key: string, value: Value): boolean {
  const group = groups.get(key)
  const wasThere = group?.delete(value) === true
  if (group?.size === 0) groups.delete(key)
  return wasThere
}
