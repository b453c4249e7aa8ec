/**
 * Encodes the profiles and the playlists for a snapshot of the replicated state, and reads them back. Each user is one
 * JSON row. A snapshot is written bit by bit while further events change the state, so `freeze` gives the values as
 * they were when the snapshot began.
 */
import { type Codec, encodeRows, readRows } from '../../snapshot-codecs.ts'
import { type Playlists, type Profiles, readLists } from './state.ts'

export const profiles: Codec<Profiles> = {
  encode(profiles, onRelease) {
    const { at, release } = profiles.old.freeze()
    onRelease(release)
    return encodeRows(profiles.size, at)
  },
  read(pieces, profiles) {
    readRows<[string, unknown]>(pieces, ([user, fields]) => profiles.push(user, JSON.stringify(fields)))
    return profiles
  },
}

export const playlists: Codec<Playlists> = {
  encode(playlists, onRelease) {
    const users = [...playlists.keys()]
    const { at, release } = playlists.old.freeze()
    onRelease(release)
    return encodeRows(users.length, (index) => `[${JSON.stringify(users[index])},${at(users[index]!)}]`)
  },
  read(pieces, playlists) {
    readRows<[string, Parameters<typeof readLists>[0]]>(pieces, ([user, lists]) =>
      playlists.set(user, readLists(lists)),
    )
    return playlists
  },
}
