/**
 * The service `login`, which records a login and creates the user if the name is new. A new name is refused if it looks
 * like that of another user. `prepare` checks a request and makes its event, and every server runs `apply` on that
 * event in the same order. This file handles only the name. The server deals with the password fields before the
 * request arrives here, and adds the token to the reply (src/server/accounts).
 */
import { z } from 'zod'
import { refuse } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { noteLogin } from '../claims.ts'
import { writeService } from '../define.ts'
import { isAscii, skeletonOf } from '../look-alikes.ts'
import { name } from '../schema.ts'
import type { AccountState } from './state.ts'
import { checkLook, looksTaken } from './user-names.ts'

const { least: minLength, most: maxLength } = LIMITS.passwordLength

/** Unlike other errors, this one never quotes the value, which is a password. */
const LENGTH_ERROR = `must be text of ${minLength} to ${maxLength} characters`
const newPassword = z.string(LENGTH_ERROR).min(minLength).max(maxLength).nullish()
/** Clients with a form send an empty password for none. */
const password = z
  .string(LENGTH_ERROR)
  .max(maxLength)
  .refine((text) => text === '' || text.length >= minLength, LENGTH_ERROR)
  .transform((text) => text || null)
  .nullish()

/**
 * This service is part of the course's protocol.
 *
 * @contract login
 * Each login is recorded in `logins.jsonl`. With a [password](accounts.md#names-and-passwords), the reply
 * has a `token`, and the time at which it `expires` in ms since 1970. An empty password counts as none.
 *
 * Every write as a user with a password, and `history` with that `user`, needs the field `token`. For other users it is
 * ignored. A direct message from or to a user with a password has `private: true` and a notice in place of its text,
 * both in publications and in the history of a user without a password.
 *
 * Passwords, tokens and look-alike names are checked before the request's id, and these refusals are not recorded. So
 * you may repeat the request with a valid token, and `unauthorised` does not show whether an earlier copy took effect.
 *
 * A password changes once for each id, but over HTTP and AMQP a login with a password ignores the idempotency key.
 * Later requests of a batch do not wait for a login with a password, so send them after its reply.
 */
export const login = writeService({
  name: 'login',
  summary: 'Logs a user in. The first login creates the user.',
  schema: z.object({
    user: name('user', "the user's name"),
    password: password.describe('the first password claims the name; the reply has a token'),
    new_password: newPassword.describe('replaces the password, and ends all earlier tokens'),
    release: z.boolean().nullish().describe('true removes the password'),
    claim: z.boolean().nullish().describe('false refuses a name that has no password yet'),
  }),
  actor: ['user'],
  // No hash of a password may reach the files, and `claim` depends on whether an earlier copy has set one.
  identity: ({ user }) => ({ user }),
  ack: 'ordered',
  log: 'logins',
  prepare({ user, claim }, state: AccountState) {
    const isNew = !state.users.has(user)
    if (isNew && state.users.hasTwin(user)) return { refusal: refuse('already_exists', looksTaken(user)) }
    // `apply` checks the look of a name only if the event is marked `first`, so that the names in older files stay
    // valid. A malformed name (`bad_request`) comes this far only if such a file has it, and so its event gets no mark.
    const needsLookCheck = isNew && !isAscii(user) && checkLook(user, state)?.code !== 'bad_request'
    const body: { user: string; first?: true; claim?: true } = needsLookCheck ? { user, first: true } : { user }
    // The mark `claim` says that this login is about to give the name its first password (../claims.ts).
    if (claim === true) body.claim = true
    return { body }
  },
  apply(event, state) {
    const { user, first, claim } = event.body
    if (typeof user !== 'string') return 'bad_request'
    if (first === true && checkLook(user, state) !== null) return 'already_exists'
    // If a password follows, its owner may later erase the lines from this login on. So the login's position is noted.
    if (!state.passwords.has(user)) noteLogin(state, user, event.n, claim === true, !state.users.has(user))
    state.users.add(user)
    // Names that look alike have the same skeleton. Recording it keeps new users from imitating this name.
    if (!isAscii(user) && user.length <= FROZEN.nameLength) state.skeletons.add(skeletonOf(user))
    return null
  },
  describe: (code, { user }) => (code === 'already_exists' ? looksTaken(user) : code),
  success: { status: 'sucesso' } as { status: 'sucesso'; token?: string; expires?: number; outsider?: true },
})
