/**
 * Decides which long polls carry the field `large`, by which a client says that it can fetch large payloads and results
 * in pieces. A server refuses to hand such a value to a request without that field (invariant H6 in
 * services/queues/uploads/README.md), but older servers refuse the field itself. So the client omits it until a server
 * asks for it with `needs_large`, and remembers that queue for its later requests.
 */
import type { Envelope } from '../../protocol/envelope.ts'
import type { CallError } from '../error.ts'
import { LONG_POLLS } from './waits.ts'

/** When this many queues are remembered, all are forgotten. That costs each queue only one more refusal. */
const MAX_QUEUES = 1000

export class LargeQueues {
  readonly #queues = new Set<unknown>()
  /** The requests to which this class, and not their caller, has added the field. */
  readonly #marked = new WeakSet<Envelope>()

  /** Adds the field if the request is a long poll for a remembered queue. */
  mark(request: Envelope): void {
    if (this.#queues.size === 0 || !LONG_POLLS.has(request.service) || !this.#queues.has(request.data.queue)) return
    request.data.large = true
    this.#marked.add(request)
  }

  /** Adapts a request to its refusal. @returns when to send it again, or null if the refusal is about something else */
  adapt(request: Envelope, { reason, description }: CallError): 'now' | 'later' | null {
    const { service, data } = request
    if (reason === 'needs_large' && LONG_POLLS.has(service)) {
      const lackedField = data.large !== true
      if (this.#queues.size >= MAX_QUEUES) this.#queues.clear()
      this.#queues.add(data.queue)
      this.mark(request)
      return lackedField ? 'now' : 'later'
    }
    if (!this.#marked.has(request) || !description.includes('unknown field "large"')) return null
    // The cluster has gone back to an older release.
    this.#queues.clear()
    data.large = undefined
    return 'later'
  }
}
