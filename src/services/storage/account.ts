/** Lets a user with a password erase that user. */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { type ClaimState, CUTS_LOG, type StorageState } from '../../protocol/storage.ts'
import { ownLinesOf } from '../claims.ts'
import { orderedService } from '../define.ts'
import { name } from '../schema.ts'
import { describeErase, eraseEvent, hasRoomFor } from './erase.ts'

/** Unlike other errors, this one never quotes the value. */
const token = z.string('must be text').nullish().describe("the user's token, from `login`")

/** Only a compaction reads all files, so the reply cannot say yet whether there are such lines. */
const NOTE =
  'lines from before the password, and those that others have written, stay; the receipt counts them as kept, ' +
  'and they need an operator: compasso erase --user'

const FULL = refuse('unavailable', describeErase('full'))

const describe = (code: ErrorCode, { user }: { user: string }): string =>
  code === 'unauthorised'
    ? `${quote(user)} has no password, so only an operator can erase that name, with compasso erase`
    : describeErase(code)

/**
 * The server checks the token, and removes one that it cannot check because the name has no password (A9 in
 * server/accounts). A retry gets its first answer from its id, and never comes to `prepare`.
 *
 * @contract account.erase
 * The reply has the number for [`erasure`](#erasure), and a `note` on [the lines that only an operator can
 * erase](../operate/accounts.md#erasing-a-user). Without a valid token, with an RPC worker's token, or for a name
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
  prepare({ user, token }, state: StorageState & ClaimState & { passwords: Map<string, string> }, { now }) {
    if (token == null || !state.passwords.has(user))
      return { refusal: refuse('unauthorised', describe('unauthorised', { user }), 'operator_only') }
    const isLimited = state.level >= LEVELS.safeDeletion
    if (!hasRoomFor(state.storage, isLimited)) return { refusal: FULL }
    return { body: eraseEvent({ kind: 'user', user, ...(isLimited && { own: ownLinesOf(state, user) }) }, now) }
  },
  reasons: { unauthorised: 'operator_only' },
  describe,
  successAt: (n, _, { level }) => ({
    status: 'OK' as const,
    erasure: n,
    ...(level >= LEVELS.safeDeletion && { note: NOTE }),
  }),
})
