import { writeService } from '../define.ts'
import { inPlaylist } from './fields.ts'
import { applyPlaylist, describePlaylist, preparePlaylist } from './playlists.ts'
import type { MusicState } from './state.ts'

/** Removes a track from a playlist. */
export const removeFromPlaylist = writeService({
  name: 'playlist.remove',
  summary: 'Removes a track from a playlist.',
  schema: inPlaylist,
  actor: ['user'],
  ack: 'ordered',
  log: 'playlists',
  prepare: ({ user, name, track }, state: MusicState) =>
    preparePlaylist({ operation: 'remove', user, name, track }, state),
  apply: applyPlaylist,
  describe: (code, request) => describePlaylist(code, { operation: 'remove', ...request }),
  success: { status: 'sucesso' },
})
