/** Says at the start which limits a node fits itself to, so that an operator notices one that the node cannot see. */
import { CONTAINER_BYTES, STATED_BYTES } from '../../platform/base/memory.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { descriptorLimit } from '../../platform/net/descriptors.ts'

/** Without a limit, some systems state a huge one. */
const NO_LIMIT_BYTES = 2 ** 50

export function logLimits(logger: Logger): void {
  const hasLimit = CONTAINER_BYTES < NO_LIMIT_BYTES
  logger.tell('info', 'limits', {
    memory_bytes: hasLimit ? CONTAINER_BYTES : null,
    stated: hasLimit && CONTAINER_BYTES === STATED_BYTES,
    open_files: Number.isFinite(descriptorLimit()) ? descriptorLimit() : null,
  })
}
