/**
 * Limits the memory that large values take in a gateway. A request that sends or fetches one first reserves its bytes
 * in a semaphore that all requests share. Small requests never wait here.
 */
import { CallError } from '../../../client/error.ts'
import { LARGEST_BYTES, MORE_MEMORY } from '../../../platform/base/budgets.ts'
import { endedBy, onAbort } from '../../../platform/base/waiting.ts'
import type { Semaphore } from '../semaphore.ts'

export const NO_MEMORY = new CallError(
  'unavailable',
  'too many large values are in progress, try again',
  true,
  'overloaded',
)

/** For a value that has been stored through a library, or with more memory. */
export const TOO_LARGE_TO_SEND = new CallError(
  'too_large',
  `large values may have at most ${LARGEST_BYTES} bytes with this little memory; read them with a library, or ${MORE_MEMORY}`,
  false,
)

/** The memory that a value takes on its way out: its bytes, and its JSON. */
export const memoryToSend = (bytes: number): number => 2 * bytes

/**
 * Waits until the bytes are free. They then stay reserved until the signal is aborted.
 * @throws `NO_MEMORY` if `waitMs` passes or the signal is aborted before they are free
 */
export function reserveMemory(memory: Semaphore, bytes: number, until: AbortSignal, waitMs?: number): Promise<void> {
  if (until.aborted) return Promise.reject(NO_MEMORY)
  return new Promise((resolve, reject) => {
    const ended = endedBy(until)
    const timer = waitMs === undefined ? undefined : setTimeout(() => ended.abort(), waitMs)
    const giveBack = memory.request(bytes, () => {
      clearTimeout(timer)
      resolve()
    })
    onAbort(ended.signal, () => {
      clearTimeout(timer)
      // This has no effect once the promise has resolved.
      reject(NO_MEMORY)
      giveBack()
    })
  })
}
