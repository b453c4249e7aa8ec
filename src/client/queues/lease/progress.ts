/** Sends the progress of a lease's jobs: the newest value of each, at most once a second. */
import { capturePlain } from '../../../protocol/capture.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { checkJson } from '../../../protocol/json-values.ts'
import { LIMITS } from '../../../protocol/limits.ts'

const PAUSE_MS = 1000

/** A share of an empty list is 0 / 0, which must not fail the job. It becomes null, as in `JSON.stringify`. */
function finite(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(finite)
  if (isMap(value)) return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, finite(inner)]))
  return typeof value === 'number' && !Number.isFinite(value) ? null : value
}

export class Progress {
  readonly #send: (progress: Data[]) => Promise<unknown>
  readonly #values = new Map<number, unknown>()
  #isWaiting = false

  /** @param send makes a `queue.extend`. If that fails, the lease's own extensions find out why. */
  constructor(send: (progress: Data[]) => Promise<unknown>) {
    this.#send = send
  }

  /** @throws {TypeError} if the servers would refuse the value */
  report(n: number, given: unknown): void {
    const value = finite(capturePlain(given, 'the progress') ?? null)
    const refusal = checkJson('the progress', value, LIMITS.progress)
    if (refusal !== null) throw new TypeError(refusal.description)
    this.#values.set(n, value)
    if (this.#isWaiting) return
    this.#isWaiting = true
    setImmediate(this.#flush)
  }

  /** Call this when a job has its outcome. */
  forget(n: number): void {
    this.#values.delete(n)
  }

  readonly #flush = async (): Promise<void> => {
    const all = [...this.#values].map(([n, value]) => ({ n, value }))
    this.#values.clear()
    this.#isWaiting = all.length > 0
    if (!this.#isWaiting) return
    while (all.length > 0) await this.#send(all.splice(0, LIMITS.progressJobs)).catch(() => {})
    setTimeout(this.#flush, PAUSE_MS).unref()
  }
}
