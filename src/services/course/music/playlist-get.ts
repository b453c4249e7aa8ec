/**
 * The service `playlist.get` of the course's music library, which returns one playlist with the details of its tracks.
 * It only reads the replicated state. The names of the user and of the playlist may be sent in any Unicode spelling,
 * and the reply has the stored ones.
 */
import { refuse } from '../../../protocol/errors.ts'
import { readService } from '../../define.ts'
import { noteField, ofPlaylist } from './fields.ts'
import { describePlaylist, findPlaylist } from './playlists.ts'
import { findOwner, type OwnedMusic } from './state.ts'
import { describeTrack } from './tracks.ts'

export const getPlaylist = readService({
  name: 'playlist.get',
  summary: 'The tracks of a playlist, in the order in which they were added.',
  schema: ofPlaylist,
  read(request, state: OwnedMusic) {
    const user = findOwner(state, request.user)
    const name = findPlaylist(state, user, request.name)
    const playlist = state.playlists.get(user)?.get(name)
    // Nothing is deleted here. The refusal only borrows the text that `playlist.delete` has for a missing playlist.
    if (playlist === undefined)
      return { refusal: refuse('not_found', describePlaylist('not_found', { operation: 'delete', user, name })) }
    const tracks = [...playlist.tracks].map(([id, note]) => ({ ...describeTrack(id), ...noteField(note) }))
    return { data: { user, name, created: playlist.created, tracks, ...noteField(playlist.note) } }
  },
})
