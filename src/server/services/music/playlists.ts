/**
 * The operations on playlists: four services share the file `playlists.jsonl` and one `apply`. `refusalOf` decides
 * twice: before an event is made, and again when the event has its position. Only the second decision counts, so two
 * servers never accept conflicting operations.
 */
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { AppliedEvent, Prepared } from '../../../protocol/service.ts'
import { noted } from './fields.ts'
import type { MusicState, Playlist } from './state.ts'

type Named = { user: string; name: string; note?: unknown }
export type PlaylistBody =
  | ({ operation: 'create' } & Named)
  | ({ operation: 'delete' } & Named)
  | ({ operation: 'add'; track: string } & Named)
  | ({ operation: 'remove'; track: string } & Named)

/** Makes the event's body, or refuses the request because of the current state. */
export function preparePlaylist<Body extends PlaylistBody>(body: Body, state: MusicState): { body: Body } | Refused {
  const code = refusalOf(body, state)
  return code === null ? { body } : { refusal: refuse(code, describePlaylist(code, body)) }
}
type Refused = Exclude<Prepared, { body: unknown }>

/** The reason why an operation has no effect on a state, or null. */
function refusalOf(body: PlaylistBody, { playlists }: MusicState): ErrorCode | null {
  const lists = playlists.get(body.user)
  const list = lists?.get(body.name)
  if (body.operation === 'create') {
    if (list !== undefined) return 'already_exists'
    return (lists?.size ?? 0) >= LIMITS.playlistsOfUser ? 'too_large' : null
  }
  if (list === undefined) return 'not_found'
  switch (body.operation) {
    case 'delete':
      return null
    case 'remove':
      return list.tracks.has(body.track) ? null : 'not_found'
    case 'add':
      if (list.tracks.has(body.track)) return 'already_exists'
      return list.tracks.size >= LIMITS.playlistTracks ? 'too_large' : null
  }
}

export function applyPlaylist({ body, time }: AppliedEvent<PlaylistBody>, state: MusicState): ErrorCode | null {
  const { operation, user, name } = body
  const texts = operation === 'create' || operation === 'delete' ? [user, name] : [user, name, body.track]
  if (!texts.every((text) => typeof text === 'string')) return 'bad_request'
  const code = refusalOf(body, state)
  if (code !== null) return code
  const lists: Map<string, Playlist> = state.playlists.get(body.user) ?? new Map()
  const tracks = lists.get(body.name)?.tracks
  if (body.operation === 'create') {
    const number = (state.playlistsCreated.get(user) ?? 0) + 1
    state.playlistsCreated.set(user, number)
    lists.set(body.name, { number, created: time, tracks: new Map(), ...noted(body.note) })
  } else if (body.operation === 'delete') lists.delete(body.name)
  else if (body.operation === 'add') tracks?.set(body.track, noted(body.note).note ?? null)
  else tracks?.delete(body.track)
  if (lists.size > 0) state.playlists.set(body.user, lists)
  else state.playlists.delete(body.user)
  return null
}

/** Describes a refusal in words, from the request alone. */
export function describePlaylist(code: ErrorCode, body: PlaylistBody): string {
  const playlist = `playlist ${quote(body.name)} of ${quote(body.user)}`
  switch (body.operation) {
    case 'create':
      if (code === 'already_exists') return `${playlist} already exists`
      return `${quote(body.user)} has ${LIMITS.playlistsOfUser} playlists, which is the maximum`
    case 'delete':
      return `there is no ${playlist}`
    case 'remove':
      return `there is no ${playlist} with track ${quote(body.track)}`
    case 'add':
      if (code === 'already_exists') return `track ${quote(body.track)} is already in ${playlist}`
      if (code === 'not_found') return `there is no ${playlist}`
      return `${playlist} has ${LIMITS.playlistTracks} tracks, which is the maximum`
  }
}
