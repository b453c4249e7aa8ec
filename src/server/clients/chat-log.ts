/**
 * Logs the messages that this server has taken, so that each is in the cluster's log output once: a few per second, and
 * how many more there were.
 */
import type { Notice } from '../../core/types.ts'
import { createFew } from '../../platform/base/few.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { Data } from '../../protocol/envelope.ts'
import { sentId } from '../../protocol/id-scope.ts'
import type { Chat } from '../../protocol/log-messages.ts'

export function createChat(logger: Pick<Logger, 'tell'>): (event: Notice) => void {
  const isShown = createFew((messages) => logger.tell('info', 'said more', { messages }))
  return (event) => {
    const fields = chatFields(event.service.name, event.body)
    if (fields !== null && isShown(event.time))
      logger.tell('info', 'said', { id: sentId(event.id), ...fields, event_clock: event.clock })
  }
}

/** What the log says of a message: the text of a direct message concerns only its recipient, and payloads nobody. */
function chatFields(service: string, { user, channel, message, payload, large, src, dst }: Data): Chat | null {
  if (payload !== undefined || large !== undefined) return null
  if (service === 'publish') return { user, channel, text: message }
  return service === 'message' ? { user: src, to: dst } : null
}
