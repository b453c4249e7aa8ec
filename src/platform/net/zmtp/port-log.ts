/** Logs why connections to a port fail: each reason at once, but at most once every few seconds. */

import type { Logger } from '../../logger/logger.ts'
import { createThrottledWarn } from '../../logger/throttled-warnings.ts'
import type { OnFailed } from './peer.ts'

export type PortLog = { onFailed: OnFailed; onAbandoned(address: string | null): void }

/** @param port its name in the log */
export function createPortLog(logger: Pick<Logger, 'info' | 'warn'>, port: string): PortLog {
  const warn = createThrottledWarn(logger)
  // A program that ends while it connects has done nothing wrong, so that line is no warning.
  const note = createThrottledWarn({ warn: (fields, text) => logger.info(fields, text) })
  return {
    onFailed: (why, address) => warn(`closed a connection at ${port}: ${why}`, { address }),
    onAbandoned: (address) =>
      note(`a connection at ${port} was closed by the other side during the handshake`, { address }),
  }
}
