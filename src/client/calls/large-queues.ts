/** Decides which requests say `large` (H6). Older servers refuse the field, so a server must ask for it. */
import type { Envelope } from '../../protocol/envelope.ts'
import type { CallError } from '../error.ts'
import { LONG_POLLS } from './waits.ts'

const MOST_QUEUES = 1000

export class LargeQueues {
  readonly #queues = new Set<unknown>()
  /** The requests that have the field from here, and not from their caller. */
  readonly #marked = new WeakSet<Envelope>()

  mark(request: Envelope): void {
    if (this.#queues.size === 0 || !LONG_POLLS.has(request.service) || !this.#queues.has(request.data.queue)) return
    request.data.large = true
    this.#marked.add(request)
  }

  /** Adapts a request to its refusal. @returns when to send it again, or null if the refusal is about something else */
  adapt(request: Envelope, { reason, description }: CallError): 'now' | 'later' | null {
    const { service, data } = request
    if (reason === 'needs_large' && LONG_POLLS.has(service)) {
      const isNews = data.large !== true
      if (this.#queues.size >= MOST_QUEUES) this.#queues.clear()
      this.#queues.add(data.queue)
      this.mark(request)
      return isNews ? 'now' : 'later'
    }
    if (!this.#marked.has(request) || !description.includes('unknown field "large"')) return null
    // The cluster has gone back to an older release.
    this.#queues.clear()
    data.large = undefined
    return 'later'
  }
}
