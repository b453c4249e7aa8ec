import { writeService } from '../define.ts'
import { ofPlaylist } from './fields.ts'
import { applyPlaylist, describePlaylist, preparePlaylist } from './playlists.ts'
import type { MusicState } from './state.ts'

/** Deletes a playlist. */
export const deletePlaylist = writeService({
  name: 'playlist.delete',
  summary: 'Deletes a playlist and its content.',
  schema: ofPlaylist,
  actor: ['user'],
  ack: 'ordered',
  log: 'playlists',
  prepare: ({ user, name }, state: MusicState) => preparePlaylist({ operation: 'delete', user, name }, state),
  apply: applyPlaylist,
  describe: (code, request) => describePlaylist(code, { operation: 'delete', ...request }),
  success: { status: 'sucesso' },
})
