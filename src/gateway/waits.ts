/** Lets calls wait for jobs: each while its HTTP request is open, and few enough to shut no other calls out. */
import type { ServerResponse } from 'node:http'
import { CallError } from '../client/client.ts'
import type { BeginWait } from '../rpc/calls.ts'
import { HTTP_LIMITS } from './limits.ts'

export type Waits = {
  /** For the call of one request. */
  of(response: ServerResponse): BeginWait
  /** Ends all waits, and allows no more. */
  close(): void
}

const GONE = new CallError('unavailable', 'the request was closed', true)
const STOPPING = new CallError('unavailable', 'the gateway is stopping; try again', true)

export function createWaits(): Waits {
  const waits = new Set<AbortController>()
  let isClosed = false
  return {
    of: (response) => (waitMs) => {
      const { socket } = response
      if (socket === null || socket.destroyed) return AbortSignal.abort(GONE)
      if (isClosed || waits.size >= HTTP_LIMITS.waits) return null
      const wait = new AbortController()
      waits.add(wait)
      // Node sets the usual time again for the connection's next request.
      socket.setTimeout(HTTP_LIMITS.silenceMs + waitMs)
      response.once('close', () => {
        waits.delete(wait)
        wait.abort(GONE)
      })
      return wait.signal
    },
    close() {
      isClosed = true
      for (const wait of waits) wait.abort(STOPPING)
    },
  }
}
