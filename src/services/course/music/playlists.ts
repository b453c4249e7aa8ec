/**
 * The four services that change playlists in the course's music library: create, delete, add a track and remove one.
 * They write to one log, `playlists.jsonl`, and share the `apply` that every server runs on its events. `refusalOf`
 * checks each operation twice: before its event is made, and again when the event has its position in the agreed order.
 * Only the second check is final, so two servers never accept conflicting operations. A twin is a name that looks the
 * same as an existing one.
 */
import { type ErrorCode, quote, refuse } from '../../../protocol/errors.ts'
import { FROZEN } from '../../../protocol/frozen.ts'
import type { AppliedEvent, OutputOf, Refused } from '../../../protocol/service.ts'
import { noteChange } from '../../claims.ts'
import { type RequestSchema, writeService } from '../../define.ts'
import { findAmong, hasTwinAmong, markOf, orTwin } from '../../look-alikes.ts'
import { inPlaylist, note, noteField, ofPlaylist } from './fields.ts'
import { type MusicState, noteWriter, type Playlist } from './state.ts'
import { EXTERNAL } from './tracks.ts'

type Named = { user: string; name: string; note?: unknown }
export type PlaylistBody =
  | ({ operation: 'create'; first?: true } & Named)
  | ({ operation: 'delete' } & Named)
  | ({ operation: 'add'; track: string } & Named)
  | ({ operation: 'remove'; track: string } & Named)

/** Defines one of the four services. `bodyOf` turns its request into the body of its event. */
const playlistService = <const Name extends string, S extends RequestSchema>({
  bodyOf,
  ...service
}: {
  name: Name
  summary: string
  schema: S
  bodyOf(request: OutputOf<S>): PlaylistBody
}) =>
  writeService({
    ...service,
    actor: ['user'],
    ack: 'ordered',
    log: 'playlists',
    prepare: (request, state: MusicState) => preparePlaylist(bodyOf(request), state),
    apply: applyPlaylist,
    describe: (code, request) => describePlaylist(code, bodyOf(request)),
    success: { status: 'sucesso' },
  })

export const createPlaylist = playlistService({
  name: 'playlist.create',
  summary: 'Creates an empty playlist for a user.',
  schema: ofPlaylist.extend({ note }),
  bodyOf: ({ user, name, note }) => ({ operation: 'create', user, name, ...noteField(note) }),
})

export const deletePlaylist = playlistService({
  name: 'playlist.delete',
  summary: 'Deletes a playlist and its content.',
  schema: ofPlaylist,
  bodyOf: ({ user, name }) => ({ operation: 'delete', user, name }),
})

export const addToPlaylist = playlistService({
  name: 'playlist.add',
  summary: 'Adds a track to the end of a playlist that does not contain it yet.',
  schema: inPlaylist.extend({ note }),
  bodyOf: ({ user, name, track, note }) => ({ operation: 'add', user, name, track, ...noteField(note) }),
})

export const removeFromPlaylist = playlistService({
  name: 'playlist.remove',
  summary: 'Removes a track from a playlist.',
  schema: inPlaylist,
  bodyOf: ({ user, name, track }) => ({ operation: 'remove', user, name, track }),
})

/** Makes the event's body, or refuses the request because of the current state. */
function preparePlaylist(requested: PlaylistBody, state: MusicState): { body: PlaylistBody } | Refused {
  const body =
    requested.operation === 'create' ? { ...requested, ...markOf(requested.name) } : asStored(requested, state)
  const code = refusalOf(body, state, true)
  return code === null ? { body } : { refusal: refuse(code, describePlaylist(code, requested)) }
}

/** Returns the stored Unicode spelling of a playlist's name, or the given name if the user has no such playlist. */
export function findPlaylist({ playlists }: MusicState, user: string, name: string): string {
  return findAmong(playlists.get(user)?.keys() ?? [], name) ?? name
}

/** Spells the names of a playlist and of its track as the state does. */
function asStored(body: PlaylistBody, state: MusicState): PlaylistBody {
  const name = findPlaylist(state, body.user, body.name)
  const tracks = state.playlists.get(body.user)?.get(name)?.tracks
  // Only the id of a track from outside the catalogue is free text, and so can have other spellings.
  if (!('track' in body) || !body.track.startsWith(EXTERNAL)) return { ...body, name }
  return { ...body, name, track: findAmong(tracks?.keys() ?? [], body.track) ?? body.track }
}

/** Returns the code with which an operation is refused in this state, or null if it is allowed. */
function refusalOf(body: PlaylistBody, { playlists }: MusicState, checksTwins: boolean): ErrorCode | null {
  const lists = playlists.get(body.user)
  const list = lists?.get(body.name)
  if (body.operation === 'create') {
    if (list !== undefined || (checksTwins && hasTwinAmong(lists?.keys() ?? [], body.name))) return 'already_exists'
    return (lists?.size ?? 0) >= FROZEN.playlistsOfUser ? 'too_large' : null
  }
  if (list === undefined) return 'not_found'
  switch (body.operation) {
    case 'delete':
      return null
    case 'remove':
      return list.tracks.has(body.track) ? null : 'not_found'
    case 'add':
      if (list.tracks.has(body.track)) return 'already_exists'
      return list.tracks.size >= FROZEN.playlistTracks ? 'too_large' : null
  }
}

function applyPlaylist({ body, time }: AppliedEvent<PlaylistBody>, state: MusicState): ErrorCode | null {
  const { operation, user, name } = body
  const texts = operation === 'create' || operation === 'delete' ? [user, name] : [user, name, body.track]
  if (!texts.every((text) => typeof text === 'string')) return 'bad_request'
  // Old files may contain twins, so the check for them begins with the first event that is marked `first`.
  const checksTwins = state.checksPlaylists || (body.operation === 'create' && body.first === true)
  const code = refusalOf(body, state, checksTwins)
  if (code !== null) return code
  state.checksPlaylists = checksTwins
  // Remember the user's Unicode spelling, and that the user's own erasure must remove the playlists.
  noteWriter(state, user)
  noteChange(state, user, 'playlists')
  // A snapshot that is being written still needs the playlists as they were.
  state.playlists.old.keep(user)
  const lists: Map<string, Playlist> = state.playlists.get(body.user) ?? new Map()
  const tracks = lists.get(body.name)?.tracks
  if (body.operation === 'create') {
    const number = (state.playlistsCreated.get(user) ?? 0) + 1
    state.playlistsCreated.set(user, number)
    lists.set(body.name, { number, created: time, tracks: new Map(), ...noteField(body.note) })
  } else if (body.operation === 'delete') lists.delete(body.name)
  else if (body.operation === 'add') tracks?.set(body.track, noteField(body.note).note ?? null)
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
      if (code === 'already_exists') return `${playlist} already exists${orTwin(body.name)}`
      return `${quote(body.user)} has ${FROZEN.playlistsOfUser} playlists, which is the maximum`
    case 'delete':
      return `there is no ${playlist}`
    case 'remove':
      return `there is no ${playlist} with track ${quote(body.track)}`
    case 'add':
      if (code === 'already_exists') return `track ${quote(body.track)} is already in ${playlist}`
      if (code === 'not_found') return `there is no ${playlist}`
      return `${playlist} has ${FROZEN.playlistTracks} tracks, which is the maximum`
  }
}
