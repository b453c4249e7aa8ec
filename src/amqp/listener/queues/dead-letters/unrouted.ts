/**
 * Decides what happens to the *unrouted* messages of one AMQP queue: dead letters or delayed messages that must not be
 * dropped, but that no queue can receive now. They are deferred in the listener's memory, and tried again when the
 * routing changes. If they become many, they move to a *waiting queue*, a hidden queue on the servers' disks. The queue
 * that this class serves may itself be a waiting queue, which stores messages for one target queue.
 */
import type { Backlog } from './transitions.ts'
import { type RouterHost, type Source, UNROUTED } from './types.ts'

/** The waiting queue for a target keeps this share of the limit in memory, since its messages leave one by one. */
export const LIMIT_FOR_ONE_TARGET = 1 / 20
/** Unrouted messages move to their waiting queue at this share of the limit, well before their queue must slow down. */
const LIMIT_FOR_MOVING = 1 / 2
/** The pause between two attempts to move them. */
const MOVE_RETRY_MS = 1000
/** Unrouted messages may block a target's waiting queue for this long, so that a quick rebinding keeps their order. */
const MAX_BLOCKED_MS = 10_000

export class UnroutedPolicy {
  readonly #source: Source
  readonly #host: RouterHost
  readonly #backlog: Backlog
  /** The version of the routing with which the unrouted messages were last tried. */
  #triedVersion = 0
  #nextMoveAt = 0
  /** For a target's waiting queue: since when unrouted messages block it, and whether they must now leave it. */
  #blockedSince: number | null = null
  #isEvicting = false

  constructor(source: Source, host: RouterHost, backlog: Backlog) {
    this.#source = source
    this.#host = host
    this.#backlog = backlog
  }

  /** Whether an unrouted message belongs in a waiting queue now. Once some are there, later ones follow them. */
  get movesToWaitingQueue(): boolean {
    const { name, role } = this.#source
    if (role.waits !== undefined) return this.#isEvicting
    return this.#backlog.reachesLimit(LIMIT_FOR_MOVING) || this.#host.waiting.hasMessages(name, UNROUTED)
  }

  /** Puts the unrouted messages in line again if the routing has changed, or if they should move to a waiting queue. */
  rerouteIfDue(): void {
    const backlog = this.#backlog
    if (backlog.isRerouting) return
    const version = this.#host.routingVersion()
    const mayMove =
      backlog.deferred.has(UNROUTED) && performance.now() >= this.#nextMoveAt && this.#host.waiting.canGrow
    if (mayMove && this.movesToWaitingQueue) this.#nextMoveAt = performance.now() + MOVE_RETRY_MS
    else if (version === this.#triedVersion) return
    this.#triedVersion = version
    backlog.reroute()
  }

  /**
   * Call this regularly. All later messages for a target pass through its waiting queue, so unrouted ones that stop
   * that queue for long are evicted from it, provided that the target exists.
   */
  checkBlockage(): void {
    const backlog = this.#backlog
    const target = this.#source.role.waits?.target ?? UNROUTED
    const unrouted = backlog.deferred.get(UNROUTED)
    const isBlocked =
      target !== UNROUTED && backlog.reachesLimit(LIMIT_FOR_ONE_TARGET) && unrouted?.size === backlog.deferredCount
    const now = performance.now()
    this.#blockedSince = isBlocked ? (this.#blockedSince ?? now) : null
    if (now - (this.#blockedSince ?? now) < MAX_BLOCKED_MS) return
    this.#blockedSince = null
    const [oldest] = unrouted!
    this.#isEvicting = !this.#host.mayLackRoutes(oldest!.entry) && this.#host.waiting.hasTarget(target)
  }
}
