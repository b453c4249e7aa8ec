/**
 * A *suspect* is a job in its last attempt whose previous worker has vanished. It runs alone in its worker, and beside
 * no other suspect of the process, so that of all jobs that crashed together only the guilty one dies.
 *
 * A parent may wait for its steps for days. While it does, it neither runs alone nor keeps a suspect waiting.
 */
import { sharedByCopies } from '../../platform/base/copies.ts'
import { perProcess } from '../../platform/base/per-process.ts'
import type { Lease } from './lease/lease.ts'
import type { Taken } from './lease/types.ts'

/** A suspect waits at most so long for other jobs, and they for it, so that a handler that hangs stops no queue. */
const ISOLATION_TIMEOUT_MS = 60_000

const inProcess = sharedByCopies('suspects', () => perProcess(() => ({ leases: new Set<Lease>() })))

/** What one worker knows of suspects. */
export class Suspects {
  /** Servers that do not say `alone` refuse a take with `busy`. */
  areKnown = false
  readonly #leases: ReadonlySet<Lease>
  readonly #onOver: () => void
  #own: Lease | null = null
  #timer: NodeJS.Timeout | undefined
  #waitingSince: number | null = null

  /** @param leases those of the worker  @param onOver called when a suspect has run alone for long enough */
  constructor(leases: ReadonlySet<Lease>, onOver: () => void) {
    this.#onOver = onOver
    this.#leases = leases
  }

  /** Whether the worker runs a suspect, and so must take nothing. */
  get isRunning(): boolean {
    return this.#own !== null
  }

  /** Whether the worker must not get a suspect now. */
  get isBusy(): boolean {
    if (this.#waitingSince !== null && performance.now() - this.#waitingSince > ISOLATION_TIMEOUT_MS) return false
    if (!this.areKnown) return false
    for (const lease of this.#leases) if (!lease.isWaiting) return true
    return inProcess.leases.size > 0
  }

  /** Takes each answer to a take, before its lease is among the worker's. @returns whether the lease may run */
  admit({ alone }: Taken, lease: Lease | null): boolean {
    this.areKnown = alone !== undefined
    if (this.isRunning) return false
    if (alone === true && (lease === null || this.isBusy)) {
      this.#waitingSince ??= performance.now()
      return false
    }
    this.#waitingSince = null
    if (alone === true) {
      this.#own = lease
      inProcess.leases.add(lease!)
      this.#timer = setTimeout(() => {
        this.ended(lease!)
        this.#onOver()
      }, ISOLATION_TIMEOUT_MS)
    }
    return true
  }

  /** Call this when a lease has ended, or its job waits. */
  ended(lease: Lease): void {
    if (!inProcess.leases.delete(lease)) return
    this.#own = null
    clearTimeout(this.#timer)
  }
}
