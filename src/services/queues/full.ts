/** The limit of a queue also holds for `publish`, which knows nothing of queues. */
import { quote, refuse } from '../../protocol/errors.ts'
import type { WriteService } from '../../protocol/service.ts'
import type { ChatState } from '../chat/state.ts'
import { isAtLimit } from './feed.ts'
import type { QueueState } from './types.ts'

export const describeFull = (channel: unknown): string =>
  `a queue of channel ${quote(channel)} has reached its limit of open jobs; try later, with a new id`

/** Publications that are under way do not count yet, so a queue may get more than its limit. */
export function withinLimits<Service extends Pick<WriteService<ChatState & QueueState>, 'prepare' | 'describe'>>(
  service: Service,
): Service {
  return {
    ...service,
    prepare(request, state, occasion) {
      const prepared = service.prepare(request, state, occasion)
      const channel = 'body' in prepared ? state.queues.channels.get(prepared.body.channel as string) : undefined
      return channel?.queues.some(isAtLimit) ? { refusal: refuse('full', describeFull(channel.name)) } : prepared
    },
    describe: (code, request) => (code === 'full' ? describeFull(request.channel) : service.describe!(code, request)),
  }
}
