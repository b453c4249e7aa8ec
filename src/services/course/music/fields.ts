/**
 * The request fields that several of the course's music services share, as zod schemas. A track is named by its id in
 * the built-in catalogue, or by any id that begins with `external:`.
 */
import { z } from 'zod'
import { quote, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { checkName } from '../../../protocol/names.ts'
import { checked, name, optionalText } from '../../schema.ts'
import { EXTERNAL, TRACKS } from './tracks.ts'

export const user = name('user', "the user's name")
const playlistName = name('name', "the playlist's name")

/** The id of a track of the catalogue, or of an external one. */
export const track = checked((value) => {
  if (typeof value !== 'string') return refuse('bad_request', `track must be the id of a track, got ${quote(value)}`)
  if (value.startsWith(EXTERNAL)) return checkName(value, 'track')
  return TRACKS.has(value)
    ? null
    : refuse('not_found', `track ${quote(value)} is not in the catalogue; the service catalog lists its tracks`)
}).meta({ description: 'the id of a track of the catalogue' })

export const note = optionalText(LIMITS.noteLength, 'any text to keep with it, which reads return')

/** The field `note` of an event or a reply, which is left out if there is no note. */
export const noteField = (note: unknown): { note?: string } => (typeof note === 'string' ? { note } : {})

export const ofUser = z.object({ user })
export const ofPlaylist = z.object({ user, name: playlistName })
export const inPlaylist = z.object({ user, name: playlistName, track })
