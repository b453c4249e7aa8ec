/**
 * Converts between the songs of the old streaming platform and the tracks of the catalogue. The old services stored a
 * song as the client sent it, and returned it unchanged. So it is kept in the `note` of a play or a playlist's entry.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { CATALOGUE, describeTrack, EXTERNAL } from '../../../services/course/music/tracks.ts'
import { Refused } from './action.ts'
import { dumps, loads } from './python.ts'
import { ALBUMS } from './samples.ts'

/** A song's id is its place in this list, from 1. Clients store the ids, so new tracks must come last here. */
const NUMBERED = [...new Set([...ALBUMS.keys(), ...CATALOGUE.map(({ id }) => id)])]

/** Describes a track. An external one has the id 0. */
export function songOf(track: string) {
  const { title = track, artist = '', seconds = 0 } = describeTrack(track)
  const id = BigInt(NUMBERED.indexOf(track) + 1)
  return { id, titulo: title, artista: artist, album: ALBUMS.get(track) ?? title, duracao: BigInt(seconds) }
}

export function storeSong(song: unknown): { track: string; note: string } {
  if (!isMap(song)) throw new Refused("'musica' deve ser um objeto com 'id' e 'titulo'")
  const note = dumps(song)
  if (note.length > LIMITS.noteLength) throw new Refused(`'musica' deve ter no máximo ${LIMITS.noteLength} caracteres`)
  const known = typeof song.id === 'bigint' ? NUMBERED[Number(song.id) - 1] : undefined
  return { track: known ?? externalTrack(dumps(song.id)), note }
}

export const externalTrack = (id: string): string => `${EXTERNAL}${id.slice(EXTERNAL.length - LIMITS.nameLength)}`

/**
 * The songs that were stored, or descriptions of their tracks if another kind of client has stored them. The older client
 * stores no artist, and the newer one fails without it. So if any song has an artist, all get one.
 */
export function restoreSongs(entries: readonly Data[]): Data[] {
  const restored = entries.map(({ track, note }) => {
    const described = songOf(String(track))
    const stored = readNote(note)
    return { described, song: isMap(stored) ? stored : described }
  })
  const hasArtists = restored.some(({ song }) => 'artista' in song)
  return restored.map(({ song, described }) =>
    hasArtists ? { ...song, artista: song.artista ?? described.artista } : song,
  )
}

export const readNote = (note: unknown): unknown => (typeof note === 'string' ? loads(Buffer.from(note)) : undefined)
