/**
 * The module `course`: the services that only the distributed-systems course and its older projects need. These are
 * small computations, a music library, and other names for some of the product's services. This file lists them for
 * ../index.ts. The product's modules import nothing from this folder.
 */
import { login } from '../accounts/login.ts'
import { channels } from '../channels/channels.ts'
import { mean } from './compute/mean.ts'
import { search } from './compute/search.ts'
import { sum } from './compute/sum.ts'
import { getHistory, privateHistory } from './history.ts'
import { catalog } from './music/catalog.ts'
import { MUSIC_LOGS } from './music/logs.ts'
import { play } from './music/play.ts'
import { getPlaylist } from './music/playlist-get.ts'
import { listPlaylists } from './music/playlist-list.ts'
import { addToPlaylist, createPlaylist, deletePlaylist, removeFromPlaylist } from './music/playlists.ts'
import { plays } from './music/plays.ts'
import { getProfile } from './music/profile-get.ts'
import { setProfile } from './music/profile-set.ts'
import { createMusic, hasWritten, type MusicState } from './music/state.ts'
import { top } from './music/top.ts'

/** @internal */
export const COURSE = {
  computeServices: [sum, mean, search],
  musicServices: [
    catalog,
    createPlaylist,
    deletePlaylist,
    addToPlaylist,
    removeFromPlaylist,
    listPlaylists,
    getPlaylist,
    setProfile,
    getProfile,
    play,
    plays,
    top,
  ],
  /** The names that clients of the course's protocol and of the older RabbitMQ project use. */
  aliases: { register_user: login, list_channels: channels, soma: sum, media: mean, busca: search },
  /** A plug-in's service of the same name replaces one of these. */
  replaceable: [getHistory, privateHistory],
  /** A name can have playlists, a profile or plays without ever having logged in. */
  authors: {
    logs: Object.keys(MUSIC_LOGS),
    has: hasWritten,
    findSpelling: ({ writers }: MusicState, name: string): string | undefined => writers.find(name),
  },
  createState: createMusic,
} as const
