/**
 * Admits long polls, the calls that wait for a job. Their number is limited, so that other calls get through. Each ends
 * when its HTTP request is closed.
 */
import type { ServerResponse } from 'node:http'
import { CallError } from '../../client/client.ts'
import { HTTP_LIMITS } from './limits.ts'

export type Waits = {
  /** @returns a signal that ends the wait, or `'full'` if the call must be answered at once */
  beginWait(response: ServerResponse, waitMs: number): AbortSignal | 'full'
  /** Ends all waits, and allows no more. */
  close(): void
}

const GONE = new CallError('unavailable', 'the request was closed', true)
const STOPPING = new CallError('unavailable', 'the gateway is stopping; try again', true)

export function createWaits(): Waits {
  const waits = new Set<AbortController>()
  let isClosed = false
  return {
    beginWait(response, waitMs) {
      const { socket } = response
      if (socket === null || socket.destroyed) return AbortSignal.abort(GONE)
      if (isClosed || waits.size >= HTTP_LIMITS.waits) return 'full'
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
