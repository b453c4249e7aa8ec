/** Says once that KEEP_FALLBACK has had no effect (K20), because its operator relies on that policy. */
import { everySecond } from '../../platform/base/every-second.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { Engine } from '../engine.ts'

const UNUSED =
  'this cluster has no fallback policy, because KEEP_FALLBACK counts only when a cluster is founded, with it on all servers; compasso keep --fallback sets one'

/** @returns a function that stops it */
export function logUnusedFallback(logger: Logger, engine: Engine): () => void {
  const stop = everySecond(() => {
    const opened = engine.opened()
    if (!opened?.canWrite()) return
    if (opened.state.storage.policies.fallback === undefined) logger.warn(UNUSED)
    stop()
  })
  return stop
}
