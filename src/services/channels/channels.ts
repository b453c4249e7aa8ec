/**
 * The service `channels`, which lists the names of the channels in pages. A client whose access key has limited rights
 * sees only the channels that it may read.
 */
import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { allows } from '../../protocol/rights.ts'
import { NOTHING, readService } from '../define.ts'
import { pageOfNames, readNames } from '../name-pages.ts'
import type { ChannelState } from './state.ts'

const LISTS_IN_REPLY = 2

/**
 * This service is part of the course's protocol.
 *
 * @contract channels
 * The reply has the same list as `channels` and as `users`, because clients of the course read either. Pages work as in
 * [`users`](#users), and contain about 30,000 names. A limited key sees only the channels that it may read.
 */
export const channels = readService({
  name: 'channels',
  summary: 'The names of all channels.',
  schema: z.object(pageOfNames),
  needs: NOTHING,
  read(request, state: ChannelState, _, rights) {
    const mayRead = rights && ((name: string): boolean => allows(rights, 'read', name))
    const page = readNames(state.channels, request, LISTS_IN_REPLY, mayRead)
    if (page === null)
      return { refusal: refuse('unknown_channel', `after: there is no channel ${quote(request.after)}`) }
    return { data: { channels: page.names, users: page.names, next: page.next } }
  },
})
