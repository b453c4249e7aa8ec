import { refuse } from '../../../protocol/errors.ts'
import { readService } from '../../define.ts'
import { noted, ofPlaylist } from './fields.ts'
import { describePlaylist, findPlaylist } from './playlists.ts'
import { findOwner, type OwnedMusic } from './state.ts'
import { describeTrack } from './tracks.ts'

/** Returns a playlist with its tracks. */
export const getPlaylist = readService({
  name: 'playlist.get',
  summary: 'The tracks of a playlist, in the order in which they were added.',
  schema: ofPlaylist,
  read(request, state: OwnedMusic) {
    const user = findOwner(state, request.user)
    const name = findPlaylist(state, user, request.name)
    const list = state.playlists.get(user)?.get(name)
    if (list === undefined)
      return { refusal: refuse('not_found', describePlaylist('not_found', { operation: 'delete', user, name })) }
    const tracks = [...list.tracks].map(([id, note]) => ({ ...describeTrack(id), ...noted(note) }))
    return { data: { user, name, created: list.created, tracks, ...noted(list.note) } }
  },
})
