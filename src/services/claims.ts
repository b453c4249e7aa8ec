/**
 * Records since when a user name has had its password. Anybody can write under a name without a password, and anybody
 * can give it a password. A *claim* has the positions in the order of events from which the name's lines are certainly
 * its owner's, and a user who erases the account may erase only those lines of the log files (invariant K13 in
 * compaction/INVARIANTS.md).
 *
 * A claim takes three events: a login that is marked `claim`, the password's hash, and the same hash again as a
 * confirmation. The server writes the confirmation when no server accepts writes without the password any more, and
 * gives no token before that. A position of 0 means that the event has not happened.
 */
import type { Belonging, Claim, ClaimState, Own, StorageState } from '../protocol/storage.ts'

const newClaim = (login: number, isNew: boolean): Claim => ({
  login,
  hash: 0,
  confirmed: 0,
  isNew,
  changed: [],
})

/**
 * Records the login of a name without a password at position `n`. Only the last login before the hash can be the
 * owner's, so each login replaces the claim of the previous login.
 * @param isMarked whether the login is about to set a password
 * @param isNew whether the login creates the user
 */
export function noteLogin({ claims }: ClaimState, user: string, n: number, isMarked: boolean, isNew: boolean): void {
  // A name without a password whose claim has a hash has just been erased. The compaction still needs that claim.
  if (claims.get(user)?.hash) return
  if (isMarked) claims.set(user, newClaim(n, isNew))
  else claims.delete(user)
}

/**
 * A change of a password. Null stands for none. `found` is the claim of a password that was set before the state
 * recorded claims, which a server has reconstructed from its files.
 */
type HashChange = {
  user: string
  hash: string | null
  replaces: string | null
  found?: Omit<Claim, 'confirmed'>
}

/** Updates the claim when the event at position `n` removes a password, sets the first one, or confirms it. */
export function noteHash(state: ClaimState & StorageState, n: number, change: HashChange): void {
  const { user, hash, replaces, found } = change
  const { claims } = state
  const claim = claims.get(user)
  // The four cases: the password is removed; a first password continues the claim of its login, or else starts a claim;
  // an old password gets its reconstructed claim; a hash that replaces itself is the confirmation.
  if (hash === null) claims.delete(user)
  else if (replaces === null) claims.set(user, { ...(claim?.hash === 0 ? claim : newClaim(n, false)), hash: n })
  else if (claim === undefined && found != null) claims.set(user, { ...found, confirmed: found.hash })
  else if (hash === replaces && claim?.confirmed === 0) {
    claims.set(user, { ...claim, confirmed: n, changed: [] })
    // An event counts only if its server had reached the position `barrier`, and so from here on knew of the password.
    state.barrier = Math.max(state.barrier, claim.hash)
  }
}

/** Records that the owner has changed the playlists or the profile, so that the owner's erasure removes them. */
export function noteChange({ claims }: ClaimState, user: string, belonging: Belonging): void {
  const claim = claims.get(user)
  if (claim?.changed.includes(belonging) === false)
    claims.set(user, { ...claim, changed: [...claim.changed, belonging] })
}

/** Returns which lines a user may erase: logins and hashes from `from` on, and all other lines after `since`. */
export function ownLinesOf({ claims }: ClaimState, user: string): Own {
  const { login = 0, hash = 0, confirmed = 0 } = claims.get(user) ?? {}
  return { from: login, since: confirmed || hash }
}
