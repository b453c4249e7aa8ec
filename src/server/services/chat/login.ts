import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import { writeService } from '../../../protocol/service.ts'
import { name } from '../schema.ts'
import { checkLook, isAscii, looksTaken, skeletonOf } from './look-alikes.ts'
import type { ChatState } from './state.ts'

const { least, most } = LIMITS.passwordLength

/** Unlike other fields, its error never quotes the value. */
const password = (description: string) =>
  z.string(`must be text of ${least} to ${most} characters`).min(least).max(most).nullish().describe(description)

/**
 * Course rule ◆: logs a user in. Every login is stored with its time, also if the user already exists. All fields but
 * `user` are handled in src/server/accounts, which also adds the token to the reply.
 */
export const login = writeService({
  name: 'login',
  summary: 'Logs a user in. The first login creates the user.',
  schema: z.object({
    user: name('user', "the user's name"),
    password: password('the first password claims the name; the reply has a token'),
    new_password: password('replaces the password, and ends all earlier tokens'),
    release: z.boolean().nullish().describe('true removes the password'),
    claim: z.boolean().nullish().describe('false refuses a name that has no password yet'),
  }),
  actor: ['user'],
  ack: 'ordered',
  log: 'logins',
  // Only marked events are checked in `apply`, so that the names in older files stay valid.
  prepare: ({ user }, { users }: ChatState) => ({
    body: isAscii(user) || users.has(user) ? { user } : { user, first: true },
  }),
  apply({ body: { user, first } }, state) {
    if (typeof user !== 'string') return 'bad_request'
    if (first === true && checkLook(user, state) !== null) return 'already_exists'
    state.users.add(user)
    if (!isAscii(user) && user.length <= LIMITS.nameLength) state.skeletons.add(skeletonOf(user))
    return null
  },
  describe: (code, { user }) => (code === 'already_exists' ? looksTaken(user) : code),
  success: { status: 'sucesso' } as { status: 'sucesso'; token?: string; expires?: number },
})
