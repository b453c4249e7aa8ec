/**
 * Logs the messages that this server has taken, so that each is in the cluster's log output once: a few per second, and
 * how many more there were.
 */
import type { Notice } from '../../core/types.ts'
import { createFew } from '../../platform/base/few.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { Data } from '../../protocol/envelope.ts'

export function createChat(logger: Logger): { tell(event: Notice): void } {
  const isShown = createFew((messages) => logger.info({ messages }, 'said more'))
  return {
    tell({ service, body, time, id, clock }) {
      const fields = chatFields(service.name, body)
      if (fields !== null && isShown(time)) logger.info({ id, ...fields, event_clock: clock }, 'said')
    },
  }
}

/** What the log says of a message: the text of a direct message concerns only its recipient. */
function chatFields(service: string, { user, channel, message, src, dst }: Data): Data | null {
  if (service === 'publish') return { user, channel, text: message }
  return service === 'message' ? { user: src, to: dst } : null
}
