import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { readService } from '../define.ts'
import { pageOfNames, readNames } from './pages.ts'
import type { ChatState } from './state.ts'

/**
 * Course rule ◆: returns the names of all channels, under both fields that existing clients read. If they do not fit
 * into one reply, they come in pages, as in `users`.
 */
export const channels = readService({
  name: 'channels',
  summary: 'The names of all channels.',
  schema: z.object(pageOfNames),
  read(request, state: ChatState) {
    const page = readNames(state.channels, request, 2)
    if (page === null)
      return { refusal: refuse('unknown_channel', `after: there is no channel ${quote(request.after)}`) }
    return { data: { channels: page.names, users: page.names, next: page.next } }
  },
})
