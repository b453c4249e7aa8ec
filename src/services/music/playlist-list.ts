import { readService } from '../define.ts'
import { ofUser } from './fields.ts'
import { findOwner, type OwnedMusic, type Playlist, sorted } from './state.ts'

/**
 * Returns the names of a user's playlists, sorted, and the number of tracks in each. For an unknown user, the list is
 * empty.
 */
export const listPlaylists = readService({
  name: 'playlist.list',
  summary: 'The playlists of a user, and how many tracks each has.',
  schema: ofUser,
  read({ user }, state: OwnedMusic) {
    const lists = state.playlists.get(findOwner(state, user)) ?? new Map<string, Playlist>()
    const playlists = sorted(lists).map(([name, { number, created, tracks }]) => ({
      name,
      number,
      created,
      tracks: tracks.size,
    }))
    return { data: { playlists } }
  },
})
