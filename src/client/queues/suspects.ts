/**
 * Isolates jobs that may crash their worker's process. A *suspect* is a job in its last attempt whose previous worker
 * has vanished; the servers mark it with `alone` in the reply to a take. A suspect runs alone in its worker, and beside
 * no other suspect of the process. So of all jobs that were running at a crash, only the one that causes it uses up its
 * last attempt.
 */
import { sharedByCopies } from '../../platform/base/copies.ts'
import { perProcess } from '../../platform/base/per-process.ts'
import type { Lease } from './lease/lease.ts'
import type { TakeReply } from './lease/types.ts'

/**
 * The longest time that a suspect waits for other jobs, or blocks them, so that a hanging handler cannot stop a queue.
 */
const ISOLATION_TIMEOUT_MS = 60_000

/** The leases of all suspects that run in this process, also through other copies of the library. */
const inProcess = sharedByCopies('suspects', () => perProcess(() => ({ leases: new Set<Lease>() })))

/** Decides for one worker when it may run a suspect. */
export class Suspects {
  readonly #leases: ReadonlySet<Lease>
  readonly #onTimeout: () => void
  /** The lease of the suspect that this worker runs. */
  #suspectLease: Lease | null = null
  #timer: NodeJS.Timeout | undefined
  /** Since when a suspect has been waiting for this worker to become idle. */
  #waitingSince: number | null = null

  /**
   * @param leases all leases of the worker
   * @param onTimeout called when a suspect has run alone for the longest allowed time
   */
  constructor(leases: ReadonlySet<Lease>, onTimeout: () => void) {
    this.#onTimeout = onTimeout
    this.#leases = leases
  }

  /** Whether the worker runs a suspect, and so must take no other job. */
  get isRunning(): boolean {
    return this.#suspectLease !== null
  }

  /** Whether the worker must not get a suspect now, because it runs other jobs, or the process runs a suspect. */
  get isBusy(): boolean {
    if (this.#waitingSince !== null && performance.now() - this.#waitingSince > ISOLATION_TIMEOUT_MS) return false
    return this.#leases.size > 0 || inProcess.leases.size > 0
  }

  /**
   * Call this with each reply to a take, before the new lease is added to the worker's leases.
   * @param lease null if the reply has no jobs
   * @returns whether the lease may run; if not, the worker must release its jobs
   */
  admit({ alone }: TakeReply, lease: Lease | null): boolean {
    if (this.isRunning) return false
    // A suspect is next, but the servers have withheld it from this busy worker, or the worker has become busy since.
    if (alone === true && (lease === null || this.isBusy)) {
      this.#waitingSince ??= performance.now()
      return false
    }
    this.#waitingSince = null
    if (alone === true) {
      this.#suspectLease = lease
      inProcess.leases.add(lease!)
      this.#timer = setTimeout(() => {
        this.ended(lease!)
        this.#onTimeout()
      }, ISOLATION_TIMEOUT_MS)
    }
    return true
  }

  /** Ends the isolation of a lease. Call this when the lease has ended. */
  ended(lease: Lease): void {
    if (!inProcess.leases.delete(lease)) return
    this.#suspectLease = null
    clearTimeout(this.#timer)
  }
}
