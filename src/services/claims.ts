import type { Own, StorageState } from '../protocol/storage.ts'

/** It is replaced, and never changed, because a snapshot may be reading it. */
export type Claim = {
  /** The positions of the three events; 0 for one that has not come. */
  login: number
  hash: number
  confirmed: number
  /** Whether that login has created the user. */
  isNew: boolean
  /** Whether the owner has used the music services. If not, playlists and profile are those of others. */
  hasMusic: boolean
}

export type ClaimState = {
  /** By user. A password that was set at the first level of rules has no claim. */
  claims: Map<string, Claim>
}

const newClaim = (login: number, isNew: boolean): Claim => ({
  login,
  hash: 0,
  confirmed: 0,
  isNew,
  hasMusic: false,
})

/** A name without a password logs in at position `n`. Only the last login before the hash can be its owner's. */
export function noteLogin({ claims }: ClaimState, user: string, n: number, isMarked: boolean, isNew: boolean): void {
  // The claim of an erased account is needed until its cut.
  if (claims.get(user)?.hash) return
  if (isMarked) claims.set(user, newClaim(n, isNew))
  else claims.delete(user)
}

export type HashChange = { user: string; hash: string | null; replaces: string | null }

export function noteHash(state: ClaimState & StorageState, n: number, { user, hash, replaces }: HashChange): void {
  const { claims } = state
  const claim = claims.get(user)
  if (hash === null) claims.delete(user)
  else if (replaces === null) claims.set(user, { ...(claim?.hash === 0 ? claim : newClaim(n, false)), hash: n })
  else if (hash === replaces && claim?.confirmed === 0) {
    claims.set(user, { ...claim, confirmed: n, hasMusic: false })
    state.barrier = Math.max(state.barrier, claim.hash)
  }
}

export function noteMusic({ claims }: Partial<ClaimState>, user: string): void {
  const claim = claims?.get(user)
  if (claim?.hasMusic === false) claims!.set(user, { ...claim, hasMusic: true })
}

export function ownLinesOf({ claims }: ClaimState, user: string): Own {
  const { login = 0, hash = 0, confirmed = 0 } = claims.get(user) ?? {}
  return { from: login, since: confirmed || hash }
}
