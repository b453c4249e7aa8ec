import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { readService } from '../define.ts'
import { pageOfNames, readNames } from './pages.ts'
import type { ChatState } from './state.ts'

/**
 * Course rule ◆.
 *
 * @contract users
 * Erased users are omitted. About 60,000 names fit into a page. Pages follow the order of creation, but each page is
 * sorted, so `next` is the page's newest name and not its last. To find new names later, ask for the last page again.
 * An `after` that has been erased is refused like any unknown name.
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
