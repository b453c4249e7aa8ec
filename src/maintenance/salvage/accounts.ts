/** Keeps the names of users closed whose passwords may have been in lost lines (N6). */
import type { Data } from '../../protocol/envelope.ts'
import { GUEST, GUESTS_HASH, makerOf } from '../../services/accounts/account.ts'
import type { State } from '../../services/index.ts'

/** No password matches this hash, and no earlier token is valid with it. */
const LOCKED = 'locked'

const isLocked = (hash: string): boolean => hash === makerOf(hash) + LOCKED

export const lockedUsers = ({ passwords }: State): string[] =>
  [...passwords].flatMap(([user, hash]) => (isLocked(hash) ? user : [])).sort()

/**
 * An account whose hash is unknown counts as a guest's, which opens neither the console nor AMQP. That of the built-in
 * user does not, because its password may have closed the cluster.
 */
export function lock(state: State, user: string): void {
  const maker = makerOf(state.passwords.get(user) ?? (user === GUEST ? '' : GUESTS_HASH))
  state.users.add(user)
  state.passwords.set(user, maker + LOCKED)
  state.passwordChanges++
}

/**
 * Call this at a lost line of `passwords.jsonl`. It may have changed any password, or set a first one.
 * @param knowsClaims whether the state shows who was about to set a first password
 */
export function lockAccounts(state: State, knowsClaims: boolean): void {
  for (const user of [...(knowsClaims ? state.claims.keys() : state.users.toJSON()), ...state.passwords.keys()])
    lock(state, user)
}

/** Call this before a line of `passwords.jsonl` is applied. It counts even if the user's earlier lines are lost. */
export function admitHash(state: State, { user, replaces }: Data): void {
  if (typeof user !== 'string') return
  state.users.add(user)
  const hash = state.passwords.get(user)
  if (typeof replaces === 'string' && (hash === undefined || isLocked(hash))) state.passwords.set(user, replaces)
}
