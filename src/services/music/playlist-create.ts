import { writeService } from '../define.ts'
import { note, noted, ofPlaylist } from './fields.ts'
import { applyPlaylist, describePlaylist, preparePlaylist } from './playlists.ts'
import type { MusicState } from './state.ts'

/** Creates a playlist. */
export const createPlaylist = writeService({
  name: 'playlist.create',
  summary: 'Creates an empty playlist for a user.',
  schema: ofPlaylist.extend({ note }),
  actor: ['user'],
  ack: 'ordered',
  log: 'playlists',
  prepare: ({ user, name, note }, state: MusicState) =>
    preparePlaylist({ operation: 'create', user, name, ...noted(note) }, state),
  apply: applyPlaylist,
  describe: (code, request) => describePlaylist(code, { operation: 'create', ...request }),
  success: { status: 'sucesso' },
})
