/**
 * Anybody can write under a name without a password, and anybody can give it one. A *claim* says from where on the
 * name's lines are certainly its owner's, and those are all that the owner may erase (K13).
 *
 * A claim takes three events: a marked login, the hash, and the same hash again. The server makes the third when no
 * server accepts writes without the password any more, and gives no token before it.
 */
import type { Belonging, Claim, ClaimState, Own, StorageState } from '../protocol/storage.ts'

const newClaim = (login: number, isNew: boolean): Claim => ({
  login,
  hash: 0,
  confirmed: 0,
  isNew,
  changed: [],
})

/** A name without a password logs in at position `n`. Only the last login before the hash can be its owner's. */
export function noteLogin({ claims }: ClaimState, user: string, n: number, isMarked: boolean, isNew: boolean): void {
  // The claim of an erased account is needed until its compaction.
  if (claims.get(user)?.hash) return
  if (isMarked) claims.set(user, newClaim(n, isNew))
  else claims.delete(user)
}

/** `found` is a claim of the first level of rules, which a server has read from its files. */
type HashChange = {
  user: string
  hash: string | null
  replaces: string | null
  found?: Omit<Claim, 'confirmed'>
}

export function noteHash(state: ClaimState & StorageState, n: number, change: HashChange): void {
  const { user, hash, replaces, found } = change
  const { claims } = state
  const claim = claims.get(user)
  if (hash === null) claims.delete(user)
  else if (replaces === null) claims.set(user, { ...(claim?.hash === 0 ? claim : newClaim(n, false)), hash: n })
  else if (claim === undefined && found != null) claims.set(user, { ...found, confirmed: found.hash })
  else if (hash === replaces && claim?.confirmed === 0) {
    claims.set(user, { ...claim, confirmed: n, changed: [] })
    state.barrier = Math.max(state.barrier, claim.hash)
  }
}

export function noteChange({ claims }: ClaimState, user: string, what: Belonging): void {
  const claim = claims.get(user)
  if (claim?.changed.includes(what) === false) claims.set(user, { ...claim, changed: [...claim.changed, what] })
}

export function ownLinesOf({ claims }: ClaimState, user: string): Own {
  const { login = 0, hash = 0, confirmed = 0 } = claims.get(user) ?? {}
  return { from: login, since: confirmed || hash }
}
