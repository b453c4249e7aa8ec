/**
 * Creates, finds and deletes the *waiting queues* of one virtual host. A waiting queue is a hidden replicated queue for
 * the dead letters or delayed messages of one *source* queue that one *target* queue cannot take yet. It is created
 * when the first message needs it, and deleted when it has been empty and unused for a while, or together with its
 * source.
 *
 * After a takeover, their messages wait 60 s for their bindings. A queue that replaces several full ones gets a message
 * once, as long as its name is remembered: among 1,000,000 `dedupe` names, or 400,000 for queues in memory.
 */
import { pause } from '../../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../../platform/logger/throttled-warnings.ts'
import { hashOf } from '../../../../protocol/hash.ts'
import type { Message } from '../../message.ts'
import type { Term } from '../../term.ts'
import type { Conditions } from '../store.ts'
import { keyOf } from './router.ts'
import { type Source, type Target, UNROUTED, type Waiting } from './types.ts'
import { waitingNameOf } from './waiting-role.ts'

/** A waiting queue is deleted if it is empty, and has got no message for this long. */
const UNUSED_MS = 10_000
/** The pause after the cluster has refused to create or delete one. */
const REFUSED_MS = 5000
/** About the number of messages that fit into the listener's memory. */
const MAX_CLAIMS = 400_000

/** What this file needs of the class in ../queue.ts. */
type Queue = Source &
  Target & {
    /** Asks the cluster for the queue's length, without waiting for the answer. */
    countSoon(): void
    purge(): Promise<number>
    delete(conditions?: Conditions): Promise<unknown>
  }

type Host = {
  /** The period in which this listener is the active one. */
  readonly term: Term
  readonly queues: ReadonlyMap<string, Queue>
  readonly warn: ThrottledWarn
  declareHidden(name: string): Promise<unknown>
}

export class WaitingQueues implements Waiting {
  readonly #host: Host
  /** The waiting queues by the name of their source, and then by the key of their target. */
  readonly #bySource = new Map<string, Map<string, Queue>>()
  /** The creations and deletions under way, by name. No message may be sent to such a queue. */
  readonly #changes = new Map<string, Promise<unknown>>()
  readonly #recentlyUsed = new WeakSet<Queue>()
  /** The waiting queues whose source is deleted. */
  readonly #abandoned = new WeakSet<Source>()
  /** A hash for each message that has entered a target in memory. They are cleared with the last waiting queue. */
  readonly #claims = new Set<number>()
  #refusedAt = Number.NEGATIVE_INFINITY

  constructor(host: Host) {
    this.#host = host
  }

  get canGrow(): boolean {
    return performance.now() - this.#refusedAt >= REFUSED_MS
  }

  /** Call this for each new replicated queue. */
  noteAdded(queue: Queue): void {
    if (queue.role.waits === undefined) return
    const { source, target } = queue.role.waits
    this.#bySource.set(source, (this.#bySource.get(source) ?? new Map<string, Queue>()).set(target, queue))
    void this.#deleteWhenUnused(queue)
  }

  /** Call this for each queue that is deleted. */
  noteGone({ name, role: { waits } }: Queue): void {
    for (const queue of this.#queuesOf(name)) {
      this.#abandoned.add(queue)
      this.#enqueueChange(queue.name, () => queue.delete())
    }
    if (waits === undefined) return
    const ofSource = this.#bySource.get(waits.source)
    if (ofSource?.delete(waits.target) && ofSource.size === 0) this.#bySource.delete(waits.source)
    if (this.#bySource.size === 0) this.#claims.clear()
  }

  findSource(name: string): Source | undefined {
    return this.#host.queues.get(name)
  }

  isAbandoned(queue: Source): boolean {
    const { waits } = queue.role
    // A listener may have died after it deleted the source. Unrouted messages may never have had the rights to leave.
    const isLeftOver = waits?.target === UNROUTED && !this.#host.queues.has(waits.source)
    return isLeftOver || this.#abandoned.has(queue)
  }

  hasTarget(target: string): boolean {
    return [...this.#host.queues.values()].some((queue) => keyOf(queue) === target)
  }

  hasMessages(source: string, target: string): boolean {
    return (this.#bySource.get(source)?.get(target)?.store.unfinished ?? 0) > 0
  }

  claim({ name }: Target, { waiting }: Message): boolean {
    // Only a message that has waited for several targets, and now goes to another queue, can arrive twice. It has both.
    if (waiting?.id === undefined || waiting.dedupe === undefined) return true
    const claim = hashOf(`${name}\n${waiting.id}`)
    if (this.#claims.has(claim)) return false
    if (this.#claims.size >= MAX_CLAIMS) this.#claims.clear()
    this.#claims.add(claim)
    return true
  }

  count(source: string): number {
    // This runs for each publish, so the usual case allocates nothing.
    if (this.#bySource.size === 0) return 0
    return this.#queuesOf(source).reduce((sum, { store }) => sum + store.unfinished, 0)
  }

  async purge(source: string): Promise<number> {
    const counts = await Promise.all(this.#queuesOf(source).map((queue) => queue.purge()))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  open(source: string, target: string, sender: string): Queue | Promise<unknown> | null {
    // Two waiting queues that are being deleted must not wait for each other.
    if (this.#changes.has(sender)) return null
    const name = waitingNameOf(source, target)
    const queue = this.#host.queues.get(name)
    const isMissing = queue === undefined && !this.#changes.has(name)
    if (isMissing && this.canGrow) this.#enqueueChange(name, () => this.#host.declareHidden(name))
    const change = this.#changes.get(name)
    if (change !== undefined) return change
    if (queue === undefined || this.#abandoned.has(queue)) return null
    this.#recentlyUsed.add(queue)
    return queue
  }

  #queuesOf(source: string): Queue[] {
    return [...(this.#bySource.get(source)?.values() ?? [])]
  }

  /** Runs a creation or deletion after the earlier ones of the same queue. */
  #enqueueChange(name: string, work: () => Promise<unknown>): void {
    const { term, warn } = this.#host
    const change: Promise<unknown> = Promise.resolve(this.#changes.get(name))
      .then(work)
      .catch(({ message: why }: Error) => {
        this.#refusedAt = performance.now()
        if (!term.ended.aborted) warn('cannot make or delete a queue for waiting letters', { why })
      })
      .then(() => this.#changes.get(name) === change && this.#changes.delete(name))
    this.#changes.set(name, change)
  }

  async #deleteWhenUnused(queue: Queue): Promise<void> {
    const { ended } = this.#host.term
    for (;;) {
      await pause(UNUSED_MS, ended)
      if (queue.isGone || ended.aborted) return
      // An operator may have removed messages.
      if (queue.store.length > 0) queue.countSoon()
      const isUnused = !this.#recentlyUsed.delete(queue) && queue.store.unfinished === 0
      if (isUnused) this.#enqueueChange(queue.name, () => queue.delete({ ifEmpty: true }))
    }
  }
}
