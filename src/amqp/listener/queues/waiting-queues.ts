/** The waiting queues (waiting.ts) of a virtual host. Each ends when it is unused, or with its source. */
import { pause } from '../../../platform/base/waiting.ts'
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import { hashOf } from '../../../protocol/hash.ts'
import type { Message } from '../message.ts'
import type { Term } from '../term.ts'
import { keyOf, type Source, type Target, type Waiting } from './letter-router.ts'
import type { Queue } from './queue.ts'
import { UNROUTED, waitingNameOf } from './waiting.ts'

/** A waiting queue is deleted if it is empty, and has got no letter for this long. */
const UNUSED_MS = 10_000
/** The pause after the cluster has refused to make one. */
const REFUSED_MS = 5000
/** About as many letters as the listener's memory holds. */
const MOST_CLAIMS = 400_000

type Host = {
  readonly term: Term
  readonly queues: ReadonlyMap<string, Queue>
  readonly warn: ThrottledWarn
  declareHidden(name: string): Promise<unknown>
}

export class WaitingQueues implements Waiting {
  readonly #host: Host
  /** By source, and then by target. */
  readonly #all = new Map<string, Map<string, Queue>>()
  /** The creations and deletions under way, by name. No letter may be sent to such a queue. */
  readonly #changes = new Map<string, Promise<unknown>>()
  readonly #used = new WeakSet<Queue>()
  readonly #abandoned = new WeakSet<Source>()
  /** Hashes of a target in memory and a letter's `id`. They end with the last waiting queue. */
  readonly #claims = new Set<number>()
  #refusedAt = Number.NEGATIVE_INFINITY

  constructor(host: Host) {
    this.#host = host
  }

  /** Without fences, a late request could delete a waiting queue with its letters. */
  get canGrow(): boolean {
    return this.#host.term.hasFences && performance.now() - this.#refusedAt >= REFUSED_MS
  }

  /** Call this for each new replicated queue. */
  noteAdded(queue: Queue): void {
    if (queue.role.waits === undefined) return
    const { source, target } = queue.role.waits
    this.#all.set(source, (this.#all.get(source) ?? new Map<string, Queue>()).set(target, queue))
    void this.#deleteWhenUnused(queue)
  }

  /** Call this for each queue that is deleted. */
  noteGone({ name, role: { waits } }: Queue): void {
    for (const queue of this.#queuesOf(name)) {
      this.#abandoned.add(queue)
      this.#change(queue.name, () => queue.delete())
    }
    if (waits === undefined) return
    const ofSource = this.#all.get(waits.source)
    if (ofSource?.delete(waits.target) && ofSource.size === 0) this.#all.delete(waits.source)
    if (this.#all.size === 0) this.#claims.clear()
  }

  findSource(name: string): Source | undefined {
    return this.#host.queues.get(name)
  }

  isAbandoned(queue: Source): boolean {
    const { waits } = queue.role
    // A listener may have died between the two deletions. These letters may never have had the rights to leave.
    const isLeftOver = waits?.target === UNROUTED && !this.#host.queues.has(waits.source)
    return isLeftOver || this.#abandoned.has(queue)
  }

  hasTarget(target: string): boolean {
    return [...this.#host.queues.values()].some((queue) => keyOf(queue) === target)
  }

  hasLetters(source: string, target: string): boolean {
    return (this.#all.get(source)?.get(target)?.store.unfinished ?? 0) > 0
  }

  claim({ name }: Target, { waiting }: Message): boolean {
    // Each copy that goes to a replacement of several targets has both.
    if (waiting?.id === undefined || waiting.dedupe === undefined) return true
    const claim = hashOf(`${name}\n${waiting.id}`)
    if (this.#claims.has(claim)) return false
    if (this.#claims.size >= MOST_CLAIMS) this.#claims.clear()
    this.#claims.add(claim)
    return true
  }

  count(source: string): number {
    // Each publish asks.
    if (this.#all.size === 0) return 0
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
    if (isMissing && this.canGrow) this.#change(name, () => this.#host.declareHidden(name))
    const change = this.#changes.get(name)
    if (change !== undefined) return change
    if (queue === undefined || this.#abandoned.has(queue)) return null
    this.#used.add(queue)
    return queue
  }

  #queuesOf(source: string): Queue[] {
    return [...(this.#all.get(source)?.values() ?? [])]
  }

  #change(name: string, work: () => Promise<unknown>): void {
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
      // An operator may have removed letters.
      if (queue.store.length > 0) queue.countSoon()
      const isUnused = !this.#used.delete(queue) && queue.store.unfinished === 0
      if (isUnused) this.#change(queue.name, () => queue.delete({ ifEmpty: true }))
    }
  }
}
