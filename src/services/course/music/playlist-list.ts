/**
 * The service `playlist.list` of the course's music library, which lists a user's playlists in the order of their
 * names. It only reads the replicated state. `findOwner` finds the Unicode spelling of the user's name under which the
 * data is stored.
 */
import { readService } from '../../define.ts'
import { ofUser } from './fields.ts'
import { findOwner, type OwnedMusic, type Playlist, sorted } from './state.ts'

/**
 * @contract playlist.list
 * The `number` of a user's playlists counts from 1, never changes, and is not reused.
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
