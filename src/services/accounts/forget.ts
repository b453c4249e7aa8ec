/**
 * Removes an erased user from the replicated state: the name, the password's hash, and the skeleton. A skeleton is the
 * text that all names with the same look share, and it keeps new users from imitating the name. ../forget.ts calls this
 * for the erasure of a user.
 */
import { FROZEN } from '../../protocol/frozen.ts'
import { isAscii, skeletonOf } from '../look-alikes.ts'
import type { AccountState } from './state.ts'

/**
 * The user's tokens end for good, because they are signed with the hash, and a new password gets a new salt.
 * @param keepsName whether the name stays in the list of users
 */
export function forgetAccount(state: AccountState, user: string, keepsName: boolean): void {
  if (!state.users.has(user)) return
  if (!keepsName) state.users = state.users.without(user)
  if (state.passwords.delete(user)) state.passwordChanges++
  const skeleton = skeletonOf(user)
  if (state.skeletons.has(skeleton) && !isSkeletonInUse(state, skeleton))
    state.skeletons = state.skeletons.without(skeleton)
}

/** Whether the skeleton belongs to a remaining name that is protected, because it has a password or is not ASCII. */
function isSkeletonInUse({ users, passwords }: AccountState, skeleton: string): boolean {
  for (const user of passwords.keys()) if (skeletonOf(user) === skeleton) return true
  for (let index = 0; index < users.size; index++) {
    const user = users.at(index)
    if (!isAscii(user) && user.length <= FROZEN.nameLength && skeletonOf(user) === skeleton) return true
  }
  return false
}
