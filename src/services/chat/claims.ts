import type { Own } from '../../protocol/storage.ts'

/** It is replaced, and never changed, because a snapshot may be reading it. */
export type Claim = {
  /** The positions of the three events; 0 for one that has not come. */
  login: number
  hash: number
  confirmed: number
  /** Whether that login has created the user. */
  isNew: boolean
  /** Whether the name had playlists or a profile, and its owner has not used the music services. */
  hasOlderMusic: boolean
}

export type ClaimState = {
  /** By user. A password that was set at the first level of rules has no claim. */
  claims: Map<string, Claim>
}

export const newClaim = (login: number, isNew: boolean): Claim => ({
  login,
  hash: 0,
  confirmed: 0,
  isNew,
  hasOlderMusic: false,
})

export function ownLinesOf({ claims }: ClaimState, user: string): Own {
  const { login = 0, hash = 0, confirmed = 0 } = claims.get(user) ?? {}
  return { from: login, since: confirmed || hash }
}
