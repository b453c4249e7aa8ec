/**
 * Applies a queue's setting `limit`, its maximum number of open jobs, to the service `publish`. A message that is
 * published in a channel becomes a job of that channel's queues, but `publish` knows nothing of queues. So
 * `withinLimits` wraps that service, and refuses a message while one of those queues is full.
 *
 * A queue may exceed its limit somewhat before `publish` is refused.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import type { Occasion, Prepared, WriteService } from '../../protocol/service.ts'
import { isAtLimit } from './feed.ts'
import type { QueueState } from './types.ts'

export const describeFull = (channel: unknown): string =>
  `a queue of channel ${quote(channel)} has reached its limit of open jobs; try later, with a new id`

/** Messages that are accepted but not yet replicated do not count, so a queue may get more jobs than its limit. */
export function withinLimits<Service, State>(
  service: Service & Pick<WriteService<State>, 'prepare' | 'describe'>,
): Service {
  return {
    ...service,
    prepare(request: Data, state: State & QueueState, occasion: Occasion): Prepared {
      const prepared = service.prepare(request, state, occasion)
      const channel = 'body' in prepared ? state.queues.channels.get(prepared.body.channel as string) : undefined
      return channel?.queues.some(isAtLimit) ? { refusal: refuse('full', describeFull(channel.name)) } : prepared
    },
    describe: (code: ErrorCode, request: Data) =>
      code === 'full' ? describeFull(request.channel) : service.describe!(code, request),
  }
}
