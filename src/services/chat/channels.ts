import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { allows } from '../../protocol/rights.ts'
import { NOTHING, readService } from '../define.ts'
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
  needs: NOTHING,
  read(request, state: ChatState, _, rights) {
    const page = readNames(state.channels, request, 2, rights && ((name) => allows(rights, 'read', name)))
    if (page === null)
      return { refusal: refuse('unknown_channel', `after: there is no channel ${quote(request.after)}`) }
    return { data: { channels: page.names, users: page.names, next: page.next } }
  },
})
