import { writeService } from '../define.ts'
import { inPlaylist, note, noted } from './fields.ts'
import { applyPlaylist, describePlaylist, preparePlaylist } from './playlists.ts'
import type { MusicState } from './state.ts'

/** Adds a track to the end of a playlist. */
export const addToPlaylist = writeService({
  name: 'playlist.add',
  summary: 'Adds a track to the end of a playlist that does not contain it yet.',
  schema: inPlaylist.extend({ note }),
  actor: ['user'],
  ack: 'ordered',
  log: 'playlists',
  prepare: ({ user, name, track, note }, state: MusicState) =>
    preparePlaylist({ operation: 'add', user, name, track, ...noted(note) }, state),
  apply: applyPlaylist,
  describe: (code, request) => describePlaylist(code, { operation: 'add', ...request }),
  success: { status: 'sucesso' },
})
