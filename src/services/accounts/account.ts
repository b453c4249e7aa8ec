/**
 * Two services for users' passwords. `account` tells a client whether a user has a password, and so lets the gateway
 * and the AMQP listener test a user's token. `storeHash` is internal: the server calls it to store, replace or remove
 * the hash of a password. The hashing and the checks of tokens are in src/server/accounts, so no password reaches this
 * file or the replicated log.
 */

import { z } from 'zod'
import { isStoredName } from '../../protocol/frozen.ts'
import { LEVELS, type LevelState } from '../../protocol/levels.ts'
import { PASSWORDS_LOG, STORE_HASH } from '../../protocol/names.ts'
import { BELONGINGS, type StorageState } from '../../protocol/storage.ts'
import { recordsClaims } from '../../upgrade/stored-rules.ts'
import { noteHash } from '../claims.ts'
import { readService, writeService } from '../define.ts'
import { skeletonOf } from '../look-alikes.ts'
import { name } from '../schema.ts'
import type { AccountState } from './state.ts'

/**
 * A prefix of an account's hash says who has made it (invariant A14 in server/accounts/README.md): a client without a
 * login, which the stored and public names call an outsider, or an operator with the cluster's key.
 */
export const GUESTS_HASH = 'outsider:'
export const OPERATORS_HASH = 'operator:'

/** The built-in user. The account with this name has its password. */
export const GUEST = 'guest'

export const makerOf = (hash: string): string => [GUESTS_HASH, OPERATORS_HASH].find((one) => hash.startsWith(one)) ?? ''

/** Whether the cluster has ACCESS=keys, and whether it has HOLD_RULES. */
export type AccountRules = { usesKeys?: boolean; holdsRules?: boolean }

/**
 * Whether an account opens a closed cluster. Nothing says who has made one without a prefix. With keys, that was the
 * owner of a key. While the last release's rules are held, an operator cannot give it the prefix.
 */
export function opensCluster(hash: string, { level }: LevelState, { usesKeys, holdsRules }: AccountRules): boolean {
  const trustsUnmarked = usesKeys === true || (holdsRules === true && level < LEVELS.logins)
  return makerOf(hash) === OPERATORS_HASH || (makerOf(hash) === '' && trustsUnmarked)
}

/** The server adds `outsider`. */
type AccountReply = { status: string; protected: boolean; outsider?: true }

const user = name('user', "the user's name")

/**
 * The server checks the token just before it sends the reply (server/accounts/reader.ts).
 *
 * @contract account
 * Send the user's `token` too. `protected` is true if the token is valid, and false if the name has no password.
 * Otherwise the answer is `unauthorised`. Where other reads would be `stale`, the answer is `unavailable`.
 * Here and in `login`, `outsider` marks an account that
 * [opens no closed cluster](access.md#accounts).
 */
export const account = readService({
  name: 'account',
  summary: 'Checks the token of a user who has a password.',
  schema: z.object({ user }),
  actor: ['user'],
  read: ({ user }, { passwords }: AccountState) => ({
    data: { status: 'sucesso', protected: passwords.has(user) } as AccountReply,
  }),
})

/**
 * For a password that was set before the state recorded such things: the positions of its login and hash events, which
 * a server has looked up in its files (../claims.ts).
 */
const found = z.object({ login: z.int(), hash: z.int(), isNew: z.boolean(), changed: z.array(z.enum(BELONGINGS)) })

/**
 * Sets the hash, but only if the current hash is still the one in `replaces`. Null stands for no password. An event in
 * which a hash replaces itself changes no password: it confirms the time from which the name is protected
 * (../claims.ts).
 */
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
    // The second of two racing changes has no effect, but is no error. The losing login then checks its password
    // against the hash that has won.
    if (!state.users.has(user) || (state.passwords.get(user) ?? null) !== replaces) return null
    // The state records since when the name has had a password, for the user's own erasure.
    if (recordsClaims(state.level)) {
      noteHash(state, event.n, event.body)
      if (hash === replaces) return null
    }
    if (hash === null) state.passwords.delete(user)
    else state.passwords.set(user, hash)
    state.passwordChanges++
    // Names that look alike have the same skeleton. Recording it keeps new users from imitating this name.
    state.skeletons.add(skeletonOf(user))
    return null
  },
  success: { status: 'sucesso' },
})
