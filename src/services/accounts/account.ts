import { z } from 'zod'
import { isStoredName } from '../../protocol/frozen.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { PASSWORDS_LOG, STORE_HASH } from '../../protocol/names.ts'
import { BELONGINGS, type StorageState } from '../../protocol/storage.ts'
import { noteHash } from '../claims.ts'
import { readService, writeService } from '../define.ts'
import { skeletonOf } from '../look-alikes.ts'
import { name } from '../schema.ts'
import type { AccountState } from './state.ts'

/** A14 of server/accounts: this stands before the hash of an account that an outsider has made. */
export const BY_OUTSIDER = 'outsider:'

export const markOfAccount = (hash: string | null | undefined): { outsider?: true } =>
  hash?.startsWith(BY_OUTSIDER) ? { outsider: true } : {}

const user = name('user', "the user's name")

/**
 * The token is checked when the answer leaves, in `server/outcomes.ts`.
 *
 * @contract account
 * Send the user's `token` too. `protected` is true if the token is valid, and false if the name has no password.
 * Otherwise the answer is `unauthorised`. Where other reads would be `stale`, the answer is `unavailable`.
 * Here and in `login`, `outsider` marks an account that
 * [opens neither console nor AMQP](../operate/security.md#accounts).
 */
export const account = readService({
  name: 'account',
  summary: 'Checks the token of a user who has a password.',
  schema: z.object({ user }),
  actor: ['user'],
  read: ({ user }, { passwords }: AccountState) => ({
    data: { status: 'sucesso', protected: passwords.has(user), ...markOfAccount(passwords.get(user)) },
  }),
})

const found = z.object({ login: z.int(), hash: z.int(), isNew: z.boolean(), changed: z.array(z.enum(BELONGINGS)) })

/** Only the server itself calls this. A hash that replaces itself confirms a claim (claims.ts). */
export const storeHash = writeService({
  name: STORE_HASH,
  summary: "Replaces the hash of a user's password.",
  schema: z.object({
    user,
    hash: z.string().nullable(),
    replaces: z.string().nullable(),
    found: found.exactOptional(),
  }),
  ack: 'ordered',
  log: PASSWORDS_LOG,
  prepare: (body, _: AccountState & StorageState) => ({ body }),
  apply(event, state) {
    const { user, hash, replaces } = event.body
    if (!isStoredName(user) || (hash !== null && typeof hash !== 'string')) return 'bad_request'
    // The loser of a race gets no error code: its login looks at the hash that has won.
    if (!state.users.has(user) || (state.passwords.get(user) ?? null) !== replaces) return null
    if (state.level >= LEVELS.safeDeletion) {
      noteHash(state, event.n, event.body)
      if (hash === replaces) return null
    }
    if (hash === null) state.passwords.delete(user)
    else state.passwords.set(user, hash)
    state.passwordChanges++
    state.skeletons.add(skeletonOf(user))
    return null
  },
  success: { status: 'sucesso' },
})
