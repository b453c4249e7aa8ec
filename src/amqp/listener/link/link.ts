/**
 * The one interface through which a term reaches the servers. It has two transports: the brokers, which every listener
 * has, and the server in the listener's own thread (direct.ts), which only a node has.
 */
import type { WaitOptions } from '../../../client/calls/requests.ts'
import type { CallError } from '../../../client/error.ts'
import type { DirectRequest, DirectServer } from '../../../protocol/direct-link.ts'
import type { Data } from '../../../protocol/envelope.ts'

/** `take` has further fields, which only the server in this thread gets. */
export type LinkRequest = Readonly<Omit<DirectRequest, 'clock'> & { take: Data | null }>

/** With null, the request may or may not have had its effect, and the caller must `call` it with the same id. */
export type OnAttempt<Request> = (request: Request, answer: Data | CallError | null) => void

/** When the direct link falls back, it ends every watch that is not cancelled, even one that the server has ended. */
export type ClusterLink = Pick<DirectServer, 'watchQueue' | 'watchTerm'> & {
  /** Whether requests go to the server in this thread at present. Only then do the watches tell anything. */
  readonly isDirect: boolean
  /** Gives each request one attempt at the server in this thread, if there is one. */
  submit<Request extends LinkRequest>(requests: readonly Request[], onAttempt: OnAttempt<Request>): void
  /** Repeats a request with the same id until it has a final answer. @throws {CallError} or the signal's reason */
  call(service: string, data: Data, options?: WaitOptions): Promise<Data>
}

const NOTHING = (): void => {}

/** @param call that of a client whose key has all rights */
export const throughBrokers = (call: ClusterLink['call']): ClusterLink => ({
  isDirect: false,
  call,
  submit(requests, onAttempt) {
    for (const request of requests) onAttempt(request, null)
  },
  watchQueue(_, onEnd) {
    onEnd('poll')
    return NOTHING
  },
  watchTerm: () => NOTHING,
})
