import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { readService } from '../define.ts'
import { pageOfNames, readNames } from './pages.ts'
import type { ChatState } from './state.ts'

/**
 * Course rule ◆: returns the names of all users that ever logged in. If they do not fit into one reply, they come in
 * pages.
 */
export const users = readService({
  name: 'users',
  summary: 'The names of all users that ever logged in.',
  schema: z.object(pageOfNames),
  read(request, state: ChatState) {
    const page = readNames(state.users, request)
    if (page === null) return { refusal: refuse('unknown_user', `after: there is no user ${quote(request.after)}`) }
    return { data: { users: page.names, next: page.next } }
  },
})
