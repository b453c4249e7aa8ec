/**
 * The service `catalog`, which searches the tracks of the course's music library by words and by genre. The catalogue
 * is part of the program and the same on every server, so the service needs no state.
 */
import { z } from 'zod'
import { NOTHING, statelessService } from '../../define.ts'
import { oneOf, optional, optionalText } from '../../schema.ts'
import { wordsOf } from '../words.ts'
import { CATALOGUE, GENRES } from './tracks.ts'

const DEFAULT_LIMIT = 100

const schema = z.object({
  query: optionalText(200, 'words of title and artist, ignoring case and accents'),
  genre: oneOf(GENRES, 'only tracks of this genre'),
  limit: optional(1, 1000, 'the maximum number of tracks; 100 by default'),
})

const SEARCHABLE_TRACKS = CATALOGUE.map((track) => ({
  track,
  text: wordsOf(`${track.title} ${track.artist}`).join(' '),
}))

/**
 * @contract catalog
 * `total` counts all matches. All but five tracks are fictional. In other requests, a `track` is an id from this
 * catalogue, or an id that begins with `external:`, which `top` does not count. Any other track, and a missing
 * playlist, is `not_found`.
 */
export const catalog = statelessService({
  name: 'catalog',
  summary: 'The tracks of the catalogue: all of them, or those that match.',
  schema,
  needs: NOTHING,
  answer({ query, genre, limit }) {
    const words = wordsOf(query ?? '')
    const found = SEARCHABLE_TRACKS.filter(
      ({ track, text }) => (genre == null || track.genre === genre) && words.every((word) => text.includes(word)),
    )
    const tracks = found.slice(0, limit ?? DEFAULT_LIMIT).map(({ track }) => track)
    return { data: { tracks, total: found.length, genres: GENRES } }
  },
})
