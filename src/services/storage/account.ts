/**
 * The service `account.erase`, by which a user who has a password erases that account. An erasure hides all lines about
 * its subject at once, and a later compaction removes them from the log files. Anybody could write under the name
 * before it had a password, so the user erases only the lines from that time on, and the rest needs an operator. This
 * file only makes the event, and erase.ts applies it.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { type ClaimState, CUTS_LOG, type StorageState } from '../../protocol/storage.ts'
import { ownLinesOf } from '../claims.ts'
import { orderedService } from '../define.ts'
import { name } from '../schema.ts'
import { canOpenErasure, describeErase, eraseEvent } from './erase.ts'

/** Unlike other errors, this one never quotes the value, which is a secret. */
const token = z.string('must be text').nullish().describe("the user's token, from `login`")

/** Every reply has this note, because only the compaction, which reads all files, learns whether any lines stay. */
const NOTE =
  'lines from before the password, and those that others have written, stay; the receipt counts them as kept, ' +
  'and they need an operator: compasso erase --user'

const TOO_MANY_ERASURES = refuse('unavailable', describeErase('full'))

const describe = (code: ErrorCode, { user }: { user: string }): string =>
  code === 'unauthorised'
    ? `${quote(user)} has no password, so only an operator can erase that name, with compasso erase`
    : describeErase(code)

/**
 * The server has checked the token before `prepare` runs. If the name has no password, the server removes the token
 * instead, so that the request erases nothing (invariant A9 in server/accounts/README.md). A retry gets the stored
 * answer for its id.
 *
 * @contract account.erase
 * The reply has the number for [`erasure`](#erasure), and a `note` on [the lines that only an operator can
 * erase](accounts.md#erasing-a-user). Without a valid token, with an RPC worker's token, or for a name
 * without a password, the answer is `unauthorised`. A retry with the same id gets the first answer, unless the name has
 * a new password by then. With RabbitMQ as the log, the request is refused with `bad_request`, because the stream keeps
 * everything.
 */
export const eraseAccount = orderedService({
  name: 'account.erase',
  summary: 'Erases a user who has a password, with everything that the user has written since it was set.',
  schema: z.object({ user: name('user', "the user's name"), token }),
  actor: ['user'],
  log: CUTS_LOG,
  // The server removes the token of a retry, because the erasure has taken the password.
  identity: ({ user }) => ({ user }),
  prepare({ user, token }, state: StorageState & ClaimState & { passwords: Map<string, string> }, { now }) {
    if (token == null || !state.passwords.has(user))
      return { refusal: refuse('unauthorised', describe('unauthorised', { user }), 'operator_only') }
    if (!canOpenErasure(state.storage, true)) return { refusal: TOO_MANY_ERASURES }
    // `own` has the positions from which the name's lines are certainly this user's.
    return { body: eraseEvent({ kind: 'user', user, own: ownLinesOf(state, user) }, now) }
  },
  reasons: { unauthorised: 'operator_only' },
  describe,
  successAt: (n) => ({ status: 'OK' as const, erasure: n, note: NOTE }),
})
