/**
 * The music part of a bot, which is an automatic chat client. In some rounds, the bot plays a random track from the
 * catalogue, and adds it to its playlist. That makes the log output and the stored files of a new cluster show the
 * music services too.
 */
import type { Logger } from '../../platform/logger/logger.ts'
import { isMap } from '../../protocol/envelope.ts'
import type { Data } from '../client.ts'
import { pick, type Random } from './names.ts'

/** Repeats a request until it is answered; null if it was refused for good, or the bot is stopping. */
type Ask = (service: string, data: Data) => Promise<Data | null>

const PLAYLIST = 'favourites'
const MAX_PLAYLIST_TRACKS = 20

/** @returns a function that plays one track; it does nothing if the cluster has no catalogue */
export function createListener(user: string, ask: Ask, random: Random, logger: Logger): () => Promise<void> {
  const inPlaylist = new Set<string>()
  let tracks: Data[] | null = null
  return async () => {
    if (tracks === null) {
      const found = (await ask('catalog', {}))?.tracks
      tracks = Array.isArray(found) ? found.filter(isMap) : []
    }
    if (tracks.length === 0) return
    const { id, title, artist } = pick(tracks, random)
    if ((await ask('play', { user, track: id })) === null) return
    logger.tell('info', 'played', { title, artist })
    if (inPlaylist.size >= MAX_PLAYLIST_TRACKS || inPlaylist.has(String(id))) return
    if (inPlaylist.size === 0 && (await ask('playlist.create', { user, name: PLAYLIST })) === null) return
    const added = await ask('playlist.add', { user, name: PLAYLIST, track: id })
    if (added === null) return
    inPlaylist.add(String(id))
    if (added.existed === true) return
    logger.info({ playlist: PLAYLIST, title }, 'added to a playlist')
  }
}
