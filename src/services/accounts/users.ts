/**
 * The service `users`, which lists the names of all users in pages. On request it also says which of them have a
 * password that was not set by a client without a login.
 */
import { z } from 'zod'
import { quote, refuse } from '../../protocol/errors.ts'
import { readService } from '../define.ts'
import { pageOfNames, readNames } from '../name-pages.ts'
import { GUESTS_HASH } from './account.ts'
import type { AccountState } from './state.ts'

/**
 * This service is part of the course's protocol.
 *
 * @contract users
 * Erased users are omitted. About 60,000 names fit into a page. Pages follow the order of creation, but each page is
 * sorted, so `next` is the page's newest name and not its last. To find new names later, ask for the last page again.
 * An `after` that has been erased is refused like any unknown name. `accounts` has the page's names whose passwords
 * [open the console and AMQP](access.md#accounts) with `ACCESS=keys`.
 */
export const users = readService({
  name: 'users',
  summary: 'The names of all users that ever logged in.',
  schema: z.object({ ...pageOfNames, accounts: z.boolean().nullish().describe('whether the reply has `accounts`') }),
  read(request, state: AccountState) {
    const listsAccounts = request.accounts === true
    // With `accounts`, a name may stand in the reply twice. Passing a filter bypasses the cache of first pages, whose
    // pages are sized for one list.
    const page = listsAccounts ? readNames(state.users, request, 2, () => true) : readNames(state.users, request)
    if (page === null) return { refusal: refuse('unknown_user', `after: there is no user ${quote(request.after)}`) }
    const hasFullAccount = (user: string): boolean => state.passwords.get(user)?.startsWith(GUESTS_HASH) === false
    return {
      data: {
        users: page.names,
        next: page.next,
        ...(listsAccounts && { accounts: page.names.filter(hasFullAccount) }),
      },
    }
  },
})
